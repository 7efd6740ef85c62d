package kv

import (
	"fmt"

	"concordat/ledger"
)

// Graft puts older rows under all newer ones. It adds the private side of a ledger that goes on
// while its beginning is still being read.
//
// next returns one part after the other, and false at the end. Together the parts are whole maps as
// they were at one transaction T, with the versions of that time (Row.Version, in every part of a
// map; Row.Count is ignored). Keys are distinct.
//
// The caller has begun a transaction at T (BeginAt) before the first part was made, and keeps it
// until Graft returns. So the base stays at or before T. The parts also contain writes that the
// store applied up to T. Where they are still in the overlay, the overlay wins; where they are in
// the base, the rows are the same.
//
// Until Graft returns, readers see only some of the rows. Transactions that opened a private map
// before then conflict when they are sequenced. The caller must withhold answers from private maps.
// After an error the store has failed, because half of a state is useless.
//
// Any goroutine may call it, one at a time.
func (s *Store) Graft(next func() (MapBatch, bool, error)) error {
	f := &s.flusher
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := s.Err(); err != nil {
		return err
	}
	_, _, active := s.pins.oldestPin()
	invariant(active > 0, "a transaction holds the base back while rows are put below it")
	g := grafter{s: s, maps: map[string]*graftedMap{}}
	for {
		part, ok, err := next()
		if err != nil {
			return s.stopWithError(fmt.Errorf("rows of the past cannot be read back: %w", err))
		}
		if !ok {
			break
		}
		if err := g.writePart(part); err != nil {
			return s.stopWithError(err)
		}
	}
	s.grafts.Add(1)
	return nil
}

type grafter struct {
	s    *Store
	maps map[string]*graftedMap
	rows []Row // scratch
}

// graftedMap is a map that Graft adds to.
type graftedMap struct {
	m *mapState
	// hadRows: the base had rows of the map before.
	hadRows bool
}

// writePart writes one part to the base. As in a flush, the filter knows a key before the base has
// it.
func (g *grafter) writePart(part MapBatch) error {
	s := g.s
	to := g.maps[part.Name]
	if to == nil {
		to = g.openMap(part)
	}
	m := to.m
	g.rows = g.rows[:0]
	for i := range part.Puts {
		row, h := part.Puts[i], keyHash(m.salt, part.Puts[i].Key)
		if to.hadRows {
			had, err := s.hasInBase(m, h, row.Key)
			if err != nil {
				return err
			}
			if had {
				// applied after the ledger's beginning, and flushed: the same row, or one that the
				// overlay replaces
				continue
			}
		}
		s.filter.add(h)
		s.flusher.addKnownKey(keysetKey(m, h, row.Key))
		g.rows = append(g.rows, row)
	}
	row := &m.flush.row
	row.Version = part.Row.Version // the base was not newer
	row.Count += uint64(len(g.rows))
	s.flusher.liveKeys.Add(uint64(len(g.rows)))
	err := s.base.Write(Batch{{Name: m.name, Row: *row, Puts: g.rows}})
	clear(g.rows)
	return err
}

// openMap makes the map exist, with the version of its new rows. Until now Modified may have
// returned 0 for it.
func (g *grafter) openMap(part MapBatch) *graftedMap {
	s := g.s
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.ensureMap(part.Name)
	version := part.Row.Version
	if m.modified.Load() == 0 {
		m.modified.Store(version)
	}
	for _, r := range s.mu.records {
		for i := range r.maps {
			if t := &r.maps[i]; t.m == m && t.modified == 0 {
				t.modified = version // a rollback returns to this
			}
		}
	}
	to := &graftedMap{m: m, hadRows: m.flush.row.Count > 0}
	g.maps[part.Name] = to
	return to
}

// straddlesGraft reports whether c opened a private map before older rows were added to it.
func (c *txState) straddlesGraft() bool {
	if c.grafts == c.s.grafts.Load() {
		return false
	}
	for i := range c.maps {
		if !ledger.IsPublic(c.maps[i].name) {
			return true
		}
	}
	return false
}
