package explorer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/ledger/receipt"
)

// ErrNoTransaction: the ledger has no such transaction.
var ErrNoTransaction = errors.New("this ledger has no such transaction")

// Transaction returns one transaction, with the rows as they were before it. The view may be 0, for
// an entry that cannot be read. Of a large transaction it returns a part, and says so.
func (x *Explorer) Transaction(ctx context.Context, id ledger.TxID) (*Transaction, error) {
	return x.transaction(ctx, id, limits{maxChanges, maxText})
}

// FullTransaction is Transaction without limits.
func (x *Explorer) FullTransaction(ctx context.Context, id ledger.TxID) (*Transaction, error) {
	return x.transaction(ctx, id, limits{math.MaxInt, math.MaxInt})
}

func (x *Explorer) transaction(ctx context.Context, id ledger.TxID,
	most limits) (*Transaction, error) {
	e, err := x.entry(ctx, id.Seqno)
	switch {
	case err != nil:
		return nil, err
	case !x.read(id.Seqno):
		return nil, fmt.Errorf("%w: %s", ErrNoTransaction, id)
	case e == nil:
		return &Transaction{Row: x.row(id.Seqno, nil), Changes: []Change{}}, nil
	case e.ID() != id && id.View != 0:
		return nil, fmt.Errorf("%w: in the place of %s is %s", ErrNoTransaction, id, e.ID())
	}
	t := &Transaction{Row: x.row(id.Seqno, e), Event: x.deed(id.Seqno), Changes: []Change{}}
	if !e.Public.Claims.IsZero() {
		t.Claims = e.Public.Claims.Hex()
	}
	t.add(e.Public.Writes, most.rows)
	if err := x.before(ctx, t, e.Public.Writes); err != nil {
		return nil, err
	}
	t.render(most.bytes)
	t.Proof, err = x.prove(ctx, e)
	return t, err
}

// add lists the changes of a write set.
func (t *Transaction) add(ws ledger.WriteSet, limit int) {
	change := func(table string, key []byte, now *[]byte) {
		if len(t.Changes) == limit {
			t.More++
			return
		}
		if string(key) == ledger.SingleKey { // the table has one row
			key = nil
		}
		t.Changes = append(t.Changes, Change{
			Table: escape.Line(table), key: key, now: now, Unknown: true,
		})
	}
	for _, m := range ws {
		for _, w := range m.Writes {
			change(m.Name, w.Key, &w.Value)
		}
		for _, key := range m.Removes {
			change(m.Name, key, nil)
		}
	}
}

// rowKey names a row of a public table.
type rowKey struct{ table, key string }

// before looks for the last change of each public row before a transaction. Its changes are
// those of ws, in that order.
func (x *Explorer) before(ctx context.Context, t *Transaction, ws ledger.WriteSet) error {
	wanted, n := map[rowKey]*Change{}, 0
	want := func(table string, key []byte) {
		if n < len(t.Changes) {
			wanted[rowKey{table, string(key)}] = &t.Changes[n]
			n++
		}
	}
	for _, m := range ws {
		for _, w := range m.Writes {
			want(m.Name, w.Key)
		}
		for _, key := range m.Removes {
			want(m.Name, key)
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	s := span{x.report.SoundFrom(t.Seqno), t.Seqno - 1}
	next, err := x.walk(ctx, s, true, maxBlocks, func(_ ledger.Seqno, e *ledger.Entry) bool {
		if e != nil {
			found(wanted, e.Public.Writes)
		}
		return len(wanted) > 0
	})
	if next == 0 && s.from == 1 {
		for _, c := range wanted { // never written before
			c.Unknown = false
		}
	}
	return err
}

// found takes the rows out of wanted that an earlier transaction changed.
func found(wanted map[rowKey]*Change, earlier ledger.WriteSet) {
	take := func(table string, key []byte) (c *Change) {
		if c = wanted[rowKey{table, string(key)}]; c != nil {
			c.Unknown = false
			delete(wanted, rowKey{table, string(key)})
		}
		return c
	}
	for _, m := range earlier {
		for _, w := range m.Writes {
			if c := take(m.Name, w.Key); c != nil {
				c.before = new(bytes.Clone(w.Value)) // and not the whole block
			}
		}
		for _, key := range m.Removes {
			take(m.Name, key)
		}
	}
}

// prove returns the path from an entry to the next signed root that covers it, nil if there is
// none.
func (x *Explorer) prove(ctx context.Context, e *ledger.Entry) (p *Proof, err error) {
	if x.report.Of(e.Seqno) != audit.Proven {
		return nil, nil
	}
	leaf, later := e.Leaf(), span{e.Seqno, whole.to}
	_, err = x.walk(ctx, later, false, maxBlocks, func(at ledger.Seqno, s *ledger.Entry) bool {
		if s != nil && receipt.IsSignature(s.Public.Writes) && x.report.Of(at) == audit.Proven {
			p = proofIn(s, e.Seqno, leaf)
		}
		return p == nil
	})
	return p, err
}

// proofIn returns the path to the root in a signature transaction, nil if its tree does not have
// the leaf.
func proofIn(s *ledger.Entry, seqno ledger.Seqno, leaf ledger.Digest) *Proof {
	c, err := receipt.ParseCovering(s.Public.Writes)
	if err != nil {
		return nil
	}
	path, err := c.Tree.Path(seqno)
	if signed, ok := c.Tree.Leaf(seqno); err != nil || !ok || signed != leaf {
		return nil
	}
	p := &Proof{
		Leaf: leaf.Hex(), Path: []Step{}, Root: c.Tree.Root().Hex(), SignedIn: s.ID().String(),
	}
	for _, step := range path {
		p.Path = append(p.Path, Step{Left: step.Left, Hash: step.Hash.Hex()})
	}
	if at, ok := receipt.SignedAt(s.Public.Writes); ok {
		p.SignedAt = at.UTC().Format(time.RFC3339)
	}
	return p
}
