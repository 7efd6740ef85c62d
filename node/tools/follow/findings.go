// findings.go collects what a member's command knows about a successor, beside the memory.

package follow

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
)

// Doubt is what a follower's audit has against a successor. The status has it, so that it stops the
// member's commands too. The texts are those of witness.Findings.
type Doubt struct {
	Service     string `json:"service"`
	Discrepancy string `json:"discrepancy,omitempty"`
	Unlisted    string `json:"unlisted_code,omitempty"`
}

// listDoubts returns the doubts about the successors that sources have shown after the head.
func (f *Follower) listDoubts() (list []Doubt) {
	for _, source := range f.listSources() {
		s := source.successor.Load()
		if s == nil || s.after != f.Head() {
			continue
		}
		d := Doubt{Service: s.service, Discrepancy: s.discrepancy}
		isShown := keyID(source.loadState().Claim.Service) == s.service
		if isShown { // evidence is not checked again and again for one that has ended
			d.Unlisted = errorText(f.checkCode(s))
		}
		if d != (Doubt{Service: s.service}) && !slices.Contains(list, d) {
			list = append(list, d)
		}
	}
	return list
}

// examine asks the member's followers about a successor, and every known address for a service that
// runs beside it.
func (g *Guard) examine(ctx context.Context, info *client.ServiceInfo, service string,
	memories []*Memory) (witness.Findings, error) {
	var found witness.Findings
	search := new(serviceSearch)
	search.addCerts(g.KnownCerts)
	search.addURLs(g.KnownURLs...)
	for _, m := range memories {
		root, err := m.rootWithCheckpoints()
		if err != nil {
			return found, fmt.Errorf("the memory of your follower: %w", err)
		}
		search.addRoot(root)
		if status, err := m.Status(); err == nil { // a copy of a root has none
			search.addURLs(status.listURLs()...)
			status.addDoubts(&found, service)
		}
	}
	nodes, err := g.searchLedger(ctx, search)
	if err != nil {
		return found, err
	}
	if isRecovering(info) {
		if found.Keyring, err = g.fetchKeyringGap(ctx); err != nil {
			return found, err
		}
	}
	found.Running = search.findRunning(ctx, service)
	g.reportSilent(ctx, search.unanswered, nodes)
	return found, ctx.Err() // probes that were cut short show nothing
}

// listURLs returns the addresses of the follower's sources, and of the nodes in its copy.
func (s *Status) listURLs() (urls []string) {
	for _, source := range s.Sources {
		if strings.HasPrefix(source.Name, "https://") {
			urls = append(urls, source.Name)
		}
	}
	return append(urls, s.NodeURLs...)
}

func (s *Status) addDoubts(to *witness.Findings, service string) {
	for _, d := range s.Doubts {
		if d.Service == service {
			to.Discrepancy = cmp.Or(to.Discrepancy, d.Discrepancy)
			to.Unlisted = cmp.Or(to.Unlisted, d.Unlisted)
		}
	}
}

// addRoot adds the service of a root, and those that the member has helped to open. Any source can
// make up the other checkpoints.
func (s *serviceSearch) addRoot(root *witness.Root) {
	s.services = append(s.services, root.Service)
	for _, c := range root.Checkpoints() {
		if c.Voted {
			s.services = append(s.services, c.Service)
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
func (g *Guard) searchLedger(ctx context.Context, s *serviceSearch) ([]client.NodeInfo, error) {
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
	s.addCerts([]byte(previous.Cert))
	s.addCerts([]byte(network.Authority))
	for _, n := range nodes {
		for _, i := range n.Interfaces {
			if n.Status != string(tables.NodePending) && i.Address != "" {
				s.addURLs("https://" + i.Address)
			}
		}
	}
	return nodes, nil
}
