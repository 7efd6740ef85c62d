// findings.go collects what a member's command knows about a successor, beside the memory.

package guard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/follow/internal/running"
	"concordat/node/tools/follow/memdir"
)

// Examine asks the member's followers about a successor, and every known address for a service that
// runs beside it. It also returns the names of the nodes that gave no answer.
func (g *Guard) Examine(ctx context.Context, info *client.ServiceInfo, service string,
	memories []*memdir.Memory) (found witness.Findings, silent []string, err error) {
	search := new(running.Search)
	search.AddCerts(g.KnownCerts)
	search.AddURLs(g.KnownURLs...)
	for _, m := range memories {
		root, err := m.RootWithCheckpoints()
		if err != nil {
			return found, nil, fmt.Errorf("the memory of your follower: %w", err)
		}
		search.AddRoot(root)
		if status, err := m.Status(); err == nil { // a copy of a root has none
			search.AddURLs(listURLs(status)...)
			addDoubts(status, &found, service)
		}
	}
	nodes, err := g.searchLedger(ctx, search)
	if err != nil {
		return found, nil, err
	}
	if isRecovering(info) {
		if found.Keyring, err = g.fetchKeyringGap(ctx); err != nil {
			return found, nil, err
		}
	}
	found.Running = search.FindRunning(ctx, service)
	silent = listSilent(ctx, search.Unanswered, nodes)
	return found, silent, ctx.Err() // probes that were cut short show nothing
}

// listURLs returns the addresses of the follower's sources, and of the nodes in its copy.
func listURLs(s *memdir.Status) (urls []string) {
	for _, source := range s.Sources {
		if strings.HasPrefix(source.Name, "https://") {
			urls = append(urls, source.Name)
		}
	}
	return append(urls, s.NodeURLs...)
}

func addDoubts(s *memdir.Status, to *witness.Findings, service string) {
	for _, d := range s.Doubts {
		if d.Service == service {
			to.Discrepancy = cmp.Or(to.Discrepancy, d.Discrepancy)
			to.Unlisted = cmp.Or(to.Unlisted, d.Unlisted)
		}
	}
}

// skipClosedRoute returns nil in the place of an error that says that an interface or a gateway
// lacks a route. Members must be able to vote there.
func (g *Guard) skipClosedRoute(err error) error {
	switch {
	case client.NotThere(err):
		return nil
	case isClosedRoute(err):
		g.Notify("warning: a recovery beside a running service may go unnoticed: " + escape.Line(err.Error()))
		return nil
	}
	return err
}

func isClosedRoute(err error) bool {
	e, answered := errors.AsType[*client.ServiceError](err)
	closed := []int{
		http.StatusUnauthorized, http.StatusForbidden, http.StatusMethodNotAllowed,
		http.StatusServiceUnavailable,
	}
	return answered && e.Code == "" && slices.Contains(closed, e.Status)
}

// searchLedger adds what a successor has inherited: the service before it, the authority, and the
// addresses of nodes, which it also returns. Anybody can be a pending node.
func (g *Guard) searchLedger(ctx context.Context, s *running.Search) ([]client.NodeInfo, error) {
	var network nodeapi.Network
	var previous struct {
		Cert string `json:"previous_service_identity"`
	}
	errNetwork := g.Service.GetJSON(ctx, nodeapi.NetworkPath, &network)
	errPrevious := g.Service.GetJSON(ctx, "/node/service/previous_identity", &previous)
	nodes, errNodes := g.Service.Machines(ctx)
	for _, err := range []error{errNetwork, errPrevious, errNodes} {
		if err := g.skipClosedRoute(err); err != nil {
			return nil, fmt.Errorf("asking for the service before this one: %w", err)
		}
	}
	s.AddCerts([]byte(previous.Cert))
	s.AddCerts([]byte(network.Authority))
	for _, n := range nodes {
		for _, i := range n.Interfaces {
			if n.Status != string(tables.NodePending) && i.Address != "" {
				s.AddURLs("https://" + i.Address)
			}
		}
	}
	return nodes, nil
}
