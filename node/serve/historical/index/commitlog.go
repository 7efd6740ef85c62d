package index

import (
	"encoding/binary"
	"sync"
	"sync/atomic"

	"concordat/ledger"
)

// commitLog has the keys of watched maps that new commits wrote, one after another, until the index
// takes them. A commit only appends to it.
type commitLog struct {
	active atomic.Bool
	limit  int // bytes; maxLogBytes, except in tests
	mu     sync.Mutex
	// Its records cover all of from..to; it is empty when to < from.
	from, to ledger.Seqno
	numbers  map[string]uint64
	maps     []*watchedMap // by number
	// Records: seqno less the one before, number of the map, length, key.
	buf  []byte
	prev ledger.Seqno
	free []byte // for the next buf
}

// setMaps begins again with these maps. The earlier records must have been taken.
func (l *commitLog) setMaps(maps map[string]*watchedMap) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.numbers, l.maps = map[string]uint64{}, nil
	for name, w := range maps {
		l.numbers[name] = uint64(len(l.maps))
		l.maps = append(l.maps, w)
	}
	if !l.active.Load() {
		l.to = 0 // the keys committed since are not known here
	}
	l.resetAt(l.to + 1)
	l.active.Store(len(maps) > 0)
}

// resetAt drops the records. The next one is of seqno from or later.
func (l *commitLog) resetAt(from ledger.Seqno) { l.buf, l.from, l.prev = l.buf[:0], from, from-1 }

// Committed records a committed transaction. Calls come in order of seqno, under the lock of
// consensus.
func (x *Index) Committed(id ledger.TxID, ws ledger.WriteSet) {
	l := &x.commitLog
	if !l.active.Load() {
		return
	}
	if l.appendCommit(id.Seqno, ws) {
		signal(x.wake)
	}
}

// appendCommit adds a transaction's records. due reports whether the index should take them now.
func (l *commitLog) appendCommit(s ledger.Seqno, ws ledger.WriteSet) (due bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s != l.to+1 || l.to == 0 {
		l.resetAt(s)
	}
	before := len(l.buf)
	for i := range ws {
		n, ok := l.numbers[ws[i].Name]
		if !ok {
			continue
		}
		for k := range ws[i].Writes {
			l.appendRecord(s, n, ws[i].Writes[k].Key)
		}
		for _, key := range ws[i].Removes {
			l.appendRecord(s, n, key)
		}
	}
	if l.to = s; len(l.buf) > l.limit {
		l.resetAt(s + 1) // the index lags now
		return true
	}
	return before <= l.limit/4 && len(l.buf) > l.limit/4
}

func (l *commitLog) appendRecord(s ledger.Seqno, number uint64, key []byte) {
	l.buf = binary.AppendUvarint(l.buf, s-l.prev)
	l.buf = binary.AppendUvarint(l.buf, number)
	l.buf, l.prev = appendKey(l.buf, key), s
}

// takeRecords returns the records, which cover the seqnos from..to, and begins again after them.
func (l *commitLog) takeRecords() (records []byte, from, to ledger.Seqno, maps []*watchedMap) {
	l.mu.Lock()
	defer l.mu.Unlock()
	records, from, to, maps = l.buf, l.from, l.to, l.maps
	l.buf, l.free = l.free, nil
	l.resetAt(l.to + 1)
	return records, from, to, maps
}

// recycleBuffer returns the memory of used records.
func (l *commitLog) recycleBuffer(records []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.free = nil; cap(records) <= 2*l.limit {
		l.free = records[:0]
	}
}

// firstSeqno returns the first seqno that is covered without reading the ledger; false until the
// first commit after maps were watched.
func (l *commitLog) firstSeqno() (ledger.Seqno, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.from, l.to != 0
}
