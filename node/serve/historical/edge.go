package historical

import (
	"context"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
)

// Edge returns the edge of the Merkle tree at a committed transaction. It needs no ledger secret,
// so it works while a service is being recovered. For the same reason it is not authenticated: the
// caller checks it against a signed root.
func (c *Cache) Edge(ctx context.Context, seqno ledger.Seqno) (*merkle.Branch, error) {
	slots := c.slotsFor(seqno)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if at, ok := c.signatures.atOrAfter(seqno); ok {
		if edge, err := witness.LedgerEdges(c.walkStored(at, 1))(seqno); err == nil {
			return edge, nil
		}
	}
	return witness.LedgerEdges(c.walkStored(seqno, maxSegment))(seqno)
}

// walkStored reads a number of entries from first on, as they are stored.
func (c *Cache) walkStored(first ledger.Seqno, count uint64) witness.Walk {
	return func(_ ledger.Seqno, f func(*ledger.Entry) error) error {
		for s := first; s < first+count; s++ {
			raw, err := c.cfg.readStored(s)
			if err != nil {
				return err
			}
			e, err := ledger.ParseEntry(raw)
			if err == nil {
				err = f(e)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// SignedRoot returns what the service signed in a committed signature transaction. ok is false for
// any other id.
func (c *Cache) SignedRoot(ctx context.Context, id ledger.TxID) (s witness.Statement, ok bool) {
	if id.Seqno > c.cfg.Committed().Seqno {
		return s, false
	}
	t, err := c.Fetch(ctx, id.Seqno)
	if err != nil || t.ID != id || !t.IsSig {
		return s, false
	}
	own, err := cose.ParseRoot(t.Cover.COSE)
	if err != nil {
		return s, false
	}
	s = witness.Statement{Root: t.Cover.Node.Root.Hex(), Service: own.Kid, TxID: id.String()}
	return s, true
}
