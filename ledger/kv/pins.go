package kv

import (
	"sync"

	"concordat/ledger"
)

// pinShards spreads the registration of transactions. A txState keeps its shard in the pool, which
// is per processor, so processors rarely share a shard.
const pinShards = 16

// pinRegistry is the registry of active transactions. The base holds only writes that all of them
// see.
type pinRegistry struct {
	shards [pinShards]pinShard
	past   pinShard // of BeginAt: in any order, and nearly always empty
}

// pinShard is a list of active transactions in order of Begin, which is also the
// order of their epochs.
type pinShard struct {
	mu     sync.Mutex
	oldest *txState
	newest *txState
	active int
	_      [64 - 32%64]byte // no false sharing
}

// add registers c at the store's head, which it reads under the shard's lock. A flusher that reads
// the shard later sees c. One that read it before moves nothing that c does not see.
func (p *pinShard) add(c *txState) {
	p.mu.Lock()
	h := c.s.head.Load()
	c.id, c.epoch, c.grafts = h.id, h.epoch, c.s.grafts.Load()
	c.older, c.newer = p.newest, nil
	if p.newest != nil {
		p.newest.newer = c
	} else {
		p.oldest = c
	}
	p.newest = c
	p.active++
	p.mu.Unlock()
}

func (p *pinShard) remove(c *txState) {
	p.mu.Lock()
	if c.older != nil {
		c.older.newer = c.newer
	} else {
		p.oldest = c.newer
	}
	if c.newer != nil {
		c.newer.older = c.older
	} else {
		p.newest = c.older
	}
	c.older, c.newer = nil, nil
	p.active--
	p.mu.Unlock()
}

// oldestPin returns how far the base may go for the active transactions: the highest seqno and
// epoch that a write set may have. Without active transactions both are the highest possible.
//
// The oldest transaction of a list stands for the whole list. A later one has a lower snapshot only
// after a rollback, and everything applied since then has an epoch that the oldest does not see.
func (p *pinRegistry) oldestPin() (pin ledger.Seqno, epoch uint64, active int) {
	pin, epoch, active = p.past.scanOldestPin()
	for i := range p.shards {
		s := &p.shards[i]
		s.mu.Lock()
		if s.oldest != nil {
			pin, epoch = min(pin, s.oldest.id.Seqno), min(epoch, s.oldest.epoch)
		}
		active += s.active
		s.mu.Unlock()
	}
	return pin, epoch, active
}
