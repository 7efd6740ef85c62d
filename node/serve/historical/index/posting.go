package index

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"sort"

	"concordat/ledger"
	"concordat/ledger/kv"
)

const (
	// maxInlineKey is the length of the longest key that is indexed unchanged. A longer one is
	// replaced by its digest, so that the index stays small whatever keys the application uses.
	maxInlineKey = 48
	// hashedKeyMarker replaces the length when a key was replaced by its digest.
	hashedKeyMarker = 0xff
	// rowBytes bounds a row of the store, which a lookup always reads as a whole.
	rowBytes = 4 << 10
	// postingBytes estimates the memory of a posting beside its key and list.
	postingBytes = 160
)

// appendKey appends a key so that no appended key is the beginning of another.
func appendKey(dst, key []byte) []byte {
	if len(key) <= maxInlineKey {
		return append(append(dst, byte(len(key))), key...)
	}
	d := sha256.Sum256(key)
	return append(append(dst, hashedKeyMarker), d[:]...)
}

var errRecord = errors.New("a record of the index is damaged in memory")

// cutKey takes an appended key off the front.
func cutKey(b []byte) (key, rest []byte, err error) {
	if len(b) == 0 {
		return nil, nil, errRecord
	}
	n := 1 + int(b[0])
	if b[0] == hashedKeyMarker {
		n = 1 + sha256.Size
	}
	if len(b) < n {
		return nil, nil, errRecord
	}
	return b[:n], b[n:], nil
}

// seqnoRun has the seqnos first..last of one key, as the distances between them.
type seqnoRun struct {
	first, last ledger.Seqno
	deltas      []byte
}

func (r *seqnoRun) append(s ledger.Seqno) {
	if r.last == 0 {
		r.first = s
	} else {
		r.deltas = binary.AppendUvarint(r.deltas, s-r.last)
	}
	r.last = s
}

// postingList has the collected seqnos of one key.
type postingList struct {
	tail  seqnoRun   // grows
	full  []seqnoRun // before it
	bytes int
}

// append adds the next seqno, and returns the memory that this takes in bytes.
func (p *postingList) append(s ledger.Seqno) int {
	if p.tail.last == s {
		return 0 // written and removed in one transaction
	}
	before := p.bytes
	if len(p.tail.deltas) >= rowBytes {
		p.full, p.tail = append(p.full, p.tail), seqnoRun{}
		p.bytes += 48
	}
	had := cap(p.tail.deltas)
	p.tail.append(s)
	p.bytes += cap(p.tail.deltas) - had
	return p.bytes - before
}

// forEachFrom calls f for the seqnos in order, until f returns false. It begins with the run that
// may contain first, so that a page costs the same however many came before it.
func (p *postingList) forEachFrom(first ledger.Seqno, f func(ledger.Seqno) bool) {
	i := sort.Search(len(p.full), func(i int) bool { return p.full[i].last >= first })
	for ; i < len(p.full); i++ {
		if !p.full[i].forEach(f) {
			return
		}
	}
	p.tail.forEach(f)
}

// lastUpTo returns the greatest seqno that is at most last, 0 if there is none.
func (p *postingList) lastUpTo(last ledger.Seqno) ledger.Seqno {
	if p.tail.first <= last {
		return p.tail.lastUpTo(last)
	}
	i := sort.Search(len(p.full), func(i int) bool { return p.full[i].first > last })
	if i == 0 {
		return 0
	}
	return p.full[i-1].lastUpTo(last)
}

func (r *seqnoRun) lastUpTo(last ledger.Seqno) (found ledger.Seqno) {
	if r.last <= last {
		return r.last
	}
	r.forEach(func(s ledger.Seqno) bool {
		if s <= last {
			found = s
		}
		return s < last
	})
	return found
}

func (r *seqnoRun) forEach(f func(ledger.Seqno) bool) bool {
	if r.last == 0 {
		return true
	}
	s := r.first
	for rest := r.deltas; ; {
		if !f(s) {
			return false
		}
		d, n := binary.Uvarint(rest)
		if n <= 0 {
			return true
		}
		s, rest = s+d, rest[n:]
	}
}

// A row of the store has the appended key and the last seqno as its key. They are ordered so that
// the first row at or after a seqno is the first that can contain it. The value is the first seqno
// and the distances.
func appendRowKey(dst []byte, key string, last ledger.Seqno) []byte {
	return binary.BigEndian.AppendUint64(append(dst, key...), last)
}

func (r *seqnoRun) encodeRow(key string) kv.Row {
	value := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+len(r.deltas)), r.first)
	return kv.Row{
		Key:   appendRowKey(make([]byte, 0, len(key)+8), key, r.last),
		Value: append(value, r.deltas...), Version: r.last,
	}
}

// parseRow reads a row of a key; false when the row belongs to another key.
func parseRow(key []byte, row kv.Row) (r seqnoRun, ok bool) {
	if len(row.Key) != len(key)+8 || !bytes.HasPrefix(row.Key, key) {
		return seqnoRun{}, false
	}
	first, n := binary.Uvarint(row.Value)
	if n <= 0 {
		return seqnoRun{}, false
	}
	return seqnoRun{first: first, last: row.Version, deltas: row.Value[n:]}, true
}
