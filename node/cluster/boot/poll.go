// poll.go asks other nodes about their boot.

package boot

import (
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
func pollNodes(ctx context.Context, addresses []string) []*response {
	responses := make([]*response, len(addresses))
	var all sync.WaitGroup
	for i, address := range addresses {
		all.Go(func() {
			ctx, timer := silence.WithTimeout(ctx, pollTimeout)
			defer timer.Stop()
			if r, err := probeNode(ctx, address); err == nil {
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

// findUnresolved says why the first address whose name has no answer cannot be polled.
func findUnresolved(addresses []string) error {
	for _, address := range addresses {
		if err := dial.Unresolved(address); err != nil {
			return err
		}
	}
	return nil
}
