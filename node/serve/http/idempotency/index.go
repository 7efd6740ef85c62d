package idempotency

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

// Store reads and writes the rows of keys. It is safe for concurrent use. Its own state is an
// index in the primary's memory, which numbers the requests that have a key, finds their numbers
// again, and holds for one view.
//
// Invariant: the index has the key of each row of the ring. It is read from the table at its first
// use in a view, a key enters it before its row is submitted, and that row is sequenced in this
// view or not at all. It may have keys without a row: their transactions run or have failed, or
// their rows were replaced in the last lap.
type Store struct {
	slots uint64 // rows of the ring, and of the reserve

	mu      sync.Mutex // guards what follows
	view    ledger.View
	next    uint64
	numbers map[Digest]uint64
	ring    []ringSlot
	owned   map[Digest]uint64 // rows of the ring, by owner
	reserve keyReserve
	legacy  legacyHorizon
	aliases aliasIndex
}

// ringSlot has the keys that a transaction may see in one row of the ring.
type ringSlot struct {
	current, previous Digest
	writers           int32 // between beginWrite and endWrite
	written           bool  // current has replaced previous
}

// ringWrite is what one attempt changes in the index if its transaction is sequenced.
type ringWrite struct {
	view     ledger.View // 0 until it has begun
	number   uint64
	legacy   []byte   // the row of the legacy horizon, if that must be stored
	replaced ownedKey // leaves the ring
	dropped  ownedKey // leaves the reserve

	replaces, reserves, drops bool
}

// rowKey returns the key in Table of the row with a number.
func (s *Store) rowKey(number uint64) []byte {
	return binary.BigEndian.AppendUint32(nil, uint32(number%s.slots))
}

// findNumber returns the number of a key, if it has one.
func (s *Store) findNumber(l Ledger, view ledger.View, key Digest) (number uint64,
	ok bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.enterView(l, view); err != nil {
		return 0, false, err
	}
	number, ok = s.numbers[key]
	return number, ok, nil
}

// beginWrite gives a key its row. Unless it fails, endWrite must follow.
func (s *Store) beginWrite(l Ledger, view ledger.View, key Digest) (ringWrite, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.enterView(l, view); err != nil {
		return ringWrite{}, err
	}
	number, err := s.assignNumber(key)
	if err != nil {
		return ringWrite{}, err
	}
	s.ring[number%s.slots].writers++
	return ringWrite{view: view, number: number, legacy: s.legacy.unstoredRow()}, nil
}

// planReplacement decides what becomes of the row that a write replaces. It goes to the reserve
// unless newer rows of its owner fill a hundredth of the ring.
func (s *Store) planReplacement(w *ringWrite, old *storedRow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.replaces, w.replaced = true, ownedKey{old.owner, old.key, old.number}
	if w.view == s.view && s.owned[old.owner] <= s.slots/100 {
		w.reserves = true
		w.dropped, w.drops = s.reserve.makeRoom(s.slots)
	}
}

// endWrite records the outcome of a write.
func (s *Store) endWrite(w *ringWrite, owner Digest, sequenced bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w.view != s.view {
		return
	}
	slot := &s.ring[w.number%s.slots]
	slot.writers--
	if w.reserves {
		s.reserve.endMove(w, sequenced)
	}
	if !sequenced {
		return
	}
	slot.written = true
	s.owned[owner]++
	if w.replaces {
		s.owned[w.replaced.owner]--
		if s.owned[w.replaced.owner] == 0 {
			delete(s.owned, w.replaced.owner)
		}
	}
	if w.legacy != nil {
		s.legacy.stored = true
	}
}

// DropStaleIndex frees the index if a later view has begun. Within its own view the index must
// stay, since it has keys whose rows are not in the table yet.
func (s *Store) DropStaleIndex(current ledger.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if current > s.view {
		s.view, s.ring, s.numbers, s.owned = 0, nil, nil, nil
		s.reserve, s.aliases = keyReserve{}, aliasIndex{}
	}
}

// The caller holds the lock for the remaining functions.

// assignNumber returns the number of a key whose row the transaction has not found.
func (s *Store) assignNumber(key Digest) (uint64, error) {
	if number, ok := s.numbers[key]; ok {
		switch slot := &s.ring[number%s.slots]; {
		case slot.current == key:
			return number, nil
		case !slot.written: // the row is there, and newer than the transaction's snapshot
			return 0, refusal.ErrConflict
		}
	}
	number := s.next
	s.next++
	slot := &s.ring[number%s.slots]
	if slot.writers > 0 { // since a whole lap: the next attempt gets the next row
		return 0, refusal.ErrConflict
	}
	gone := slot.current
	if slot.written {
		gone, slot.previous = slot.previous, slot.current
	}
	if gone != slot.previous && s.numbers[gone]%s.slots == number%s.slots { // or it has a newer row
		delete(s.numbers, gone)
	}
	s.numbers[key], slot.current, slot.written = number, key, false
	return number, nil
}

// enterView makes the index that of a view, in which this node must be the primary.
func (s *Store) enterView(l Ledger, view ledger.View) error {
	switch {
	case view != 0 && view == s.view:
		return nil
	case view == 0 || !l.CanReplicate() || l.View() != view:
		return refusal.ErrNotPrimary
	}
	tx := l.Begin()
	defer tx.Release()
	s.aliases = aliasIndex{}
	legacyEnd, err := s.readRing(tx)
	err = errors.Join(err, s.reserve.read(tx), s.legacy.read(tx, legacyEnd), tx.Err())
	if err != nil {
		s.view = 0
		return fmt.Errorf("reading the stored responses: %w", err)
	}
	s.view = view
	return nil
}

// readRing returns the number after that of the newest legacy row, 0 if there is none.
func (s *Store) readRing(tx *kv.Tx) (legacyEnd uint64, err error) {
	s.next, s.ring = 0, make([]ringSlot, s.slots)
	s.numbers, s.owned = map[Digest]uint64{}, map[Digest]uint64{}
	tx.Map(Table).ForEach(func(_, value []byte) bool {
		var row storedRow
		row, err = decodeStoredRow(value)
		if err != nil {
			return false
		}
		s.next = max(s.next, row.number+1)
		s.ring[row.number%s.slots] = ringSlot{current: row.key, written: true}
		s.numbers[row.key] = max(s.numbers[row.key], row.number)
		s.owned[row.owner]++
		if row.owner == legacyOwner {
			legacyEnd = max(legacyEnd, row.number+1)
		}
		return true
	})
	return legacyEnd, err
}
