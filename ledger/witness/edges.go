package witness

import (
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
)

// Walk calls f for the entries of a ledger from a seqno on, until f returns an error or the ledger
// ends. It may leave out entries that are no signature transactions.
type Walk func(from ledger.Seqno, f func(*ledger.Entry) error) error

// errFound ends a walk.
var errFound = errors.New("found")

// LedgerEdges returns the edges of a ledger. It reads each from the next signature transaction.
func LedgerEdges(walk Walk) merkle.Edges {
	return func(index uint64) (edge *merkle.Branch, err error) {
		if index == 0 {
			return new(merkle.Frontier).Edge(ledger.Digest{}), nil
		}
		err = walk(index, func(e *ledger.Entry) (err error) {
			row, ok := e.Public.Writes.Single(receipt.TreeTable)
			if !ok {
				return nil
			}
			if edge, err = edgeFromTable(e, row, index); err != nil {
				return fmt.Errorf("signature %s: %w", e.ID(), err)
			}
			return errFound
		})
		switch {
		case errors.Is(err, errFound):
			return edge, nil
		case err == nil:
			err = fmt.Errorf("no signature covers transaction %d", index)
		}
		return nil, err
	}
}

// edgeFromTable returns the edge of a signature transaction, or of a leaf in its row of the tree.
func edgeFromTable(e *ledger.Entry, row []byte, index uint64) (*merkle.Branch, error) {
	table, err := merkle.ParseTable(row)
	if err != nil {
		return nil, err
	}
	if index == e.Seqno {
		tree := table.Frontier()
		return tree.Edge(e.Leaf()), nil
	}
	path, err := table.Path(index)
	if err != nil {
		return nil, err
	}
	leaf, _ := table.Leaf(index)
	return merkle.EdgeFromPath(index, leaf, path)
}
