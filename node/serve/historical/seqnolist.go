package historical

import (
	"encoding/binary"
	"slices"
	"sort"
	"sync"

	"concordat/ledger"
)

const (
	// seqnosPerBlock is the number of signature transactions in one block. A lookup reads at most
	// one block.
	seqnosPerBlock = 512
	// maxSeqnoBlocks bounds the list: some 30 million signature transactions, a year of one a
	// second, in about 64 MiB. Older ones are found by reading the ledger.
	maxSeqnoBlocks = 1 << 16
)

// seqnoList is the list of committed signature transactions. With it, the one over a transaction is
// found without reading the entries between. Each takes a byte or two. The list comes from the
// ledger alone: a replay fills it, and each result is checked against the tree at that seqno.
type seqnoList struct {
	mu     sync.RWMutex
	blocks []seqnoBlock
	// from is the first seqno about which the list is complete.
	from, last ledger.Seqno
	maxBlocks  int // blocks
}

// seqnoBlock has up to seqnosPerBlock signature transactions: the first one, and the distance from
// each to the next.
type seqnoBlock struct {
	first  ledger.Seqno
	count  int
	deltas []byte
}

// append adds the next committed signature transaction. It is called under the lock of consensus,
// and seldom allocates.
func (l *seqnoList) append(s ledger.Seqno) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s <= l.last {
		return // known
	}
	n := len(l.blocks)
	if n == 0 || l.blocks[n-1].count == seqnosPerBlock {
		l.startBlock(s)
	} else {
		b := &l.blocks[n-1]
		b.deltas = binary.AppendUvarint(b.deltas, s-l.last)
		b.count++
	}
	l.last = s
}

// startBlock begins a block, and drops the oldest if there are too many.
func (l *seqnoList) startBlock(s ledger.Seqno) {
	if n := len(l.blocks); n > 0 {
		l.blocks[n-1].deltas = slices.Clip(slices.Clone(l.blocks[n-1].deltas))
	}
	if len(l.blocks) >= l.maxBlocks {
		l.blocks = slices.Delete(l.blocks, 0, 1)
		l.from = l.blocks[0].first // the list is no longer complete before it
	}
	l.blocks = append(l.blocks, seqnoBlock{
		first: s, count: 1, deltas: make([]byte, 0, seqnosPerBlock+seqnosPerBlock/4),
	})
}

// atOrAfter returns the first signature transaction at or after s; false when the list does not
// know it.
func (l *seqnoList) atOrAfter(s ledger.Seqno) (ledger.Seqno, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if s < l.from || s > l.last {
		return 0, false
	}
	// It is in the last block that begins at or before s, or begins the next block.
	i := sort.Search(len(l.blocks), func(i int) bool { return l.blocks[i].first > s }) - 1
	if i < 0 {
		return l.blocks[0].first, true
	}
	at := l.blocks[i].first
	for rest := l.blocks[i].deltas; at < s; {
		d, n := binary.Uvarint(rest)
		if n <= 0 {
			return l.blocks[i+1].first, true
		}
		at, rest = at+d, rest[n:]
	}
	return at, true
}

// firstAndLast returns the first and the last signature transaction of the list, zero when it is
// empty.
func (l *seqnoList) firstAndLast() (first, last ledger.Seqno) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.blocks) > 0 {
		first = l.blocks[0].first
	}
	return first, l.last
}
