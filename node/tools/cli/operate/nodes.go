package operate

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/roster"
)

// Node is a node of a service, as the primary sees it.
type Node struct {
	ID      string            `json:"node_id"`
	Status  tables.NodeStatus `json:"status"`
	Primary bool              `json:"primary"`
	// Address is the first of those that clients use.
	Address string `json:"address"`
	// SilentMillis is the time since the primary last heard of the node, in milliseconds. It is nil
	// if it never did.
	SilentMillis *int64 `json:"last_received_ms"`
	// Behind is how many of the primary's transactions the node lacks.
	Behind *uint64 `json:"behind"`
	// Operator is the id of the operator who signed for the node, if one did.
	Operator string `json:"operator,omitempty"`
	// Owner is the name of that operator's organisation, if the ledger has one.
	Owner string `json:"owner,omitempty"`
	// Stopped is set if the node said that it has stopped.
	Stopped bool `json:"stopped,omitempty"`
}

// fetchNodes fetches a service's nodes, with their lag.
func fetchNodes(ctx context.Context, c *client.Client) ([]*Node, error) {
	var rows struct {
		Nodes []struct {
			Node
			Interfaces map[string]struct {
				Published string `json:"published_address"`
				Bind      string `json:"bind_address"`
			} `json:"rpc_interfaces"`
		}
	}
	if err := c.GetJSON(ctx, "/node/network/nodes", &rows); err != nil {
		return nil, err
	}
	var lag nodeapi.Lag
	if err := c.GetJSON(ctx, nodeapi.LagPath, &lag); err != nil {
		return nil, err
	}
	names := roster.FetchOwners(ctx, c)
	var list []*Node
	for _, row := range rows.Nodes {
		n := row.Node
		for _, name := range slices.Sorted(maps.Keys(row.Interfaces)) {
			at := row.Interfaces[name]
			if n.Address == "" {
				n.Address = orElse(at.Published, at.Bind)
			}
		}
		if l := lag.Of(n.ID); l.Status != "" {
			n.SilentMillis, n.Behind, n.Operator = l.SilentMillis, l.Behind, l.Operator
			n.Stopped, n.Owner = l.Stopped, names[l.Operator]
		}
		list = append(list, &n)
	}
	return list, nil
}

func orElse(text, otherwise string) string {
	if text == "" {
		return otherwise
	}
	return text
}

// silenceTimeout is how long a node may be silent before it counts as dead.
const silenceTimeout = nodeapi.SilenceTimeout

func (n *Node) silentFor() time.Duration {
	if n.SilentMillis == nil {
		return 0
	}
	return time.Duration(*n.SilentMillis) * time.Millisecond
}

// isDead reports whether members trust a node that has stopped, or was not heard of lately.
func (n *Node) isDead() bool {
	return n.Status == tables.NodeTrusted && (n.Stopped || n.silentFor() >= silenceTimeout)
}

// isWaiting reports whether a node asks to join and runs.
func (n *Node) isWaiting() bool {
	return n.Status == tables.NodePending && n.SilentMillis != nil && n.Behind != nil &&
		n.silentFor() < silenceTimeout && !n.Stopped
}

// mayReplace reports whether a node may take the seat of another one without being named. Anybody
// with the right code can ask to join, with any address. Only an operator's signature tells whose
// node it is.
func (n *Node) mayReplace(old *Node) bool {
	return old.Operator == "" || n.Operator == old.Operator
}

func (n *Node) host() string {
	host, _, err := net.SplitHostPort(n.Address)
	if err != nil {
		return n.Address
	}
	return strings.ToLower(host)
}

// String names a node in a sentence. Anybody who asks to join chooses an address, which must not
// steer a terminal.
func (n *Node) String() string {
	text := escape.Line(cmdutil.ShortID(n.ID) + " at " + n.Address)
	if n.Owner != "" {
		text += " (" + n.Owner + "'s)"
	}
	return text
}

// findByIDPrefix returns the only node of a list whose id begins as written. what describes the
// list.
func findByIDPrefix(list []*Node, what, input string) (*Node, error) {
	start := action.PlainID(strings.TrimRight(input, "….\n "))
	switch found := filterNodes(list, func(n *Node) bool {
		return strings.HasPrefix(n.ID, start)
	}); {
	case len(found) == 0:
		return nil, fmt.Errorf("no node that %s has an id that begins with %q: `concordat gov nodes` lists them", what, input)
	case len(found) > 1:
		var ids []string
		for _, n := range found {
			ids = append(ids, n.ID)
		}
		return nil, cmdutil.AmbiguousID("node", start, ids)
	default:
		return found[0], nil
	}
}

func filterNodes(list []*Node, keep func(*Node) bool) []*Node {
	return slices.DeleteFunc(slices.Clone(list), func(n *Node) bool { return !keep(n) })
}
