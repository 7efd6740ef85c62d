package historical

import (
	"errors"
	"fmt"
	"sync"

	"concordat/ledger"
	"concordat/ledger/cosign"
)

// ErrNotCosigned means that the root over the transaction has no co-signatures, and will get none.
var ErrNotCosigned = errors.New("the service had no co-signatures when the transaction was signed")

// maxCosignSearch bounds the search for co-signatures after a signature transaction, in entries,
// when the node's list does not reach back so far. Even at the highest rate a second seldom has
// more.
const maxCosignSearch = 4096

// Stated records a committed transaction with co-signatures. Calls come in order.
func (c *Cache) Stated(s ledger.Seqno) { c.cosignatures.append(s) }

// Cosignatures returns those of the root that a transaction's receipt leads to, nil while there are
// none.
func (c *Cache) Cosignatures(t *Transaction) (*cosign.Signed, error) {
	signature := t.Cover.Node.TxID.Seqno
	first, last := c.cosignatures.firstAndLast()
	if last == 0 {
		return nil, ErrNotCosigned
	}
	for at := signature + 1; ; at++ {
		next, ok := c.cosignatures.atOrAfter(at)
		if !ok {
			return nil, nil
		}
		s, err := c.readCosignatures(next)
		if err == nil && s == nil {
			err = fmt.Errorf("entry %d has no co-signatures: %w", next, ErrDamaged)
		}
		if err != nil {
			return nil, err
		}
		switch {
		case s.Has(t.Cover.Node.Root):
			return s, nil
		case s.Last().Seqno < signature:
			at = next
		case next == first:
			return c.searchCosignatures(t, next)
		default:
			return nil, ErrNotCosigned
		}
	}
}

// readCosignatures reads the co-signatures that one transaction wrote.
func (c *Cache) readCosignatures(at ledger.Seqno) (*cosign.Signed, error) {
	writes, err := c.cfg.Public(at)
	if err != nil {
		return nil, err
	}
	row, ok := writes.Single(cosign.Table)
	if !ok {
		return nil, nil
	}
	s, err := cosign.Parse(row)
	if err != nil {
		return nil, fmt.Errorf("the co-signatures at %d: %w: %w", at, ErrDamaged, err)
	}
	return s, nil
}

// searchCache remembers which transaction has the co-signatures of an older signature transaction:
// 0 for none. Committed transactions never change, so each search runs once. Any client can start
// one, so they run one at a time.
type searchCache struct {
	sync.Mutex
	found map[ledger.Seqno]ledger.Seqno
}

// maxCachedSearches bounds the remembered results.
const maxCachedSearches = 1 << 16

// searchCosignatures reads forward from the signature transaction to the beginning of the list.
func (c *Cache) searchCosignatures(t *Transaction, end ledger.Seqno) (*cosign.Signed, error) {
	c.cosignSearches.Lock()
	defer c.cosignSearches.Unlock()
	signature := t.Cover.Node.TxID.Seqno
	if at, ok := c.cosignSearches.found[signature]; ok {
		if at == 0 {
			return nil, ErrNotCosigned
		}
		return c.readCosignatures(at)
	}
	if c.cosignSearches.found == nil || len(c.cosignSearches.found) >= maxCachedSearches {
		c.cosignSearches.found = map[ledger.Seqno]ledger.Seqno{}
	}
	for at := signature + 1; at < min(end, signature+1+maxCosignSearch); at++ {
		s, err := c.readCosignatures(at)
		if err != nil {
			return nil, err
		}
		if s != nil && s.Has(t.Cover.Node.Root) {
			c.cosignSearches.found[signature] = at
			return s, nil
		}
	}
	c.cosignSearches.found[signature] = 0
	return nil, ErrNotCosigned
}
