// Package seeds finds the nodes of a service as they are today. The addresses that a person gave
// are only seeds, and the ledger supplies the rest. No address is trusted: a client of one
// verifies the service's certificate there.
package seeds

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/silence"
	"concordat/node/client"
	"concordat/node/config"
)

const (
	// MaxNodes bounds the addresses that are learnt from one ledger.
	MaxNodes = 16
	// maxFormer bounds the addresses that are kept after the ledger has dropped them. A recovery
	// drops all nodes but one, and they come back.
	maxFormer = 8
	// probeTimeout is how long the request to one address may make no progress. refreshTimeout
	// bounds those to all; the addresses that are known stay if it passes.
	probeTimeout, refreshTimeout = 2 * time.Second, 10 * time.Second
	// quickProbeTimeout is the same for an address that was silent the last time.
	quickProbeTimeout = 300 * time.Millisecond
)

var urlPattern = regexp.MustCompile(`^https://[A-Za-z0-9._:\[\]-]{1,255}:[1-9][0-9]{0,4}$`)

// NodeURL returns the address at which members reach a node, "" if it has none. That is an
// interface with the service's certificate and all endpoints, and if possible with the ledger.
func NodeURL(interfaces map[string]jsondoc.Opaque) (url string, servesLedger bool) {
	for _, name := range slices.Sorted(maps.Keys(interfaces)) {
		var i struct {
			tables.Interface
			Accepted    []string `json:"accepted_endpoints"`
			Features    []string `json:"enabled_operator_features"`
			Endorsement struct{ Authority string }
		}
		err := json.Unmarshal(interfaces[name], &i)
		at, authority := "https://"+i.PublishedAddress, i.Endorsement.Authority
		switch {
		case err != nil, i.Accepted != nil, authority != "" && authority != "Service":
		case !urlPattern.MatchString(at), config.IsWildcardAddress(i.PublishedAddress):
		case slices.Contains(i.Features, "LedgerChunkRead"):
			return at, true
		case url == "":
			url = at
		}
	}
	return url, false
}

// Book is what has been learnt since some seeds.
type Book struct {
	Seeds []string `json:"seeds"`
	// Nodes are the addresses of the trusted nodes.
	Nodes []string `json:"nodes"`
	// Former are addresses at which no node is expected any more, the newest first.
	Former []string `json:"former,omitempty"`
	// Answered is the address that answered last, unless that is the preferred one.
	Answered string `json:"answered,omitempty"`
}

// URLs returns all addresses in the order in which to try them: first the one that answered last.
func (b *Book) URLs(hints ...string) []string {
	urls := b.preferredURLs(hints)
	if !slices.Contains(urls, b.Answered) {
		return urls
	}
	return without(append([]string{b.Answered}, urls...), nil)
}

// preferredURLs is the order while all addresses answer. A seed that the ledger never had stays in
// front while it answers: it may be a load balancer or a tunnel.
func (b *Book) preferredURLs(hints []string) []string {
	likely := without(slices.Concat(b.Seeds, b.Nodes, wellFormed(hints, MaxNodes)), b.Former)
	return without(slices.Concat(likely, b.Former), nil)
}

// without returns each address of a list once, apart from the excluded ones.
func without(list, excluded []string) (rest []string) {
	for _, url := range list {
		if !slices.Contains(excluded, url) && !slices.Contains(rest, url) {
			rest = append(rest, url)
		}
	}
	return rest
}

func wellFormed(urls []string, limit int) []string {
	urls = slices.DeleteFunc(slices.Clone(urls), func(url string) bool {
		return !urlPattern.MatchString(url)
	})
	return urls[:min(len(urls), limit)]
}

// Refresh asks one address after the other, until a node of the service lists the trusted nodes.
// It reports whether that changed the book. Those before the one that answered last get only a
// moment at first: so the own node comes first again when it is back, and costs little until then.
func (b *Book) Refresh(ctx context.Context, service *client.Client, hints ...string) bool {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	urls := b.preferredURLs(hints)
	doubted := max(slices.Index(urls, b.Answered), 0)
	urls = append(urls, urls[:doubted]...)
	for i := 0; i < len(urls) && ctx.Err() == nil; i++ {
		timeout := probeTimeout
		if i < doubted {
			timeout = quickProbeTimeout
		}
		trusted, retired := fetchNodes(ctx, service.At(urls[i]), timeout)
		if len(trusted) == 0 || slices.Contains(without(retired, trusted), urls[i]) {
			urls = append(urls, without(trusted, urls)...) // a retired node knows its successors
			continue
		}
		before := *b
		former := without(slices.Concat(urls[:i], b.Nodes, b.Former),
			append([]string{urls[i]}, trusted...))
		b.Nodes, b.Former, b.Answered = trusted, wellFormed(former, maxFormer), urls[i]
		if preferred := b.preferredURLs(hints); preferred[0] == b.Answered {
			b.Answered = ""
		}
		return !slices.Equal(b.Nodes, before.Nodes) || !slices.Equal(b.Former, before.Former) ||
			b.Answered != before.Answered
	}
	return false
}

// fetchNodes leaves pending nodes out, because anybody can ask to join with any address.
func fetchNodes(ctx context.Context, node *client.Client,
	timeout time.Duration) (trusted, retired []string) {
	ctx, timer := silence.WithTimeout(ctx, timeout)
	defer timer.Stop()
	var list struct{ Nodes []tables.NodeInfo }
	if node.GetJSON(ctx, "/node/network/nodes", &list) != nil {
		return nil, nil
	}
	for _, n := range list.Nodes {
		url, _ := NodeURL(n.RPCInterfaces)
		switch n.Status {
		case tables.NodeTrusted:
			trusted = append(trusted, url)
		case tables.NodeRetired:
			retired = append(retired, url)
		}
	}
	slices.Sort(trusted)
	return wellFormed(slices.Compact(trusted), MaxNodes), retired
}

// IsRemoved reports whether a node says that members have retired it. If it is left running, it
// shows for ever an open service, as that was when it left.
func IsRemoved(ctx context.Context, node *client.Client) bool {
	var self struct{ Status tables.NodeStatus }
	err := node.GetJSON(ctx, "/node/network/nodes/self", &self)
	return err == nil && self.Status == tables.NodeRetired
}
