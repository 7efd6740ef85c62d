// health.go carries what consensus needs to know of the health of other nodes, and of the links.

package cluster

import (
	"time"

	"concordat/consensus/wellness"
)

// IsStalled reports whether a part of this node does not keep up, so that it cannot do its work.
func (c *Channels) IsStalled() bool {
	r := c.cfg.Ledger()
	return r != nil && r.Health().Own.Stall.Disables()
}

// LacksQuorum reports whether this node knows a primary under which nothing can commit. Readiness,
// boots and followers take that for no primary.
func (c *Channels) LacksQuorum() bool {
	r := c.cfg.Ledger()
	return r != nil && r.Health().LacksQuorum
}

// HasWorkingPrimary reports whether the service lives, as far as this node knows.
func (c *Cluster) HasWorkingPrimary() bool { return !c.IsIsolated() && !c.LacksQuorum() }

// IsStuck reports whether this node is among the causes of that.
func (c *Channels) IsStuck() bool {
	return c.LacksQuorum() && c.cfg.Ledger().Health().Own.Stall.IsLocal()
}

func (c *Channels) noticeFor(to uint64) []byte {
	if r := c.cfg.Ledger(); r != nil {
		return r.NoticeFor(to).Marshal()
	}
	return nil
}

func (c *Channels) observeNotice(from uint64, payload []byte) {
	if n, ok := wellness.ParseNotice(payload); ok && c.cfg.Ledger() != nil {
		c.cfg.Ledger().ObserveNotice(from, n)
	}
}

func (c *Channels) observeLink(to uint64, age time.Duration) {
	if r := c.cfg.Ledger(); r != nil {
		r.ObserveLink(to, age)
	}
}
