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
	"concordat/node/client"
	"concordat/node/host/config"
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
	// Retired are addresses whose nodes are retired. Such a node may still answer, with old state.
	Retired []string `json:"retired,omitempty"`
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

// CurrentURLs is URLs without the addresses of retired nodes. Only a search for the service, or for
// a successor, has a use for those.
func (b *Book) CurrentURLs(hints ...string) []string { return without(b.URLs(hints...), b.Retired) }

// Refresh asks one address after the other, until a node of the service lists the trusted nodes.
// It reports whether that changed the book. Those before the one that answered last get only a
// moment at first: so the own node comes first again when it is back, and costs little until then.
//
// A node without a primary may be retired and not know it. Its list counts only if there is no
// other, and never takes a retirement back.
func (b *Book) Refresh(ctx context.Context, service *client.Client, hints ...string) bool {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	urls := b.preferredURLs(hints)
	doubted := max(slices.Index(urls, b.Answered), 0)
	urls = append(urls, urls[:doubted]...)
	var best *nodeList
	var passed, retired []string
	for i := 0; i < len(urls) && ctx.Err() == nil && (best == nil || !best.hasPrimary); i++ {
		timeout := probeTimeout
		if i < doubted {
			timeout = quickProbeTimeout
		}
		list := fetchNodes(ctx, service, urls[i], timeout)
		switch {
		case list.isOfRetiredNode:
			retired = append(retired, list.url)
		case list.hasPrimary,
			best == nil && list.trusted != nil && !slices.Contains(b.Retired, list.url):
			best, passed = list, urls[:i]
		}
		urls = append(urls, without(list.trusted, urls)...) // a retired node knows its successors
	}
	return best != nil && b.learn(best, passed, retired, hints)
}

// learn takes a node's list over, and reports whether the book has changed. passed are the
// addresses that were asked before, and retired those among them whose nodes are retired.
func (b *Book) learn(list *nodeList, passed, retired, hints []string) bool {
	before := *b
	if b.Nodes = list.trusted; !list.hasPrimary {
		b.Nodes = without(b.Nodes, b.Retired)
	}
	present := append([]string{list.url}, b.Nodes...)
	// The ledger forgets a retired node after a day. Only an address in use needs a record.
	known := slices.Concat(b.Seeds, before.Nodes, b.Former, hints)
	retired = slices.Concat(retired, without(known, without(known, list.retired)), b.Retired)
	b.Retired = wellFormed(without(retired, slices.Concat(present, list.vacant)), MaxNodes)
	former := slices.Concat(passed, before.Nodes, b.Former)
	b.Former = wellFormed(without(former, present), maxFormer)
	if b.Answered = list.url; b.preferredURLs(hints)[0] == list.url {
		b.Answered = ""
	}
	return !slices.Equal(b.Nodes, before.Nodes) || !slices.Equal(b.Former, before.Former) ||
		!slices.Equal(b.Retired, before.Retired) || b.Answered != before.Answered
}

// WithoutRetired returns the addresses that a person has named, apart from those of retired nodes.
// It asks no others, and puts the first whose node has a primary in front. If all are retired, they
// stay: the refusal then says why.
func WithoutRetired(ctx context.Context, service *client.Client, urls []string) []string {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel() // which ends the goroutines
	lists := make([]chan *nodeList, len(urls))
	for i, url := range urls {
		lists[i] = make(chan *nodeList, 1)
		go func() { lists[i] <- fetchNodes(ctx, service, url, probeTimeout) }()
	}
	var retired []string
	for i, url := range urls {
		switch list := <-lists[i]; {
		case list.isOfRetiredNode:
			retired = append(retired, url)
		case list.hasPrimary:
			return without(slices.Concat(urls[i:], urls[:i]), append(retired, list.retired...))
		}
	}
	if rest := without(urls, retired); len(rest) > 0 {
		return rest
	}
	return urls
}

// IsRemoved reports whether a node says that members have retired it. If it is left running, it
// shows for ever an open service, as that was when it left.
func IsRemoved(ctx context.Context, node *client.Client) bool {
	var self struct{ Status tables.NodeStatus }
	err := node.GetJSON(ctx, "/node/network/nodes/self", &self)
	return err == nil && self.Status == tables.NodeRetired
}
