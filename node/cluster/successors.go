package cluster

import (
	"context"
	"errors"
	"time"

	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

// frozen is how much longer a silent node keeps its place while its connection stands. The process
// may stand still, and go on in a moment.
const frozen = 4

// look returns what this node, as the primary, sees of the others.
func (c *Cluster) look() membership.Sight {
	silent := map[string]time.Duration{c.id(): 0}
	voting := map[string]bool{}
	s := c.Standing()
	for _, id := range s.Voters {
		voting[id] = true
	}
	for _, p := range s.Peers {
		if !voting[p.NodeID] || p.NodeID == c.id() {
			continue
		}
		silent[p.NodeID] = p.Silent
		if c.manager.Connected(p.NodeID) && p.Silent >= c.cfg.Election {
			silent[p.NodeID] = max(p.Silent/frozen, c.cfg.Election)
		}
	}
	return membership.Sight{
		Silent: silent, Ready: c.CaughtUp, Election: c.cfg.Election,
		Joining: c.cfg.Joining, Joined: c.cfg.Verifiers,
	}
}

// meetNew bounds the wait for a node that is to take a place.
const meetNew = 5 * time.Second

// meet asks a node at its published address for anything. The channel proves the node's key. A
// refusal is an answer, too.
func (c *Cluster) meet(ctx context.Context, id, address string) error {
	ctx, cancel := context.WithTimeout(ctx, meetNew)
	defer cancel()
	_, err := c.whole(ctx, peer.Address{NodeID: id, Address: address}, peer.KindRoom, nil, maxRoom,
		errTooLong)
	if refused := (*peer.RemoteError)(nil); errors.As(err, &refused) {
		return nil
	}
	return err
}
