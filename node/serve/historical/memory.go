// memory.go counts the memory that the requests of a Cache hold.

package historical

import (
	"concordat/ledger"
	"concordat/ledger/receipt"
)

// The overhead is about what parsed structures take beside the bytes of entries and trees. For
// small transactions that is most of their memory. It counts against the soft limit, but not
// against the share of a request, which maxRange bounds too.
const (
	requestOverhead = 300
	txOverhead      = 500
	mapOverhead     = 100
	writeOverhead   = 48
	removeOverhead  = 24
	treeOverhead    = 4 << 10 // the peaks, and a row of nodes for each level up to the root
)

func overheadOf(writes ledger.WriteSet) int {
	bytes := txOverhead
	for _, m := range writes {
		bytes += mapOverhead + cap(m.Writes)*writeOverhead + cap(m.Removes)*removeOverhead
	}
	return bytes
}

// treeBytes counts the stored row, the leaves, and as many nodes above them.
func treeBytes(c *receipt.Covering) int { return 3 * len(c.TreeRaw) }

func coverBytes(c *receipt.Covering) int {
	return treeBytes(c) + treeOverhead + len(c.Node.Cert) + len(c.COSE)
}

// The caller holds the lock for all functions below.

// retainSlice adds transactions and the signatures over them to a request. A fetch may have parsed
// a signature that is cached already, so each transaction gets the copy that is counted.
func (c *Cache) retainSlice(r *rangeRequest, txs []*Transaction, covers []fetchedCover) {
	before := r.txBytes + r.overheadBytes
	if len(r.txs) == 0 {
		r.overheadBytes = requestOverhead
	}
	for _, t := range txs {
		if t.Cover != covers[0].covering {
			covers = covers[1:]
		}
		t.Cover = c.retainCover(r, covers[0])
		r.txBytes += t.chargedBytes
		r.overheadBytes += overheadOf(t.Writes)
	}
	c.mu.bytes += r.txBytes + r.overheadBytes - before
	r.txs = append(r.txs, txs...)
}

// retainCover adds a request's reference to a signature transaction, and returns the cached copy.
func (c *Cache) retainCover(r *rangeRequest, f fetchedCover) *receipt.Covering {
	known := c.mu.covers[f.at]
	if known == nil {
		known = &sharedCover{covering: f.covering}
		c.mu.covers[f.at] = known
		c.mu.bytes += coverBytes(known.covering)
	}
	if n := len(r.covers); n == 0 || r.covers[n-1] != f.at {
		r.covers = append(r.covers, f.at)
		known.refs++
		r.signatureBytes += treeBytes(known.covering)
	}
	return known.covering
}

// releaseMemory frees all that a request holds.
func (c *Cache) releaseMemory(r *rangeRequest) {
	for _, at := range r.covers {
		known := c.mu.covers[at]
		if known.refs--; known.refs == 0 {
			delete(c.mu.covers, at)
			c.mu.bytes -= coverBytes(known.covering)
		}
	}
	c.mu.bytes -= r.txBytes + r.overheadBytes
	r.txBytes, r.signatureBytes, r.overheadBytes, r.txs, r.covers = 0, 0, 0, nil, nil
}
