package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/base/silence"
	"concordat/node/cluster/peer"
)

// stopNoticeTimeout is how long the other nodes may be silent. Those that get no notice find out by
// the silence of this one.
const stopNoticeTimeout = 2 * time.Second

// Close ends all channels, and waits for the calls on them. The replica must have stopped. A node
// that frees its seat first tells all others, because any of them may be the next primary.
// A node that fails says nothing, so that the rule's backoff holds for one that fails again.
func (c *Channels) Close() error {
	if c.cfg.FreesSeat && c.stopping.Load() {
		ctx, timer := silence.WithTimeout(context.Background(), stopNoticeTimeout)
		defer timer.Stop()
		var calls sync.WaitGroup
		for _, a := range c.peerAddresses() {
			calls.Go(func() {
				_, _ = c.manager.CallOnce(ctx, a, peer.KindStopped, nil) // only a notice
			})
		}
		calls.Wait()
	}
	return c.manager.Close()
}

// handleStopped notes that the caller has stopped. The channel proves who that is, and a node never
// resumes.
func (c *Channels) handleStopped(_ context.Context, from *channel.Remote, _ peer.Level,
	_ []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = append(slices.DeleteFunc(c.stopped, func(id string) bool {
		return id == from.NodeID ||
			!slices.ContainsFunc(c.list, func(a peer.Address) bool { return a.NodeID == id })
	}), from.NodeID)
	return nil, nil
}

// stoppedNodes returns the nodes that said that they have stopped.
func (c *Channels) stoppedNodes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.stopped)
}
