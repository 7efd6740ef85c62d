package explorer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"concordat/governance/diff"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/plain"
	"concordat/ledger/receipt"
)

// ErrNoTransaction: the ledger has no such transaction.
var ErrNoTransaction = errors.New("this ledger has no such transaction")

// maxChanges bounds the rows in one answer.
const maxChanges = 500

// Transaction returns everything about one transaction, with the rows as they were before it. The
// view may be 0, for an entry that cannot be read.
func (x *Explorer) Transaction(ctx context.Context, id ledger.TxID) (*Transaction, error) {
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
	t.add(e.Public.Writes)
	if err := x.before(ctx, t, e.Public.Writes); err != nil {
		return nil, err
	}
	t.Proof, err = x.prove(ctx, e)
	return t, err
}

// add lists the changes of a write set.
func (t *Transaction) add(ws ledger.WriteSet) {
	change := func(table string, key []byte, now *string) {
		if len(t.Changes) == maxChanges {
			t.More++
			return
		}
		if string(key) == ledger.SingleKey { // the table has one row
			key = nil
		}
		t.Changes = append(t.Changes, Change{
			Table: plain.Line(table), Key: text(key), Now: now, Unknown: true,
		})
	}
	for _, m := range ws {
		for _, w := range m.Writes {
			now := text(w.Value)
			change(m.Name, w.Key, &now)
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
			found(wanted, e.Public.Writes, ws)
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

// found takes the rows out of wanted that an earlier transaction changed. now is the later one.
func found(wanted map[rowKey]*Change, earlier, now ledger.WriteSet) {
	take := func(table string, key []byte) (c *Change) {
		if c = wanted[rowKey{table, string(key)}]; c != nil {
			c.Unknown = false
			delete(wanted, rowKey{table, string(key)})
		}
		return c
	}
	for _, m := range earlier {
		for _, w := range m.Writes {
			c := take(m.Name, w.Key)
			if c != nil {
				c.Before = new(text(w.Value))
			}
			if c != nil && m.Name == tables.Constitution {
				c.Lines = newRules(w.Value, now)
			}
		}
		for _, key := range m.Removes {
			take(m.Name, key)
		}
	}
}

// newRules returns how a transaction changes the row of the constitution.
func newRules(row []byte, ws ledger.WriteSet) []string {
	var before, now string
	next, _ := ws.Single(tables.Constitution)
	if json.Unmarshal(row, &before) != nil || json.Unmarshal(next, &now) != nil {
		return nil
	}
	return diff.Texts(before, now)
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
