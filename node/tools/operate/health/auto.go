package health

import (
	"context"
	"slices"

	"concordat/node/client"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/nodeapi"
)

// UsesAuto reports whether the nodes of a service should have command.type Auto: followers may
// approve its recoveries, or a node has that command now.
func UsesAuto(ctx context.Context, c *client.Client) (bool, error) {
	var network nodeapi.Network
	err := c.GetJSON(ctx, nodeapi.NetworkPath, &network)
	if err != nil || network.Approval != nil {
		return err == nil, err
	}
	r, err := fetchReadiness(ctx, c, readinessPath)
	if err != nil { // without a report only this node counts, and CCF's have no such command
		return c.GetJSON(ctx, boot.Path, new(boot.Answer)) == nil, nil
	}
	isAuto := func(n readiness.Node) bool { return n.Command == "Auto" }
	return slices.ContainsFunc(r.Nodes, isAuto), nil
}
