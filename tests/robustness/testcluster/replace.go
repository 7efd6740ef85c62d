package testcluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"concordat/node/tools/develop/sandbox"
)

// replaceTimeout bounds the time for joining, the proposal and the catch-up of a new node.
const replaceTimeout = 2 * time.Minute

// Replace replaces a dead node by a new one, with one proposal that trusts the new node and removes
// the old one. It tries again while nodes elect a primary.
func (c *Cluster) Replace(ctx context.Context, old *sandbox.Node) (*sandbox.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, replaceTimeout)
	defer cancel()
	n, err := c.AddPending(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.trustNode(ctx, n, old.ID); err != nil {
		return nil, fmt.Errorf("replacing node %d by node %d: %w", old.Index, n.Index, err)
	}
	return n, c.WaitPartOfNetwork(ctx, n)
}

// Join adds a new node, and returns once members trust it.
func (c *Cluster) Join(ctx context.Context) (*sandbox.Node, error) {
	n, err := c.AddPending(ctx)
	if err != nil {
		return nil, err
	}
	return n, c.trustNode(ctx, n, "")
}

// Pass makes the members accept a proposal.
func (c *Cluster) Pass(ctx context.Context, actions ...sandbox.Action) error {
	leader, err := c.WaitHealthy(ctx)
	if err != nil {
		return err
	}
	return c.PassAt(ctx, leader, actions...)
}

// PassAt does the same at any node.
func (c *Cluster) PassAt(ctx context.Context, n *sandbox.Node, actions ...sandbox.Action) error {
	return c.box.PassProposal(ctx, n, actions...)
}

// WaitPartOfNetwork waits until a node that joined is part of the network.
func (c *Cluster) WaitPartOfNetwork(ctx context.Context, n *sandbox.Node) error {
	if err := c.box.AwaitPartOfNetwork(ctx, n); err != nil {
		return err
	}
	c.addLiveNode(n)
	return nil
}

// AddPending adds a new node, and returns once the service knows it.
func (c *Cluster) AddPending(ctx context.Context) (*sandbox.Node, error) {
	leader, err := c.WaitHealthy(ctx)
	if err != nil {
		return nil, err
	}
	return c.box.Add(ctx, leader)
}

// trustNode repeats the proposal until it has taken effect. An election meanwhile may undo it, or
// leave its outcome unknown.
func (c *Cluster) trustNode(ctx context.Context, n *sandbox.Node, remove string) error {
	var last error
	for {
		done, err := c.isReplacementDone(ctx, n, remove)
		if done {
			return nil
		}
		if err == nil {
			var leader *sandbox.Node
			if leader, err = c.Leader(ctx); err == nil {
				err = c.box.PassProposal(ctx, leader, sandbox.ReplacementActions(n.ID, remove,
					time.Now())...)
			}
		}
		if err != nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return errors.Join(errors.New("the proposal did not take effect"), last)
		case <-n.Exited():
			return fmt.Errorf("the new node ended: %w", n.Err())
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// isReplacementDone asks the primary whether the new node is trusted and the old one is not. The
// new node may be the primary by now, although it is not yet among the cluster's nodes.
func (c *Cluster) isReplacementDone(ctx context.Context, n *sandbox.Node,
	remove string) (bool, error) {
	leader, err := c.leaderAmong(ctx, append(c.unpausedNodes(), n))
	if err != nil {
		return false, err
	}
	k, err := c.box.ClientAt(leader)
	if err != nil {
		return false, err
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	group, err := sandbox.FetchNodes(ctx, k)
	if err != nil {
		return false, err
	}
	in, out := false, true
	for _, m := range group {
		in = in || m.ID == n.ID && m.Status == "Trusted"
		out = out && (m.ID != remove || m.Status != "Trusted")
	}
	return in && out, nil
}
