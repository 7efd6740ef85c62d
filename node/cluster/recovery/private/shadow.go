package private

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/store"
	"concordat/node/storage/snapshots"
)

// Shadow is the private part of the state after one transaction.
type Shadow struct {
	base *store.Base
	at   ledger.TxID
	rows uint64 // number of rows written
}

// At returns that transaction.
func (s *Shadow) At() ledger.TxID { return s.at }

// Close deletes the shadow.
func (s *Shadow) Close() error { return s.base.Close() }

// Graft puts the shadow below all newer changes in the live state. From before Run until Graft
// returns, an open transaction at At must keep the live state from flushing newer changes. After an
// error the live state has failed.
func (s *Shadow) Graft(into *kv.Store) error {
	view, err := s.base.View()
	if err != nil {
		return err
	}
	defer view.Close() //nolint:errcheck // a view holds nothing that could be lost
	next, stop := iter.Pull2(mapBatches(view))
	defer stop()
	var gc snapshots.GCTrigger
	return into.Graft(func() (kv.MapBatch, bool, error) {
		part, err, ok := next()
		for _, row := range part.Puts {
			gc.CountBytes(len(row.Key) + len(row.Value))
		}
		return part, ok, err
	})
}

// mapBatches yields all maps in pieces. A piece is valid only until the next one.
func mapBatches(view kv.View) iter.Seq2[kv.MapBatch, error] {
	return func(yield func(kv.MapBatch, error) bool) {
		var list []kv.MapBatch
		err := view.Maps(func(name string, row kv.MapRow) bool {
			list = append(list, kv.MapBatch{Name: name, Row: row})
			return true
		})
		for i := 0; i < len(list) && err == nil; i++ {
			p := batchBuilder{part: list[i], yield: yield}
			if err = view.Scan(list[i].Name, p.addRow); err == nil && !p.stopped {
				p.flush()
			}
			if p.stopped {
				return
			}
		}
		if err != nil {
			yield(kv.MapBatch{}, err)
		}
	}
}

// batchBuilder collects rows of one map.
type batchBuilder struct {
	part    kv.MapBatch
	memory  []byte
	yield   func(kv.MapBatch, error) bool
	stopped bool
}

func (bb *batchBuilder) addRow(row kv.Row) bool {
	row.Key, row.Value = bb.copyBytes(row.Key), bb.copyBytes(row.Value)
	bb.part.Puts = append(bb.part.Puts, row)
	if len(bb.part.Puts) == partRows || len(bb.memory) >= partBytes {
		bb.flush()
	}
	return !bb.stopped
}

// copyBytes returns a copy of b. Earlier copies stay valid when the memory grows.
func (bb *batchBuilder) copyBytes(b []byte) []byte {
	n := len(bb.memory)
	bb.memory = append(bb.memory, b...)
	return bb.memory[n:len(bb.memory):len(bb.memory)]
}

func (bb *batchBuilder) flush() {
	bb.stopped = !bb.yield(bb.part, nil)
	bb.part.Puts, bb.memory = bb.part.Puts[:0], bb.memory[:0]
}

// shadowWriter writes buffers to the shadow's base. While one is written, the next one is filled.
type shadowWriter struct {
	s        *Shadow
	limit    int           // size of a full buffer, in bytes
	buffer   *changeBuffer // owner: the replay
	work     chan *changeBuffer
	done     chan struct{}
	err      error                   // may be read once done is closed
	versions map[string]ledger.Seqno // of the maps in the base; owner: writeLoop
	batch    kv.Batch                // memory that writeLoop uses again
	buf      []byte
}

func newShadowWriter(s *Shadow, limit int) *shadowWriter {
	return &shadowWriter{
		s: s, limit: limit, buffer: newChangeBuffer(nil), work: make(chan *changeBuffer),
		done:     make(chan struct{}),
		versions: map[string]ledger.Seqno{},
	}
}

// loadSnapshot writes the maps of a snapshot, before writeLoop begins.
func (w *shadowWriter) loadSnapshot(ctx context.Context, from *From) error {
	for ctx.Err() == nil {
		part, ok, err := from.NextPart()
		if !ok {
			return err
		}
		w.versions[part.Name] = part.Row.Version
		if err := w.s.base.Write(kv.Batch{part}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// flushIfFull passes the buffer to writeLoop if it is full, and begins another one.
func (w *shadowWriter) flushIfFull(ctx context.Context) error {
	if w.buffer.bytes < w.limit {
		return nil
	}
	next := w.buffer.newSuccessor()
	select {
	case w.work <- w.buffer:
		w.buffer = next
		return nil
	case <-w.done:
		return w.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// finish ends writeLoop. If wanted, it writes the last buffer first.
func (w *shadowWriter) finish(wanted bool) error {
	if wanted {
		select {
		case w.work <- w.buffer:
		case <-w.done:
		}
	}
	close(w.work)
	<-w.done
	return w.err
}

func (w *shadowWriter) writeLoop() {
	defer close(w.done)
	for f := range w.work {
		if w.err = w.writeBuffer(f); w.err != nil {
			return
		}
	}
}

func (w *shadowWriter) writeBuffer(f *changeBuffer) error {
	w.batch = w.batch[:0]
	for _, m := range f.maps {
		version, err := w.mapVersion(m)
		if err != nil {
			return err
		}
		w.versions[m.name] = version
		part := kv.MapBatch{
			Name: m.name, Row: kv.MapRow{Version: version}, Puts: make([]kv.Row, 0, len(m.rows)),
		}
		m.forEachSorted(func(row *rowChange) {
			if row.remove {
				part.Deletes = append(part.Deletes, row.Key)
			} else {
				part.Puts = append(part.Puts, row.Row)
			}
		})
		w.batch = append(w.batch, part)
		w.s.rows += uint64(len(m.rows))
	}
	slices.SortFunc(w.batch, func(a, b kv.MapBatch) int { return cmp.Compare(a.Name, b.Name) })
	err := w.s.base.Write(w.batch)
	clear(w.batch)
	return err
}

// mapVersion returns the version of a map after a buffer. That is the seqno of the last write, or
// of the last removal of a key that existed.
func (w *shadowWriter) mapVersion(m *mapChanges) (ledger.Seqno, error) {
	version := max(m.version, w.versions[m.name])
	for i := len(m.unconfirmedRemoves) - 1; i >= 0; i-- {
		row := &m.unconfirmedRemoves[i]
		var had bool
		var err error
		if w.buf, _, had, err = w.s.base.Get(w.buf[:0], m.name, row.Key); err != nil || had {
			return max(version, row.Version), err
		}
	}
	return version, nil
}
