package election

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
	"unicode"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/probe"
	"concordat/node/nodeapi"
)

// pollTimeout is how long to wait for each step of a probe: the connection, the handshake and the
// response. A machine that is off may not even refuse the connection.
const pollTimeout = 2 * time.Second

// pollNodes probes all nodes at the same time, and returns the responses by address.
func (v *Vote) pollNodes(ctx context.Context, addresses []string) map[string]Candidate {
	var mu sync.Mutex
	var wg sync.WaitGroup
	responses := map[string]Candidate{}
	for _, address := range addresses {
		wg.Go(func() {
			ctx, timer := silence.WithTimeout(ctx, pollTimeout)
			defer timer.Stop()
			if c, err := v.Probe(ctx, address); err == nil {
				mu.Lock()
				responses[address] = v.maskOwnService(c)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return responses
}

// maskOwnService takes from a response what it says about this node's new service. A node that
// joins that service is neither a rival nor a reason for a veto.
func (v *Vote) maskOwnService(c Candidate) Candidate {
	switch key := v.Self.Key; {
	case key == "":
	case c.Key == key:
		return Candidate{Address: c.Address, Created: c.Created}
	case c.Named == key:
		c.Named = ""
	}
	return c
}

// NoticePath is where a node shows its lineage, without TLS, until the service has endorsed its
// certificate. A node that joins, or still reads its ledger, has no other way to answer.
const NoticePath = "/node/lineage"

// ProbeHTTP asks a node over HTTP. That is GET /node/network if it has a ledger.
func ProbeHTTP(ctx context.Context, address string) (Candidate, error) {
	r, err := probe.GetOrNotice(ctx, address, nodeapi.NetworkPath, NoticePath)
	if errors.Is(err, probe.ErrNotServed) { // it has no ledger, and a self-signed certificate
		r, err = probe.Get(ctx, address, "/node/state?lineage=true")
	}
	if err != nil {
		return Candidate{}, err
	}
	return parseCandidate(address, r.Body)
}

// Ballot is what a node shows about itself while it recovers a service that nodes may reopen
// without members (self_healing in the responses of /node/network and /node/state).
type Ballot struct {
	Service string `json:"service"`
	Address string `json:"address"`
	Nodes   int    `json:"nodes"`
	Members int    `json:"members,omitempty"`
	Late    bool   `json:"late,omitempty"`
	Choice  string `json:"vote,omitempty"`
	Reached string `json:"reached,omitempty"`
	Veto    Veto   `json:"veto,omitzero"`
	// Waiting is the present reason why members have to decide, "" for none.
	Waiting string `json:"waiting,omitempty"`
}

// nodeResponse has the members of /node/network and /node/state that matter here.
type nodeResponse struct {
	nodeapi.Network
	Ballot Ballot `json:"self_healing"`
	Known  *Known `json:"lineage"`
}

// parseCandidate parses the response of the node at an address.
func parseCandidate(address string, b []byte) (c Candidate, err error) {
	var a nodeResponse
	if err := json.Unmarshal(b, &a); err != nil {
		return c, fmt.Errorf("%s: %w", address, err)
	}
	vote := &a.Ballot
	c = Candidate{
		Address: cmp.Or(vote.Address, address), Service: vote.Service, Nodes: vote.Nodes,
		Members: vote.Members, Late: vote.Late, Choice: vote.Choice, Veto: vote.Veto,
	}
	if !isAddress(c.Address) || !isAddressOrEmpty(c.Choice) || !c.Veto.isValid() {
		return c, errors.New(address + " names nodes by what is no address")
	}
	if a.Known != nil && len(a.Known.Services) > lineage.Max {
		return c, errors.New(address + " names too many services")
	}
	switch a.Status {
	case tables.ServiceOpen:
		c.Open, c.Serves = true, true
	case tables.ServiceWaiting:
		c.Open = true
	case tables.ServiceRecovering:
	default:
		if a.Status != "" || a.Known == nil {
			return c, errors.New(address + " neither has nor wants a service that was open")
		}
		return Candidate{Address: address, Known: *a.Known}, nil
	}
	c.Key, c.Services = lineage.KeyOf(a.Cert), a.openedServices()
	if c.Created, err = ledger.ParseTxID(a.Began); err == nil && vote.Reached != "" {
		c.Reached, err = ledger.ParseTxID(vote.Reached)
	}
	if err != nil {
		return c, fmt.Errorf("%s: %w", address, err)
	}
	return c, nil
}

// openedServices returns the opened services of a node with a ledger. The number of recoveries
// tells the newest one, also on nodes of releases that show no lineage. It includes a recovery
// under way.
func (a *nodeResponse) openedServices() (l lineage.Lineage) {
	if a.Known != nil {
		l = a.Known.Services
	}
	if a.Status == tables.ServiceOpen {
		return l.With(lineage.Service{Generation: a.Recoveries, Key: lineage.KeyOf(a.Cert)})
	}
	if a.Recoveries > 0 && (len(l) == 0 || l.Newest().Generation < a.Recoveries-1) {
		return l.With(lineage.Service{Generation: a.Recoveries - 1, Key: a.Ballot.Service})
	}
	return l
}

// maxAddress is the longest accepted address in a response, because it is written to logs.
const maxAddress = 300

func isAddress(address string) bool {
	_, _, err := net.SplitHostPort(address)
	return err == nil && len(address) <= maxAddress &&
		!strings.ContainsFunc(address, func(r rune) bool { return !unicode.IsPrint(r) })
}

func isAddressOrEmpty(address string) bool { return address == "" || isAddress(address) }

func (v Veto) isValid() bool { return v == Veto{} || isAddress(v.Address) }
