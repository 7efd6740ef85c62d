package consortium

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/silence"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/roster"
)

// network is what the builders read about the nodes of a service.
type network struct {
	nodeapi.Network
	nodes []client.NodeInfo
}

func fetchNetwork(ctx context.Context, c *client.Client) (n network, err error) {
	if err := c.GetJSON(ctx, nodeapi.NetworkPath, &n); err != nil {
		return n, err
	}
	n.nodes, err = c.Machines(ctx)
	return n, err
}

// urls returns the addresses of the trusted nodes that match, in order.
func (n network) urls(matches func(id string) bool) (list []string) {
	for _, node := range n.nodes {
		if node.Status != string(tables.NodeTrusted) || !matches(node.ID) {
			continue
		}
		for _, i := range node.Interfaces {
			list = append(list, "https://"+i.Address)
		}
	}
	slices.Sort(list)
	return list
}

// JoinLine returns the command with which a newcomer joins. It leaves out the nodes of the
// organisation whose keys the newcomer replaces.
func JoinLine(ctx context.Context, c *client.Client, replaces string,
	noNode bool) (string, error) {
	n, err := fetchNetwork(ctx, c)
	if err != nil {
		return "", err
	}
	members, err := c.Members(ctx)
	if err != nil {
		return "", err
	}
	list := roster.FromLists(members, n.nodes)
	leaver := cmp.Or(list.ByName(replaces), list.ByMember(replaces))
	urls := n.urls(func(id string) bool { return leaver == nil || list.ByNode(id) != leaver })
	trusted := keys.SplitCertsPEM([]byte(cmp.Or(n.Authority, n.Cert)))
	line := founding.JoinLine(urls, trusted[len(trusted)-1]) // of two authorities, the last stays
	if noNode {
		line, _, _ = strings.Cut(line, " --address")
	}
	return line, nil
}

// primaryTimeout bounds the silence of a primary that this machine may be unable to reach.
const primaryTimeout = 3 * time.Second

// PreviewAtPrimary tries a proposal at the primary, which alone knows who answers. If that is not
// reached, any node tries it: the primary checks the quorum again at the deciding vote.
func PreviewAtPrimary(ctx context.Context, c *client.Client, m *client.Member,
	text []byte) (*client.Preview, error) {
	n, err := fetchNetwork(ctx, c)
	if err != nil {
		return c.PreviewText(ctx, m, text)
	}
	probe, timer := silence.WithTimeout(ctx, primaryTimeout)
	defer timer.Stop()
	for _, url := range n.urls(func(id string) bool { return id == n.Primary }) {
		primary := c.At(url)
		if _, err := primary.ServiceInfo(probe); err == nil {
			return primary.PreviewText(ctx, m, text)
		}
	}
	return c.PreviewText(ctx, m, text)
}
