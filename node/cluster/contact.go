package cluster

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/ledger/base/retry"
)

// contact tells whether this node still takes part in its service. A node that stood still or was
// cut off may have been removed meanwhile. It cannot read that on the ledger, because the others no
// longer send to it, but they refuse its connections.
type contact struct {
	limit time.Duration // without a primary
	// alone: there was no primary for the limit, so what this node would serve is old.
	alone atomic.Bool

	// The rest is owned by the goroutine that calls look.
	last  time.Time // the last look
	met   time.Time // the last look with a primary
	since time.Time // the last look alone or without a primary
	apart bool      // it stood still or had no primary for the limit, and has not come back yet
	left  bool      // it saw its own retirement while it took part
}

// sight is what a node sees of its service at one moment.
type sight struct {
	at      time.Time
	primary bool // it knows a primary
	retired bool // members removed it, by its own tables, and its operator will stop it
	refused bool // others say that it was removed
}

// look reports whether the node was removed while it was apart. A node that was removed before the
// eyes of its operator goes on: others may still copy the ledger from it.
func (c *contact) look(s sight) (removed bool) {
	if c.last.IsZero() {
		c.last, c.met = s.at, s.at
	}
	stood := s.at.Sub(c.last) >= c.limit
	c.last = s.at
	if s.primary && !stood {
		c.met = s.at
	}
	alone := s.at.Sub(c.met) >= c.limit
	c.alone.Store(alone)
	if alone || !s.primary {
		c.apart, c.since = c.apart || alone, s.at
	} else if c.apart && !s.retired && s.at.Sub(c.since) >= c.limit {
		c.apart = false
	}
	c.left = s.retired && (c.left || !c.apart) // an election may undo a removal
	return s.refused && c.apart && !c.left
}

// refusals remembers why other nodes refuse the connections of this one.
type refusals struct {
	mu  sync.Mutex
	why map[string]channel.Reason // by node id
	// heirs are the nodes of the service that answer at the addresses of the others now.
	heirs map[string]channel.Reason
}

// refusalIn returns the refusal of the other node, nil if the error is none.
func refusalIn(err error) *channel.Fault {
	if fault, ok := errors.AsType[*channel.Fault](err); ok && fault.Reason == channel.ReasonByPeer {
		return fault
	}
	return nil
}

// dialed notes the result of an attempt to connect. An attempt that did not reach the other node
// says nothing.
func (r *refusals) dialed(id string, err error) {
	fault := refusalIn(err)
	if err != nil && fault == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.why == nil {
		r.why = map[string]channel.Reason{}
	}
	if delete(r.why, id); fault != nil {
		r.why[id] = fault.Said
	}
}

// knocked notes the answers at all addresses of the others, in place of those before. Any node may
// answer there, so only one with a certificate of the service counts.
func (r *refusals) knocked(answers []error, service *x509.Certificate) {
	heirs := map[string]channel.Reason{}
	for _, err := range answers {
		if fault := refusalIn(err); fault != nil && fault.By.EndorsedBy(service) {
			heirs[fault.By.NodeID] = fault.Said
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.heirs = heirs
}

// removed reports whether others say that this node was removed. One is enough that says so: it has
// read that in the ledger. If the row is gone too, more than half of the group have to say that
// they do not know this node. A single one may only lag.
func (r *refusals) removed(others []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	said := map[string]channel.Reason{}
	maps.Copy(said, r.heirs)
	for _, id := range others {
		said[id] = r.why[id]
	}
	strangers := 0
	for _, why := range said {
		switch why {
		case channel.ReasonRetired:
			return true
		case channel.ReasonUnknown:
			strangers++
		}
	}
	return strangers > 0 && strangers >= min(len(others), (len(others)+1)/2+1)
}

// looks is how often a node looks at its service in the time for which it may be alone.
const looks = 8

// Alone reports whether this node had no primary for two election timeouts. It is then not ready.
func (c *Cluster) Alone() bool { return c.contact.alone.Load() }

// keepContact ends the node if it was removed while it stood still or was cut off.
func (c *Cluster) keepContact(ctx context.Context) {
	tick := time.NewTicker(max(c.contact.limit/looks, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if c.contact.look(c.sight()) {
			c.cfg.Fatal(fmt.Errorf("node %s was removed from the service while it stood still or was cut off: start it again with command.type Join, and it asks to join as a new node", c.id()))
			return
		}
	}
}

// knock asks at the addresses of the other nodes while this one is alone. All of them may have been
// replaced, and then no node that it knows can tell it of its removal.
func (c *Cluster) knock(ctx context.Context) {
	retry.Every(ctx, c.contact.limit, func(ctx context.Context) {
		var answers []error
		for _, a := range c.addresses() {
			if c.Alone() {
				answers = append(answers, c.manager.Knock(ctx, a.Address))
			}
		}
		c.refusals.knocked(answers, c.cfg.Service())
	})
}

func (c *Cluster) sight() sight {
	members := c.Members()
	var others []string
	for _, p := range members.Peers(c.id()) {
		others = append(others, p.ID)
	}
	self, known := members.ByID(c.id())
	retired := known && self.Row.Status == tables.NodeRetired
	return sight{
		at: c.cfg.Now(), primary: c.hasPrimary(retired),
		retired: retired && !c.replaced(),
		refused: c.refusals.removed(others),
	}
}

// hasPrimary reports whether a primary sends to this node. Once the group is without a retired
// node, none does, but consensus there still names the last one.
func (c *Cluster) hasPrimary(retired bool) bool {
	r := c.cfg.Ledger()
	return r.Leader() != 0 && (!retired || r.Group().Has(c.RaftID()))
}

// replaced reports whether another node took this one's place by the rule of the members. No
// operator knows of it, so the node need not wait for one.
func (c *Cluster) replaced() bool {
	tx := c.state.Begin()
	defer tx.Release()
	last, ok, err := tables.Replaced.Get(tx)
	return err == nil && ok && last.Replaces == c.id()
}
