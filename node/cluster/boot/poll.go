// poll.go asks other nodes about their boot.

package boot

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/silence"
	"concordat/ledger/keys"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/probe"
	"concordat/node/nodeapi"
)

// pollTimeout is how long to wait for each step of a probe: the connection, the handshake and the
// answer. A machine that is off may not even refuse the connection.
const pollTimeout = 2 * time.Second

// response is an answer with the certificates of its TLS connection, nil if it had none.
type response struct {
	Seen
	chain []*x509.Certificate
}

// pollNodes asks all addresses at the same time, and returns the answers in their order.
func pollNodes(ctx context.Context, addresses []string,
	ask func(context.Context, string) (*response, error)) []*response {
	responses := make([]*response, len(addresses))
	var all sync.WaitGroup
	for i, address := range addresses {
		all.Go(func() {
			ctx, timer := silence.WithTimeout(ctx, pollTimeout)
			defer timer.Stop()
			if r, err := ask(ctx, address); err == nil {
				responses[i] = r
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(responses, func(r *response) bool { return r == nil })
}

func probeNode(ctx context.Context, address string) (*response, error) {
	got, err := probe.GetOrNotice(ctx, address, Path, Path)
	if errors.Is(err, probe.ErrNotServed) {
		return probeNetwork(ctx, address)
	}
	if err != nil {
		return nil, err
	}
	answer, err := ParseAnswer(got.Body)
	return &response{Seen{Address: address, Answer: answer}, got.Chain}, err
}

// probeNetwork makes the answer of a node with another command.type. Only an open or newly founded
// service counts there: its recoveries are for the members.
func probeNetwork(ctx context.Context, address string) (*response, error) {
	got, err := probe.Get(ctx, address, nodeapi.NetworkPath)
	if err != nil {
		return nil, err
	}
	var network nodeapi.Network
	if err := json.Unmarshal(got.Body, &network); err != nil {
		return nil, err
	}
	r := &response{Seen{Address: address}, got.Chain}
	r.Answer = Answer{Node: keys.CertKeyID(r.chain[0]), Phase: Joining}
	if phase := statusPhases[network.Status]; phase == Open || phase == Founded {
		r.Phase, r.Recoveries = phase, network.Recoveries
		r.HasPrimary = network.HasWorkingPrimary()
		r.Service, r.ServiceCert = lineage.KeyOf(network.Cert), network.Cert
	}
	return r, nil
}

// ProbeUnattended asks a node for a recovery without members. Of a node without a ballot, only the
// services in its files and its veto count.
func ProbeUnattended(ctx context.Context, address string) (Answer, error) {
	if got, err := probe.Get(ctx, address, Path); err == nil {
		if a, err := ParseAnswer(got.Body); err == nil && a.hasBallot() {
			return a, nil
		}
	}
	got, err := probe.GetOrNotice(ctx, address, nodeapi.NetworkPath, lineage.NoticePath)
	if errors.Is(err, probe.ErrNotServed) { // it has no ledger, and a self-signed certificate
		got, err = probe.Get(ctx, address, "/node/state?lineage=true")
	}
	if err != nil {
		return Answer{}, err
	}
	return parseLineage(got.Body)
}

// parseLineage makes the answer of a node without a ballot. It is Joining until it has a ledger.
func parseLineage(body []byte) (Answer, error) {
	var r struct {
		nodeapi.Network
		Known *lineage.Known `json:"lineage"`
		Shown ShownVeto      `json:"self_healing"`
	}
	if err := json.Unmarshal(body, &r); err != nil {
		return Answer{}, err
	}
	known, phase := *cmp.Or(r.Known, &lineage.Known{}), statusPhases[r.Status]
	switch {
	case len(known.Services) > lineage.Max:
		return Answer{}, errTooManyServices
	case r.Status == "" && r.Known != nil:
		return Answer{Phase: Joining, Known: known}, nil
	case phase == "" || phase == Founded:
		return Answer{}, errors.New("the node neither has nor wants a service that was open")
	}
	// The number of recoveries includes one that is under way.
	key, services := lineage.KeyOf(r.Cert), known.Services
	if phase == Open {
		services = services.With(lineage.Service{Generation: r.Recoveries, Key: key})
	} else if r.Recoveries > 0 &&
		(len(services) == 0 || services.Newest().Generation < r.Recoveries-1) {
		services = services.With(lineage.Service{Generation: r.Recoveries - 1})
	}
	a := Answer{Phase: phase, Service: key, Known: lineage.Known{Services: services}}
	if isAddress(r.Shown.Veto.Address) {
		a.Position.Service, a.Ballot.Veto = r.Shown.Service, r.Shown.Veto
	}
	return a, nil
}

// findUnresolved says why the first address whose name has no answer cannot be polled.
func findUnresolved(addresses []string) error {
	for _, address := range addresses {
		if err := dial.Unresolved(address); err != nil {
			return err
		}
	}
	return nil
}
