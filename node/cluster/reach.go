// reach.go tests the channels between this node and a joiner, before the joiner gets a vote. Each
// node dials the nodes that it sends to, so both directions must work.

package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

const (
	// joinerProbeTimeout bounds the dials of both directions together. Between sites, each may take
	// four seconds.
	joinerProbeTimeout = 20 * time.Second
	// joinDialTimeout is how long a request to join waits for them. A later one gets the result.
	joinDialTimeout = 3 * time.Second
)

// probeJoiner opens a channel to a joiner at its published address, and has it open one to this
// node.
func (c *Cluster) probeJoiner(ctx context.Context, id, address string) error {
	ctx, cancel := context.WithTimeout(ctx, joinerProbeTimeout)
	defer cancel()
	own, ok := c.Members().ByID(c.selfID())
	if !ok {
		return errors.New("the primary has published no address yet")
	}
	failure, err := c.manager.CallOnce(ctx, peer.Address{NodeID: id, Address: address},
		peer.KindDialBack, []byte(own.Address))
	switch {
	case err != nil:
		return fmt.Errorf("the primary does not reach it: %w", err)
	case len(failure) > 0:
		return fmt.Errorf("it does not reach the primary: %s", failure)
	}
	return nil
}

// handleDialBack opens a channel to the caller, and responds with the error of that.
func (c *Cluster) handleDialBack(ctx context.Context, from *channel.Remote, _ peer.Level,
	address []byte) ([]byte, error) {
	err := c.manager.ProbeNode(ctx, peer.Address{NodeID: from.NodeID, Address: string(address)})
	if err != nil {
		return []byte(err.Error()), nil
	}
	return nil, nil
}

// admitPeerOrJoiner also admits a joiner that has no row yet, while it is dialled. It has passed
// all checks for a Pending row by then.
func (c *Cluster) admitPeerOrJoiner(r *channel.Remote) (peer.Level, error) {
	if c.reach.IsDialling(r.NodeID) {
		if _, hasRow := c.Members().ByID(r.NodeID); !hasRow {
			return peer.LevelPending, nil
		}
	}
	return c.admitPeer(r)
}

// Reach implements membership.JoinHandler.Reach.
func (c *Cluster) Reach(id, address string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), joinDialTimeout)
	defer cancel()
	return c.reach.Check(ctx, id, address).Reached
}

// DialError implements membership.JoinHandler.DialError.
func (c *Cluster) DialError(id string) string { return c.reach.Results()[id].Error }

// dialPending dials a node that waits for trust and has shown over a channel that it runs. Backups
// do that too, because any of them may be the primary when members vote.
func (c *Cluster) dialPending(ctx context.Context, id string) {
	if c.cfg.Ledger() == nil {
		return
	}
	if m, ok := c.Members().ByID(id); ok && m.Row.Status == tables.NodePending {
		c.reach.Check(ctx, id, m.Address)
	}
}

// CanVote reports whether a joiner has caught up and was reached, so that a quorum can count on it.
func (c *Cluster) CanVote(raftID uint64) bool {
	for id, dial := range c.reach.Results() {
		if peer.RaftID(id) == raftID && dial.Reached {
			return c.CaughtUpByRaftID(raftID)
		}
	}
	return false
}

// addDialErrors says which Pending nodes were not reached. One that cannot reach this node has
// reported no progress, and is added.
func (c *Cluster) addDialErrors(s *membership.ConsensusStatus, list *membership.List) {
	results := c.reach.Results()
	for _, id := range slices.Sorted(maps.Keys(results)) {
		dial := results[id]
		if m, ok := list.ByID(id); !ok || m.Row.Status != tables.NodePending || dial.Reached {
			continue
		}
		i := slices.IndexFunc(s.Peers, func(p membership.PeerProgress) bool {
			return p.NodeID == id
		})
		if i < 0 {
			i = len(s.Peers)
			s.Peers = append(s.Peers,
				membership.PeerProgress{NodeID: id, Silent: c.cfg.Now().Sub(dial.At)})
		}
		s.Peers[i].Unreachable, s.Peers[i].IneligibleReason = true, dial.Error
	}
}

// Close is Channels.Close, and waits for the dials of joiners, which that ends.
func (c *Cluster) Close() error {
	defer c.reach.Close()
	return c.Channels.Close()
}
