// silent.go stops a member's command at nodes whose answers it has missed. Silence shows no
// service, but only a person can know that such a node is off.

package guard

import (
	"context"
	"errors"
	"fmt"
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

const (
	// SilentNodes is the name by which a member accepts that the earlier service may still run on
	// nodes that do not answer.
	SilentNodes = "SilentNodes"
	// SilenceCheck is what the member must do before accepting that.
	SilenceCheck = "Ask the operator of each silent node whether it is off"
)

// SilenceWarning returns the line about a silent node.
func SilenceWarning(node string) string {
	return "warning: " + node + " is silent: make sure that it is off, or the earlier service may still run there"
}

// checkSilent refuses a service beside silent nodes, unless the member accepts them.
func (g *Guard) checkSilent(ctx context.Context, nodes []string) error {
	switch {
	case len(nodes) == 0:
		return nil
	case g.OnSilent != nil:
		return g.OnSilent(ctx, nodes)
	case !g.AcceptsSilence:
		return fmt.Errorf("%w: no answer came from %s, where the earlier service may still run. Nothing was sent. %s. To go on, add --accept %s",
			ErrUnsafe, strings.Join(nodes, ", "), SilenceCheck, SilentNodes)
	}
	for _, node := range nodes {
		if g.OnRisk != nil {
			g.OnRisk("the earlier service may still run on " + node)
		} else {
			g.Notify(SilenceWarning(node))
		}
	}
	return nil
}

// listSilent names the nodes that gave no answer, in words that are safe to show.
func listSilent(ctx context.Context, unanswered map[string]error,
	nodes []client.NodeInfo) (names []string) {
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
		names = append(names, escape.Line(node))
	}
	return names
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
