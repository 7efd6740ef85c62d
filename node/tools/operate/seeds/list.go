// list.go fetches what one node says about the nodes of its service.

package seeds

import (
	"context"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/silence"
	"concordat/node/client"
)

// nodeList has the addresses that the node at url names. It is empty if that node is silent.
type nodeList struct {
	url string
	// retired leaves out the addresses at which a trusted node or a vacant seat is now.
	trusted, retired, vacant []string
	// hasPrimary: the node names a primary, so its list is recent.
	hasPrimary      bool
	isOfRetiredNode bool
}

// fetchNodes leaves pending nodes out, because anybody can ask to join with any address.
func fetchNodes(ctx context.Context, service *client.Client, url string,
	timeout time.Duration) *nodeList {
	ctx, timer := silence.WithTimeout(ctx, timeout)
	defer timer.Stop()
	var response struct {
		Nodes []struct {
			Status     tables.NodeStatus
			Primary    bool
			Interfaces map[string]jsondoc.Opaque `json:"rpc_interfaces"`
		}
	}
	node, list := service.At(url), &nodeList{url: url}
	if node.GetJSON(ctx, "/node/network/nodes", &response) != nil {
		return list
	}
	var trusted, retired []string
	for _, n := range response.Nodes {
		at, _ := NodeURL(n.Interfaces)
		list.hasPrimary = list.hasPrimary || n.Primary
		switch n.Status {
		case tables.NodeTrusted:
			trusted = append(trusted, at)
		case tables.NodeRetired:
			retired = append(retired, at)
		}
	}
	slices.Sort(trusted)
	if list.trusted = wellFormed(slices.Compact(trusted), MaxNodes); len(list.trusted) == 0 {
		return &nodeList{url: url}
	}
	if retired = without(retired, trusted); len(retired) > 0 {
		// The address may be another name of the node.
		list.isOfRetiredNode = slices.Contains(retired, url) ||
			!slices.Contains(trusted, url) && IsRemoved(ctx, node)
		list.vacant = fetchVacantURLs(ctx, node)
		list.retired = without(retired, list.vacant)
	}
	list.hasPrimary = list.hasPrimary && !list.isOfRetiredNode
	return list
}

// fetchVacantURLs returns the addresses of the nodes that a recovery has retired, and expects back.
func fetchVacantURLs(ctx context.Context, node *client.Client) (urls []string) {
	var response struct {
		Seats []struct {
			Addresses []string `json:"rpc_addresses"`
		}
	}
	_ = node.GetJSON(ctx, "/node/network/vacant_seats", &response) // CCF has no seats
	for _, seat := range response.Seats {
		for _, address := range seat.Addresses {
			urls = append(urls, "https://"+address)
		}
	}
	return urls
}
