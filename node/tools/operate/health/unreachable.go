package health

import (
	"context"
	"fmt"
	"slices"

	"concordat/governance/tables"
	"concordat/node/nodeapi"
)

// fetchUnreachable asks a node for the joiners that get no vote because a dial fails. A node that
// does not say has none.
func fetchUnreachable(ctx context.Context,
	get func(context.Context, string, any) error) []nodeapi.Progress {
	var lag nodeapi.Lag
	if get(ctx, nodeapi.LagPath, &lag) != nil {
		return nil
	}
	return findUnreachable(lag.Nodes)
}

func findUnreachable(nodes []nodeapi.Progress) []nodeapi.Progress {
	return slices.DeleteFunc(slices.Clone(nodes), func(p nodeapi.Progress) bool {
		return !p.Unreachable || !p.IsAlive()
	})
}

// describeUnreachable names the first of these joiners, and the remedy.
func describeUnreachable(nodes []nodeapi.Progress) string {
	return fmt.Sprintf("node %s stays Pending, because %s: open that port, or correct the address",
		shortIDs([]string{nodes[0].ID}), quote(nodes[0].WaitsBecause))
}

// describeOpening says what a founding waits for.
func describeOpening(f *Facts) string {
	switch {
	case f.Network.Primary == "":
		return "its nodes have no primary"
	case len(f.Unreachable) > 0:
		return describeUnreachable(f.Unreachable)
	}
	return "it waits for its members to become active and vote"
}

// noteUnreachable reports no problem, because anybody who runs the code can ask to join.
func (s *Summary) noteUnreachable(f *Facts) {
	switch {
	case len(f.Unreachable) == 0, s.ServiceStatus == tables.ServiceOpening: // see describeOpening
	case s.Nodes == "":
		s.Nodes = "(unverified) " + describeUnreachable(f.Unreachable)
	default:
		s.Nodes += "; " + describeUnreachable(f.Unreachable)
	}
}
