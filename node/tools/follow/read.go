package follow

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/internal/ledgercopy"
	"concordat/node/tools/follow/verified"
)

// Feeds returns the outlet from which consumers get the follower's transactions.
func (f *Follower) Feeds() *feed.Outlet {
	return &feed.Outlet{
		Ledger: feedLedger{f}, Cursors: f.macFiles, FS: f.opts.FS, Log: f.opts.Log,
		Register: f.registerConsumer,
	}
}

// feedLedger is a follower as its feeds see it.
type feedLedger struct{ f *Follower }

func (l feedLedger) HeadSeqno() ledger.Seqno { return l.f.view.Load().headSeqno() }

func (l feedLedger) CheckTxID(id ledger.TxID) error { return l.f.checkTxID(l.f.view.Load(), id) }

func (l feedLedger) SyncIfReused(id ledger.TxID) error {
	if findLoss(l.f.view.Load().Losses, id) == nil {
		return nil
	}
	return l.f.syncCopy()
}

func (l feedLedger) Read(ctx context.Context, after ledger.TxID,
	has func(*verified.Transaction) bool,
	use func([]verified.Transaction) error) error {
	r, v := &txReader{Follower: l.f, after: after}, l.f.view.Load()
	if has != nil && findLoss(v.Losses, after) != nil && after.Seqno <= v.headSeqno() {
		if t, err := r.readTransaction(v, after.Seqno); err == nil && t.ID == after && has(t) {
			r.checkedCopy, r.earlierLosses = v.store, len(v.Losses)
		}
	}
	return r.streamTransactions(ctx, use)
}

func (r *txReader) streamTransactions(ctx context.Context,
	use func([]verified.Transaction) error) error {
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
	checkedCopy   *ledgercopy.Copy // the copy that is known to have `after`
	earlierLosses int              // how many precede that copy; they did not take `after` back
	list          []verified.Transaction
}

// nextTransactions returns the next transactions of a view, none if it has no more.
func (r *txReader) nextTransactions(v *verifiedView) (list []verified.Transaction, err error) {
	if r.checkedCopy != v.store || v.store == nil {
		// the newest loss made this copy, also if it took the place of an equal one in the list
		later := v.Losses[min(r.earlierLosses, max(len(v.Losses)-1, 0)):]
		if loss := findLoss(later, r.after); loss != nil {
			r.after = loss.Kept
			return []verified.Transaction{{ID: loss.Kept, Loss: loss}}, nil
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
func findLoss(losses []verified.Loss, id ledger.TxID) *verified.Loss {
	for i := range losses {
		if losses[i].MayContain(id) {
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
		err = fmt.Errorf("%w: %v: %w, but %v in its place", ErrRefused, id, verified.ErrUnknown, t.ID)
	}
	return err
}

// readTransaction returns one transaction up to the head.
func (f *Follower) readTransaction(v *verifiedView, seqno ledger.Seqno) (*verified.Transaction,
	error) {
	list, err := f.readTransactions(v, seqno, nil)
	if err != nil {
		return nil, err
	}
	return &list[seqno-list[0].ID.Seqno], nil
}

// readTransactions returns the run with a seqno, and the head if that comes next. It reuses a
// slice.
func (f *Follower) readTransactions(v *verifiedView, seqno ledger.Seqno,
	list []verified.Transaction) ([]verified.Transaction, error) {
	clear(list)
	r, notes := &ledgercopy.Run{End: seqno}, map[ledger.Seqno]*verified.Note{}
	var err error
	if seqno < v.headSeqno() {
		limit := max(f.opts.MaxUnsigned, DefaultMaxUnsigned) // it may have been larger then
		r, err = v.store.ReadVerifiedRun(v.IndexSize, v.headSeqno(), seqno, limit)
		if err != nil {
			return nil, err
		}
	}
	if len(r.Notes) > 0 {
		err = json.Unmarshal(r.Notes, &notes)
	}
	list = list[:0]
	add := func(raw []byte) error {
		list = append(list, verified.Transaction{Secrets: v.secrets})
		return list[len(list)-1].Entry.Parse(raw)
	}
	for rest := r.Entries; len(rest) > 0 && err == nil; {
		var raw []byte
		raw, rest, err = ledger.Cut(rest)
		if err == nil {
			err = add(raw)
		}
	}
	if r.End == v.headSeqno() && err == nil {
		err = add(v.Signed.Entry)
	}
	if err != nil {
		return nil, err
	}
	annotateTransactions(list, r.Time, notes)
	return list, nil
}

// annotateTransactions fills in transactions whose entries are parsed. signed is the time of the
// signature after them.
func annotateTransactions(list []verified.Transaction, signed int64,
	notes map[ledger.Seqno]*verified.Note) {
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
