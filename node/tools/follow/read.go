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
	return (&txReader{Follower: f, after: after}).streamTransactions(ctx, use)
}

func (r *txReader) streamTransactions(ctx context.Context, use func([]Transaction) error) error {
	for ctx.Err() == nil {
		v := r.view.Load()
		list, err := r.nextTransactions(v)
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
			case <-v.superseded:
			case <-ctx.Done():
			}
		}
	}
	return ctx.Err()
}

// txReader is the position of one reader.
type txReader struct {
	*Follower
	after         ledger.TxID
	checkedCopy   *ledgerCopy // the copy that is known to have `after`
	earlierLosses int         // how many precede that copy; they did not take `after` back
	list          []Transaction
}

// nextTransactions returns the next transactions of a view, none if it has no more.
func (r *txReader) nextTransactions(v *verifiedView) (list []Transaction, err error) {
	if r.checkedCopy != v.store || v.store == nil {
		// the newest loss made this copy, also if it took the place of an equal one in the list
		later := v.Losses[min(r.earlierLosses, max(len(v.Losses)-1, 0)):]
		if loss := findLoss(later, r.after); loss != nil {
			r.after = loss.Kept
			return []Transaction{{ID: loss.Kept, Loss: loss}}, nil
		}
		if v.headSeqno() < max(r.after.Seqno, 1) {
			return nil, nil
		}
		if err := r.checkTxID(v, r.after); err != nil {
			return nil, err
		}
		r.checkedCopy, r.earlierLosses = v.store, len(v.Losses)
	}
	if r.after.Seqno >= v.headSeqno() {
		return nil, nil
	}
	r.list, err = r.readTransactions(v, r.after.Seqno+1, r.list)
	if err != nil {
		return nil, err
	}
	list = r.list[r.after.Seqno+1-r.list[0].ID.Seqno:]
	r.after = list[len(list)-1].ID
	return list, nil
}

// findLoss returns the first loss that may have taken a transaction back, nil if none did.
func findLoss(losses []Loss, id ledger.TxID) *Loss {
	for i := range losses {
		if losses[i].mayContain(id) {
			return &losses[i]
		}
	}
	return nil
}

// checkTxID returns ErrUnknown if a view has another transaction in the place of one. A zero id and
// one after the head pass.
func (f *Follower) checkTxID(v *verifiedView, id ledger.TxID) error {
	if id.IsZero() || id.Seqno > v.headSeqno() || findLoss(v.Losses, id) != nil {
		return nil
	}
	t, err := f.readTransaction(v, max(id.Seqno, 1))
	if err == nil && t.ID != id {
		err = fmt.Errorf("%w: %v: %w, but %v in its place", ErrRefused, id, ErrUnknown, t.ID)
	}
	return err
}

// readTransaction returns one transaction up to the head.
func (f *Follower) readTransaction(v *verifiedView, seqno ledger.Seqno) (*Transaction, error) {
	list, err := f.readTransactions(v, seqno, nil)
	if err != nil {
		return nil, err
	}
	return &list[seqno-list[0].ID.Seqno], nil
}

// readTransactions returns the run with a seqno, and the head if that comes next. It reuses a
// slice.
func (f *Follower) readTransactions(v *verifiedView, seqno ledger.Seqno,
	list []Transaction) ([]Transaction, error) {
	clear(list)
	r, notes := &verifiedRun{runRecord: runRecord{end: seqno}}, map[ledger.Seqno]*Note{}
	var err error
	if seqno < v.headSeqno() {
		limit := max(f.opts.MaxUnsigned, DefaultMaxUnsigned) // it may have been larger then
		r, err = v.store.readVerifiedRun(&v.resumeState, seqno, limit)
		if err != nil {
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
		raw, rest, err = ledger.Cut(rest)
		if err == nil {
			err = add(raw)
		}
	}
	if r.end == v.headSeqno() && err == nil {
		err = add(v.Signed.Entry)
	}
	if err != nil {
		return nil, err
	}
	annotateTransactions(list, r.time, notes)
	return list, nil
}

// annotateTransactions fills in transactions whose entries are parsed. signed is the time of the
// signature after them.
func annotateTransactions(list []Transaction, signed int64, notes map[ledger.Seqno]*Note) {
	var at time.Time
	if signed != 0 {
		at = time.Unix(signed, 0).UTC()
	}
	for i := range slices.Backward(list) {
		t := &list[i]
		if s := parseSignature(&t.Entry); s != nil {
			t.Root, at = s.Root, s.Time
		} else {
			t.Note = notes[t.Entry.Seqno]
		}
		t.ID, t.Time = t.Entry.ID(), at
	}
}
