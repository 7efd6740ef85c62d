package consensus

import (
	"fmt"

	"concordat/consensus/core"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// submitsPerClockCheck is the number of submissions between two checks of the clock while adaptive
// signing waits for a time. Under load the timer's own goroutine may be late.
const submitsPerClockCheck = 16

// Submit sequences a transaction. It always releases tx, even when it fails. When it returns an id,
// the transaction is Pending; WaitCommitted waits for the commit.
func (r *Replica) Submit(tx *kv.Tx, o SubmitOptions) (ledger.TxID, error) {
	writes := tx.WriteSet()
	q := core.Request{
		Tx: tx, Writes: writes, Claims: o.Claims, Stamp: o.Stamp, Size: ledger.EntrySize(writes),
		ForceChunk: o.ForceChunk, ForceSnapshot: o.ForceSnapshot, StartsChunk: o.StartsChunk,
		Awaited: o.Awaited, CaughtUp: r.cfg.CaughtUp, View: o.View, Answer: o.Answer,
		Queued: o.Queued,
	}
	switch {
	case len(writes) == 0:
		tx.Release()
		return ledger.TxID{}, ErrNoWrites
	case q.Size > MaxTxBytes:
		tx.Release()
		return ledger.TxID{}, fmt.Errorf("%w: at most %d bytes", ErrTooLarge, MaxTxBytes)
	}
	slot, id, err := r.sequenceRequest(&q)
	tx.Release()
	if err != nil {
		return ledger.TxID{}, err
	}
	if err := slot.Seal(); err != nil {
		r.stopWithError(err)
		return ledger.TxID{}, ErrStopped
	}
	r.notifySlotSealed() // the slot belongs to the core again
	return id, nil
}

func (r *Replica) sequenceRequest(q *core.Request) (slot *core.Slot, id ledger.TxID, err error) {
	if !r.lock() {
		return nil, id, ErrStopped
	}
	err = ErrStopped // after a broken invariant
	defer r.stopOnBrokenInvariant()
	slot, err = r.mu.core.Sequence(q)
	if err == nil {
		id = slot.ID()
		r.startLatencySample(id)
		if r.mu.submitsSinceClock++; r.mu.submitsSinceClock >= submitsPerClockCheck &&
			r.mu.core.IsCloseDelayed() {
			r.mu.submitsSinceClock = 0
			r.mu.core.Wake(r.now())
		}
	}
	r.unlock()
	return slot, id, err
}

// notifySlotSealed reports that a slot is sealed. If another goroutine holds the lock, that one
// folds it.
func (r *Replica) notifySlotSealed() {
	r.sealedSlots.Add(1)
	if !r.mu.TryLock() {
		return
	}
	if r.mu.failed {
		r.mu.Unlock()
		return
	}
	defer r.stopOnBrokenInvariant()
	r.unlock()
}
