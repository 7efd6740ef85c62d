package kv

import (
	"math"

	"concordat/ledger"
)

// BeginAt starts a transaction on the state after a transaction that others may have followed
// already, but that no commit has passed yet. Until then the base cannot be newer, and from now on
// the transaction holds the base back. It serves snapshots of the whole state: a write in it would
// almost always conflict. The caller holds the consensus lock.
func (s *Store) BeginAt(id ledger.TxID) *Tx {
	h := s.head.Load()
	invariant(id.Seqno >= s.committed.Load() && id.Seqno <= h.id.Seqno,
		"a state in the past is pinned before the commit passes it")
	c := &txState{s: s, shard: &s.pins.past}
	s.pins.past.addPast(c, headState{id: id, epoch: h.epoch})
	return &Tx{c: c, id: id}
}

// addPast registers a transaction whose snapshot may be older than those in the list.
func (p *pinShard) addPast(c *txState, at headState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.id, c.epoch, c.grafts = at.id, at.epoch, c.s.grafts.Load()
	c.older = p.newest
	if p.newest != nil {
		p.newest.newer = c
	} else {
		p.oldest = c
	}
	p.newest = c
	p.active++
}

// scanOldestPin returns the lowest seqno and epoch of an unordered shard, by searching its whole
// list.
func (p *pinShard) scanOldestPin() (pin ledger.Seqno, epoch uint64, active int) {
	pin, epoch = math.MaxUint64, math.MaxUint64
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := p.oldest; c != nil; c = c.newer {
		pin, epoch = min(pin, c.id.Seqno), min(epoch, c.epoch)
	}
	return pin, epoch, p.active
}
