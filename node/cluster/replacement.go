package cluster

import (
	"math"
	"time"

	"concordat/ledger"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

// connectedSilenceFactor is how much longer a silent node keeps its seat while it is still
// connected. The process may be stalled, and resume in a moment.
const connectedSilenceFactor = 4

// observeNodes returns what this node, as the primary, sees of the others.
func (c *Cluster) observeNodes() membership.Observation {
	silent := map[string]time.Duration{c.selfID(): 0}
	acked := map[string]ledger.Seqno{c.selfID(): math.MaxUint64}
	voting := map[string]bool{}
	s := c.Standing()
	for _, id := range s.Voters {
		voting[id] = true
	}
	for _, p := range s.Peers {
		if !voting[p.NodeID] || p.NodeID == c.selfID() {
			continue
		}
		silent[p.NodeID], acked[p.NodeID] = p.Silent, p.Seqno
		if c.manager.Connected(p.NodeID) && p.Silent >= c.cfg.ElectionTimeout {
			silent[p.NodeID] = max(p.Silent/connectedSilenceFactor, c.cfg.ElectionTimeout)
		}
	}
	return membership.Observation{
		Silent: silent, Acked: acked, ElectionTimeout: c.cfg.ElectionTimeout,
		Ready:        func(id string) bool { return c.CanVote(peer.RaftID(id)) },
		JoinVerifier: c.cfg.JoinVerifiers, PeerVerifier: c.cfg.Verifiers, Stopped: c.stoppedNodes(),
		AgreedNow: c.agreedNow,
	}
}
