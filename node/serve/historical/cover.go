package historical

import (
	"bytes"
	"fmt"
	"sync"

	"concordat/ledger"
	"concordat/ledger/receipt"
)

// sharedCover is a signature transaction with its tree. Thousands of transactions share one, so it
// is cached, and counted, once. The cache's lock guards it. The values it points to never change.
type sharedCover struct {
	covering *receipt.Covering
	refs     int // requests
}

// fetchedCover is a signature that a slice needs.
type fetchedCover struct {
	at       ledger.Seqno
	covering *receipt.Covering
}

// attachCovers gives each transaction, in order, the signature transaction over it. It appends the
// distinct ones to covers. Few are read: known ones come from the cache, and one serves all
// transactions up to it.
func (c *Cache) attachCovers(txs []*Transaction, covers []fetchedCover) ([]fetchedCover, error) {
	for _, t := range txs {
		if n := len(covers); n == 0 || covers[n-1].at < t.ID.Seqno ||
			t.IsSig && covers[n-1].at != t.ID.Seqno {
			f, err := c.findCover(t)
			if err != nil {
				return nil, err
			}
			covers = append(covers, f)
			c.prefetchEndorsements(t.ID, f.covering)
		}
		t.Cover, t.identities = covers[len(covers)-1].covering, c.cfg.Identities
		if err := t.verifyLeaf(); err != nil {
			return nil, c.cfg.blameArchive(t.ID.Seqno, err)
		}
	}
	return covers, nil
}

// prefetchEndorsements finds the endorsements of the service that signed, during a fetch that
// clients wait for anyway. Errors are returned later, to callers that ask for a receipt.
func (c *Cache) prefetchEndorsements(id ledger.TxID, covering *receipt.Covering) {
	if c.cfg.Identities != nil && covering.Node.Cert != "" {
		_, _ = c.cfg.Identities.Certificates(id, covering.Node.Cert)
		_, _ = c.cfg.Identities.Endorsements(id)
	}
}

// findCover finds the signature transaction over one transaction; a signature transaction covers
// itself. The list of signatures gives its seqno. Only for transactions older than the list must it
// be searched.
func (c *Cache) findCover(t *Transaction) (f fetchedCover, err error) {
	if t.IsSig {
		return parseCover(t)
	}
	at, ok := c.signatures.atOrAfter(t.ID.Seqno + 1)
	if !ok {
		return c.scanForCover(t.ID.Seqno)
	}
	if covering := c.cachedCover(at); covering != nil {
		return fetchedCover{at: at, covering: covering}, nil
	}
	if f, err = c.recentRead(at).read(); err == nil && f.covering.Tree.From > t.ID.Seqno {
		return c.scanForCover(t.ID.Seqno) // the list begins after the signature
	}
	return f, err
}

// coverRead is a signature transaction that is being read, or was read recently. One commit wakes
// many clients that want the same one for their receipts. It is read once, for the first of them.
type coverRead struct {
	at   ledger.Seqno
	read func() (fetchedCover, error)
}

// recentRead finds a recently read signature transaction, or adds it in place of the oldest.
func (c *Cache) recentRead(at ledger.Seqno) coverRead {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.mu.recentReads {
		if p.at == at {
			return p
		}
	}
	p := coverRead{at, sync.OnceValues(func() (f fetchedCover, err error) {
		sig, err := c.cfg.Open(at)
		if err == nil {
			f, err = parseCover(sig)
		}
		if err != nil {
			c.forgetRead(at) // the next caller tries again
		}
		return f, err
	})}
	copy(c.mu.recentReads[1:], c.mu.recentReads[:])
	c.mu.recentReads[0] = p
	return p
}

// forgetRead removes a signature transaction that could not be read.
func (c *Cache) forgetRead(at ledger.Seqno) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range c.mu.recentReads {
		if p.at == at {
			c.mu.recentReads[i] = coverRead{}
		}
	}
}

// scanForCover reads forward from a transaction to the next signature transaction.
func (c *Cache) scanForCover(seqno ledger.Seqno) (f fetchedCover, err error) {
	for at := seqno + 1; at < seqno+maxSegment; at++ {
		t, err := c.cfg.Open(at)
		if err != nil {
			return f, err
		}
		if t.IsSig {
			return parseCover(t)
		}
	}
	return f, fmt.Errorf("no signature within %d entries after %d: %w",
		maxSegment, seqno, ErrDamaged)
}

// parseCover parses a signature transaction, and checks that its parts match.
func parseCover(t *Transaction) (f fetchedCover, err error) {
	c, err := receipt.ParseCovering(t.Entry.Public.Writes)
	if err != nil {
		return f, fmt.Errorf("signature %s: %w: %w", t.ID, ErrDamaged, err)
	}
	if c.Tree.Root() != c.Node.Root {
		return f, fmt.Errorf("signature %s signs another root than its tree has: %w",
			t.ID, ErrDamaged)
	}
	c.TreeRaw = bytes.Clone(c.TreeRaw) // a cached signature must not keep its whole entry alive
	return fetchedCover{at: t.ID.Seqno, covering: c}, nil
}

func (c *Cache) cachedCover(s ledger.Seqno) *receipt.Covering {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.mu.covers[s]; known != nil {
		return known.covering
	}
	return nil
}
