// silent.go names the nodes whose answers a member's command has missed. Silence shows no service,
// but only a person can know that such a node is off.

package guard

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/probe"
	"concordat/node/tools/follow/internal/running"
)

// SilenceWarning returns the line about a node that Guard.OnSilent has named.
func SilenceWarning(node string) string {
	return "warning: " + node + " is silent: make sure that it is off, or the earlier service may still run there"
}

func (g *Guard) reportSilent(ctx context.Context, unanswered map[string]error,
	nodes []client.NodeInfo) {
	urls := slices.Sorted(maps.Keys(unanswered))
	boots := make([]bool, len(urls))
	var all sync.WaitGroup
	for i, url := range urls {
		if !errors.Is(unanswered[url], context.DeadlineExceeded) { // else it would wait once more
			all.Go(func() { boots[i] = isInNoService(ctx, url) })
		}
	}
	all.Wait()
	var silent []string
	for i, url := range urls {
		if !boots[i] && ctx.Err() == nil {
			silent = append(silent, url)
		}
	}
	for _, node := range nameSilent(silent, nodes) {
		if g.OnSilent != nil {
			g.OnSilent(escape.Line(node))
		} else if g.Notify != nil {
			g.Notify(SilenceWarning(escape.Line(node)))
		}
	}
}

// isInNoService reports whether a node that boots answers at an address. It has no TLS yet.
func isInNoService(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, running.ContactTimeout)
	defer cancel()
	got, err := probe.GetOrNotice(ctx, strings.TrimPrefix(url, "https://"), boot.Path, boot.Path)
	if err != nil {
		return false
	}
	a, err := boot.ParseAnswer(got.Body)
	return err == nil && a.Phase != boot.Open
}

// nameSilent names each silent address. A node with several is named once, and not at all if one of
// them has answered.
func nameSilent(silent []string, nodes []client.NodeInfo) (names []string) {
	covered := map[string]bool{}
	for _, n := range nodes {
		var urls []string
		for _, i := range n.Interfaces {
			if i.Address != "" && n.Status != string(tables.NodePending) {
				urls = append(urls, "https://"+i.Address)
			}
		}
		slices.Sort(urls)
		isNew := slices.ContainsFunc(urls, func(url string) bool { return !covered[url] })
		answered := slices.ContainsFunc(urls, func(url string) bool {
			return !slices.Contains(silent, url)
		})
		if isNew && !answered {
			names = append(names, "the node at "+strings.Join(urls, " and "))
		}
		for _, url := range urls {
			covered[url] = true
		}
	}
	for _, url := range silent {
		if !covered[url] {
			names = append(names, "the node at "+url)
		}
	}
	slices.Sort(names)
	return names
}
