package frontend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

// IdempotencyTable is the private table in which the node stores the responses to requests that
// have a key. It is a ring: the request with the number n has the row n modulo retainedResponses.
const IdempotencyTable = "ccf.internal.concordat.idempotency"

// retainedResponses is part of the stored format.
const retainedResponses = 100_000

// storedRow is a row of IdempotencyTable.
type storedRow struct {
	number       uint64
	key, request shortDigest
	response     []byte // empty if it was too large
}

const rowHeadSize = 8 + 2*len(shortDigest{})

var errStoredRow = errors.New("a row of " + IdempotencyTable + " is malformed")

func (r *storedRow) encode() []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, rowHeadSize+len(r.response)), r.number)
	return append(append(append(b, r.key[:]...), r.request[:]...), r.response...)
}

// decodeStoredRow returns a row that shares b's memory.
func decodeStoredRow(b []byte) (r storedRow, err error) {
	if len(b) < rowHeadSize {
		return r, errStoredRow
	}
	r.number, r.response = binary.LittleEndian.Uint64(b), b[rowHeadSize:]
	r.key, r.request = shortDigest(b[8:]), shortDigest(b[8+len(r.key):])
	return r, nil
}

// keyIndex numbers the requests that have a key, and finds their numbers again. It is in the
// primary's memory, and holds for one view.
//
// Invariant: it has the key of each row that has not expired. It is read from the table at its
// first use in a view, a key enters it before its row is submitted, and that row is sequenced in
// this view or not at all. It may have keys without a row: their transactions run, or have failed.
type keyIndex struct {
	slots uint64 // rows of the ring

	mu      sync.Mutex // guards what follows
	view    ledger.View
	next    uint64
	numbers map[shortDigest]uint64
	keys    []shortDigest // by slot
}

// rowKey returns the key in IdempotencyTable of the row with a number.
func (x *keyIndex) rowKey(number uint64) []byte {
	return binary.BigEndian.AppendUint32(nil, uint32(number%x.slots))
}

// findNumber returns the number of a key, if it has one.
func (x *keyIndex) findNumber(l Ledger, view ledger.View, key shortDigest) (number uint64,
	ok bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.enterView(l, view); err != nil {
		return 0, false, err
	}
	number, ok = x.numbers[key]
	return number, ok, nil
}

// assignNumber returns the number of a key. A new key gets the next one, and the oldest expires.
func (x *keyIndex) assignNumber(l Ledger, view ledger.View, key shortDigest) (uint64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.enterView(l, view); err != nil {
		return 0, err
	}
	if number, ok := x.numbers[key]; ok {
		return number, nil
	}
	number, slot := x.next, x.next%x.slots
	if oldest := x.keys[slot]; x.numbers[oldest]%x.slots == slot { // or it has a newer row
		delete(x.numbers, oldest)
	}
	x.next, x.numbers[key], x.keys[slot] = number+1, number, key
	return number, nil
}

// enterView makes the index that of a view, in which this node must be the primary. The caller
// holds the lock.
func (x *keyIndex) enterView(l Ledger, view ledger.View) error {
	switch {
	case view != 0 && view == x.view:
		return nil
	case view == 0 || !l.CanReplicate() || l.View() != view:
		return refusal.ErrNotPrimary
	}
	tx := l.Begin()
	defer tx.Release()
	if err := x.readTable(tx); err != nil {
		x.view = 0
		return fmt.Errorf("reading the stored responses: %w", err)
	}
	x.view = view
	return nil
}

func (x *keyIndex) readTable(tx *kv.Tx) (err error) {
	x.next, x.numbers, x.keys = 0, map[shortDigest]uint64{}, make([]shortDigest, x.slots)
	tx.Map(IdempotencyTable).ForEach(func(_, value []byte) bool {
		var row storedRow
		if row, err = decodeStoredRow(value); err != nil {
			return false
		}
		x.next, x.keys[row.number%x.slots] = max(x.next, row.number+1), row.key
		x.numbers[row.key] = max(x.numbers[row.key], row.number)
		return true
	})
	for key, number := range x.numbers {
		if x.next-number > x.slots { // the request that should have replaced its row failed
			delete(x.numbers, key)
		}
	}
	return errors.Join(err, tx.Err())
}
