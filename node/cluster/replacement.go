package cluster

import (
	"context"
	"errors"
	"time"

	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

// connectedSilenceFactor is how much longer a silent node keeps its seat while it is still
// connected. The process may be stalled, and resume in a moment.
const connectedSilenceFactor = 4

// observeNodes returns what this node, as the primary, sees of the others.
func (c *Cluster) observeNodes() membership.Observation {
	silent := map[string]time.Duration{c.selfID(): 0}
	voting := map[string]bool{}
	s := c.Standing()
	for _, id := range s.Voters {
		voting[id] = true
	}
	for _, p := range s.Peers {
		if !voting[p.NodeID] || p.NodeID == c.selfID() {
			continue
		}
		silent[p.NodeID] = p.Silent
		if c.manager.Connected(p.NodeID) && p.Silent >= c.cfg.ElectionTimeout {
			silent[p.NodeID] = max(p.Silent/connectedSilenceFactor, c.cfg.ElectionTimeout)
		}
	}
	return membership.Observation{
		Silent: silent, Ready: c.CaughtUp, ElectionTimeout: c.cfg.ElectionTimeout,
		JoinVerifier: c.cfg.JoinVerifiers, PeerVerifier: c.cfg.Verifiers, Stopped: c.stoppedNodes(),
	}
}

// candidateProbeTimeout bounds the wait for a node that is to take a seat.
const candidateProbeTimeout = 5 * time.Second

// probeCandidate sends a request to a node at its published address. The channel proves the node's
// key, so an error response counts as success, too.
func (c *Cluster) probeCandidate(ctx context.Context, id, address string) error {
	ctx, cancel := context.WithTimeout(ctx, candidateProbeTimeout)
	defer cancel()
	_, err := c.callBuffered(ctx, peer.Address{NodeID: id, Address: address}, peer.KindFreeSpace,
		nil,
		maxDiskReport,
		errTooLong)
	if refused := (*peer.RemoteError)(nil); errors.As(err, &refused) {
		return nil
	}
	return err
}
