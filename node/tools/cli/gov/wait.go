package gov

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/roster"
)

// waitDecided waits until a proposal is no longer open, and returns its state.
func waitDecided(ctx context.Context, w *cmdutil.WaitFlags, service *client.Client,
	id string) (state string, err error) {
	err = w.Poll(ctx, func(ctx context.Context) error {
		p, err := service.Proposal(ctx, id)
		if err != nil {
			return err
		}
		if state = p.State; state == string(tables.Open) {
			return cmdutil.NotReady(fmt.Errorf("the proposal is still open, with %s",
				escape.Plural(p.Ballots, "ballot", "ballots")))
		}
		return nil
	})
	return state, err
}

// showWhenDecided shows a proposal once it is decided, and fails unless it was accepted.
func (a app) showWhenDecided(ctx context.Context, service *client.Client, id string,
	f showFlags) error {
	state, err := waitDecided(ctx, &f.wait, service, id)
	if err != nil {
		return err
	}
	if err := a.showProposal(ctx, service, id, f); err != nil || state == string(tables.Accepted) {
		return err
	}
	return fmt.Errorf("the proposal was not accepted: it is %s", state)
}

// nodeCounts are the numbers of nodes that `gov nodes` demands.
type nodeCounts struct {
	cmdutil.WaitFlags
	pending, trusted uint
}

func (n *nodeCounts) addFlags(c *cobra.Command) {
	c.Flags().UintVar(&n.pending, "pending", 0, "exit code 3 unless at least so many nodes are pending")
	c.Flags().UintVar(&n.trusted, "trusted", 0, "exit code 3 unless at least so many nodes are trusted")
	n.AddFlags(c, "the service answers, with as many nodes as --pending and --trusted say")
}

// ownedNode is a node with the name of its organisation.
type ownedNode struct {
	client.NodeInfo
	Owner string `json:"owner,omitempty"`
}

func (n *nodeCounts) fetchOwnedNodes(service *client.Client,
	ctx context.Context) (list []ownedNode, err error) {
	nodes, err := n.fetchNodes(service, ctx)
	if err != nil {
		return nil, err
	}
	names := roster.FetchOwners(ctx, service)
	for _, node := range nodes {
		list = append(list, ownedNode{node, names[node.Operator]})
	}
	return list, nil
}

// fetchNodes returns the nodes of a service if they are enough.
func (n *nodeCounts) fetchNodes(service *client.Client,
	ctx context.Context) (list []client.NodeInfo, err error) {
	err = n.Poll(ctx, func(ctx context.Context) (err error) {
		if list, err = service.Machines(ctx); err != nil {
			return err
		}
		count := map[tables.NodeStatus]uint{}
		for _, node := range list {
			count[tables.NodeStatus(node.Status)]++
		}
		pending, trusted := count[tables.NodePending], count[tables.NodeTrusted]
		if pending < n.pending || trusted < n.trusted {
			return cmdutil.NotReady(fmt.Errorf("the service has only %d pending and %s", pending,
				escape.Plural(trusted, "trusted node", "trusted nodes")))
		}
		return nil
	})
	return list, err
}
