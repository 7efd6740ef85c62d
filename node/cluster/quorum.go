package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/base/silence"
	"concordat/node/cluster/peer"
)

// quorumCheckTimeout is how long the other voters may be silent. It delays a stop only if too few
// answer.
const quorumCheckTimeout = 2 * time.Second

// CheckQuorum returns an error if the voters that stay when this node stops are no quorum. From now
// on this node answers that it stops, so of two nodes that stop at once one sees the other.
func (c *Cluster) CheckQuorum(ctx context.Context) error {
	c.stopping.Store(true)
	s := c.Standing()
	for _, voters := range [][]string{s.Voters, s.Outgoing} {
		if !slices.Contains(voters, c.selfID()) {
			continue
		}
		quorum := len(voters)/2 + 1
		if staying := c.countStaying(ctx, voters, quorum); staying < quorum {
			return fmt.Errorf("%d of %d voters would be left, and the quorum is %d", staying,
				len(voters), quorum)
		}
	}
	return nil
}

// DeferStop takes back what CheckQuorum tells other nodes, so that of two nodes that wait for each
// other one can go. It reports whether waiting may help: a group of one or two can spare no voter.
func (c *Cluster) DeferStop() bool {
	s := c.Standing()
	if max(len(s.Voters), len(s.Outgoing)) < minVotersToSpareOne {
		return false
	}
	c.stopping.Store(false)
	return true
}

const minVotersToSpareOne = 3

// countStaying counts the other voters that answer, keep up and do not stop, up to enough.
func (c *Cluster) countStaying(ctx context.Context, voters []string, enough int) (staying int) {
	ctx, timer := silence.WithTimeout(ctx, quorumCheckTimeout)
	defer timer.Stop()
	known := c.cfg.Ledger().Health().Peers
	stays := make(chan bool, len(voters))
	for _, id := range voters {
		go func() { // ends with ctx
			if id == c.selfID() {
				stays <- false
				return
			}
			unfit, err := c.pingNode(ctx, id, c.manager.CallOnce)
			stays <- err == nil && !unfit && !known[peer.RaftID(id)].Stall.Disables()
		}()
	}
	for i := 0; i < len(voters) && staying < enough; i++ {
		if <-stays {
			staying++
		}
	}
	return staying
}

// Ping implements frontend.Forwarder. The call may wait behind forwarded requests, or for a new
// connection. So a response to a ping of Raft's connection counts too.
func (c *Channels) Ping(ctx context.Context, nodeID string) error {
	began := time.Now()
	_, err := c.pingNode(ctx, nodeID, c.manager.CallUnary)
	if err != nil && c.manager.AnsweredSince(nodeID, began) {
		return nil
	}
	return err
}

// unaryCall is a method of peer.Manager that returns a whole response.
type unaryCall func(context.Context, peer.Address, peer.Kind, []byte) ([]byte, error)

// pingNode reports whether a node stops, is stalled, or takes no part in consensus yet.
func (c *Channels) pingNode(ctx context.Context, nodeID string,
	call unaryCall) (unfit bool, err error) {
	a, ok := c.findAddress(nodeID)
	if !ok {
		return false, channel.ErrUnknown
	}
	response, err := call(ctx, a, peer.KindPing, nil)
	if _, refused := errors.AsType[*peer.RemoteError](err); refused {
		return true, nil // a joining node may not know this one yet
	}
	return len(response) > 0, err
}

func (c *Channels) handlePing(context.Context, *channel.Remote, peer.Level,
	[]byte) ([]byte, error) {
	// A node is a voter from the entry that trusts it, and only then begins to catch up.
	if c.stopping.Load() || c.cfg.Ledger() == nil || c.IsStalled() {
		return []byte{1}, nil
	}
	return nil, nil
}
