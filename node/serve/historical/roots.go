package historical

import (
	"context"
	"errors"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
)

// maxRootSearch bounds how many transactions FindRoot goes back.
const maxRootSearch = 1 << 20

// ErrNoRoot means that none of the roots that were tried is the wanted one.
var ErrNoRoot = errors.New("no such Merkle root was found before the transaction")

// Stored returns the public writes of a committed entry as it is stored. Like Edge it needs no
// ledger secret, and is not authenticated.
func (c *Cache) Stored(ctx context.Context, seqno ledger.Seqno) (ws ledger.WriteSet, err error) {
	slots := c.slotsFor(seqno)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	err = c.walkStored(seqno, 1)(seqno, func(e *ledger.Entry) error {
		ws = e.Public.Writes
		return nil
	})
	return ws, err
}

// FindRoot returns the wanted one among the Merkle roots that the ledger had before a committed
// transaction. It goes back signature by signature, and is not authenticated.
func (c *Cache) FindRoot(ctx context.Context, before ledger.Seqno,
	wanted func(ledger.Digest) bool) (ledger.Digest, error) {
	slots := c.slotsFor(before)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return ledger.Digest{}, ctx.Err()
	}
	for end := before; end > 0 && before-end < maxRootSearch && ctx.Err() == nil; {
		table, err := c.findTree(end)
		if err != nil {
			return ledger.Digest{}, err
		}
		if table.From >= end {
			break
		}
		tree := table.Peaks()
		for i := table.From; i < end && i <= table.To; i++ {
			leaf, _ := table.Leaf(i)
			if tree.Append(leaf); wanted(tree.Root()) {
				return tree.Root(), nil
			}
		}
		end = table.From
	}
	return ledger.Digest{}, errors.Join(ErrNoRoot, ctx.Err())
}

// findTree returns the leaves in the first signature transaction from seqno on.
func (c *Cache) findTree(seqno ledger.Seqno) (*merkle.Table, error) {
	if at, ok := c.signatures.atOrAfter(seqno); ok {
		if table, err := c.scanForTree(at, 1); err == nil && table.From < seqno {
			return table, nil
		}
	}
	return c.scanForTree(seqno, maxSegment)
}

// errTreeFound ends a walk.
var errTreeFound = errors.New("found")

// scanForTree returns the leaves in the first signature transaction among count entries.
func (c *Cache) scanForTree(first ledger.Seqno, count uint64) (*merkle.Table, error) {
	var row []byte
	err := c.walkStored(first, count)(first, func(e *ledger.Entry) error {
		var found bool
		if row, found = e.Public.Writes.Single(receipt.TreeTable); found {
			return errTreeFound
		}
		return nil
	})
	if !errors.Is(err, errTreeFound) {
		return nil, errors.Join(ErrNoRoot, err)
	}
	return merkle.ParseTable(row)
}
