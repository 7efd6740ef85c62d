package follow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
)

// ErrUnknown: a consumer wants to resume after a transaction that this ledger does not have.
var ErrUnknown = errors.New("the ledger has no such transaction")

// Transaction is a verified transaction, or the news of a loss.
type Transaction struct {
	ID    ledger.TxID
	Entry ledger.Entry
	Time  time.Time     // of the first signature that covers it, or its own; zero if unknown
	Root  ledger.Digest // the signed one, if it is a signature
	Note  *Note         // nil unless it concerns governance
	// Loss, unless nil, tells that transactions before this one were taken back. ID is then that of
	// the last one that stays, and the other fields are zero.
	Loss    *Loss
	secrets *audit.Secrets
}

// Note is what the follower found out about a transaction.
type Note struct {
	Event *history.Event `json:"governance"`
	Says  []string       `json:"says,omitempty"`
	Nodes []Evidence     `json:"nodes,omitempty"` // that became trusted
}

// Read passes the verified transactions after one to use, in order and some at a time, and waits
// for more. A zero id means from the first one on. The slice is reused. Read returns nil when the
// follower has stopped and everything is read.
func (f *Follower) Read(ctx context.Context, after ledger.TxID,
	use func([]Transaction) error) error {
	return (&reading{Follower: f, after: after}).read(ctx, use)
}

func (r *reading) read(ctx context.Context, use func([]Transaction) error) error {
	for ctx.Err() == nil {
		v := r.view.Load()
		list, err := r.next(v)
		switch {
		case err != nil && r.view.Load().store != v.store: // the copy was opened anew meanwhile
		case err != nil:
			return err
		case len(list) > 0:
			if err := use(list); err != nil {
				return err
			}
		case v.ended:
			return nil
		default:
			select {
			case <-v.stale:
			case <-ctx.Done():
			}
		}
	}
	return ctx.Err()
}

// reading is the place of one reader.
type reading struct {
	*Follower
	after   ledger.TxID
	checked *store // the copy that is known to have `after`
	past    int    // the number of losses before that copy; they did not take `after` back
	list    []Transaction
}

// next returns the next transactions of a view, none if it has no more.
func (r *reading) next(v *view) (list []Transaction, err error) {
	if r.checked != v.store || v.store == nil {
		// the newest loss made this copy, also if it took the place of an equal one in the list
		later := v.Losses[min(r.past, max(len(v.Losses)-1, 0)):]
		if loss := lost(later, r.after); loss != nil {
			r.after = loss.Kept
			return []Transaction{{ID: loss.Kept, Loss: loss}}, nil
		}
		if v.last() < max(r.after.Seqno, 1) {
			return nil, nil
		}
		if err := r.has(v, r.after); err != nil {
			return nil, err
		}
		r.checked, r.past = v.store, len(v.Losses)
	}
	if r.after.Seqno >= v.last() {
		return nil, nil
	}
	if r.list, err = r.transactions(v, r.after.Seqno+1, r.list); err != nil {
		return nil, err
	}
	list = r.list[r.after.Seqno+1-r.list[0].ID.Seqno:]
	r.after = list[len(list)-1].ID
	return list, nil
}

// lost returns the first loss that may have taken a transaction back, nil if none did.
func lost(losses []Loss, id ledger.TxID) *Loss {
	for i := range losses {
		if losses[i].has(id) {
			return &losses[i]
		}
	}
	return nil
}

// has returns ErrUnknown if a view has another transaction in the place of one. A zero id and one
// after the head pass.
func (f *Follower) has(v *view, id ledger.TxID) error {
	if id.IsZero() || id.Seqno > v.last() || lost(v.Losses, id) != nil {
		return nil
	}
	t, err := f.transaction(v, max(id.Seqno, 1))
	if err == nil && t.ID != id {
		err = fmt.Errorf("%w: %v: %w, but %v in its place", ErrRefused, id, ErrUnknown, t.ID)
	}
	return err
}

// transaction returns one transaction up to the head.
func (f *Follower) transaction(v *view, seqno ledger.Seqno) (*Transaction, error) {
	list, err := f.transactions(v, seqno, nil)
	if err != nil {
		return nil, err
	}
	return &list[seqno-list[0].ID.Seqno], nil
}

// transactions returns the run with a seqno, and the head if that comes next. It reuses a slice.
func (f *Follower) transactions(v *view, seqno ledger.Seqno,
	list []Transaction) ([]Transaction, error) {
	clear(list)
	r, notes := &run{record: record{end: seqno}}, map[ledger.Seqno]*Note{}
	var err error
	if seqno < v.last() {
		limit := max(f.o.MaxUnsigned, DefaultMaxUnsigned) // it may have been larger then
		if r, err = v.store.run(&v.state, seqno, limit); err != nil {
			return nil, err
		}
	}
	if len(r.notes) > 0 {
		err = json.Unmarshal(r.notes, &notes)
	}
	list = list[:0]
	add := func(raw []byte) error {
		list = append(list, Transaction{secrets: v.secrets})
		return list[len(list)-1].Entry.Parse(raw)
	}
	for rest := r.entries; len(rest) > 0 && err == nil; {
		var raw []byte
		if raw, rest, err = ledger.Cut(rest); err == nil {
			err = add(raw)
		}
	}
	if r.end == v.last() && err == nil {
		err = add(v.Signed.Entry)
	}
	if err != nil {
		return nil, err
	}
	describe(list, r.time, notes)
	return list, nil
}

// describe fills in transactions whose entries are parsed. signed is the time of the signature
// after them.
func describe(list []Transaction, signed int64, notes map[ledger.Seqno]*Note) {
	var at time.Time
	if signed != 0 {
		at = time.Unix(signed, 0).UTC()
	}
	for i := range slices.Backward(list) {
		t := &list[i]
		if s := signatureIn(&t.Entry); s != nil {
			t.Root, at = s.Root, s.Time
		} else {
			t.Note = notes[t.Entry.Seqno]
		}
		t.ID, t.Time = t.Entry.ID(), at
	}
}
