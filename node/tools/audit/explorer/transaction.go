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
	return x.describeTransaction(ctx, id, renderLimits{maxChanges, maxText})
}

// FullTransaction is Transaction without limits.
func (x *Explorer) FullTransaction(ctx context.Context, id ledger.TxID) (*Transaction, error) {
	return x.describeTransaction(ctx, id, renderLimits{math.MaxInt, math.MaxInt})
}

func (x *Explorer) describeTransaction(ctx context.Context, id ledger.TxID,
	limits renderLimits) (*Transaction, error) {
	e, err := x.readEntry(ctx, id.Seqno)
	switch {
	case err != nil:
		return nil, err
	case !x.wasAudited(id.Seqno):
		return nil, fmt.Errorf("%w: %s", ErrNoTransaction, id)
	case e == nil:
		return &Transaction{Row: x.describeEntry(id.Seqno, nil), Changes: []Change{}}, nil
	case e.ID() != id && id.View != 0:
		return nil, fmt.Errorf("%w: in the place of %s is %s", ErrNoTransaction, id, e.ID())
	}
	t := &Transaction{
		Row: x.describeEntry(id.Seqno, e), Event: x.describeEvent(id.Seqno), Changes: []Change{},
	}
	if !e.Public.Claims.IsZero() {
		t.Claims = e.Public.Claims.Hex()
	}
	t.addChanges(e.Public.Writes, limits.rows)
	if err := x.findPreviousValues(ctx, t, e.Public.Writes); err != nil {
		return nil, err
	}
	t.renderChanges(limits.bytes)
	t.Proof, err = x.buildProof(ctx, e)
	return t, err
}

// addChanges lists the changes of a write set.
func (t *Transaction) addChanges(ws ledger.WriteSet, limit int) {
	change := func(table string, key []byte, now *[]byte) {
		if len(t.Changes) == limit {
			t.More++
			return
		}
		if string(key) == ledger.SingleKey && isFrameworkTable(table) {
			key = nil // the table has one row
		}
		t.Changes = append(t.Changes, Change{
			Table: escape.Exact(table), key: key, now: now, Unknown: true,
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

// findPreviousValues looks for the last change of each public row before a transaction. Its changes
// are those of ws, in that order.
func (x *Explorer) findPreviousValues(ctx context.Context, t *Transaction,
	ws ledger.WriteSet) error {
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
	s := seqnoRange{x.report.SoundFrom(t.Seqno), t.Seqno - 1}
	next, err := x.walkEntries(ctx, s, true, maxBlocks, func(_ ledger.Seqno, e *ledger.Entry) bool {
		if e != nil {
			takePreviousValues(wanted, e.Public.Writes)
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

// takePreviousValues takes the rows out of wanted that an earlier transaction changed.
func takePreviousValues(wanted map[rowKey]*Change, earlier ledger.WriteSet) {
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

// buildProof returns the path from an entry to the next signed root that covers it, nil if there is
// none.
func (x *Explorer) buildProof(ctx context.Context, e *ledger.Entry) (p *Proof, err error) {
	if x.report.Of(e.Seqno) != audit.Proven {
		return nil, nil
	}
	leaf, later := e.Leaf(), seqnoRange{e.Seqno, allSeqnos.to}
	_, err = x.walkEntries(ctx, later, false, maxBlocks,
		func(at ledger.Seqno, s *ledger.Entry) bool {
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
