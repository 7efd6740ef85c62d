// poll.go asks other nodes about their boot.

package boot

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/node/recovery/lineage"
)

// pollTimeout is how long to wait for an answer. A machine that is off may not even refuse the
// connection.
const pollTimeout = 2 * time.Second

// response is an answer with the certificates of its TLS connection, nil if it had none.
type response struct {
	Seen
	chain []*x509.Certificate
}

// pollNodes asks all addresses at the same time, and returns the answers in their order.
func pollNodes(ctx context.Context, addresses []string) []*response {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	responses := make([]*response, len(addresses))
	var all sync.WaitGroup
	for i, address := range addresses {
		all.Go(func() {
			if r, err := probeNode(ctx, address); err == nil {
				responses[i] = r
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(responses, func(r *response) bool { return r == nil })
}

func probeNode(ctx context.Context, address string) (*response, error) {
	c := newProbeClient()
	defer c.CloseIdleConnections()
	r := &response{Seen: Seen{Address: address}}
	body, err := r.get(ctx, c, "https", Path)
	if errors.Is(err, errNotServed) {
		return r, r.probeNetwork(ctx, c)
	}
	if err != nil { // it may have no certificate yet
		body, err = r.get(ctx, c, "http", Path)
	}
	if err == nil {
		r.Answer, err = ParseAnswer(body)
	}
	return r, err
}

// probeNetwork makes the answer of a node with another command.type. Only an open or newly founded
// service counts there: its recoveries are for the members.
func (r *response) probeNetwork(ctx context.Context, c *http.Client) error {
	body, err := r.get(ctx, c, "https", "/node/network")
	if err != nil {
		return err
	}
	var network struct {
		Status     tables.ServiceStatus `json:"service_status"`
		Cert       string               `json:"service_certificate"`
		Recoveries uint64               `json:"recovery_count"`
		Primary    string               `json:"primary_id"`
	}
	if err := json.Unmarshal(body, &network); err != nil {
		return err
	}
	r.Answer = Answer{Node: keys.CertKeyID(r.chain[0]), Phase: Joining}
	if phase := statusPhases[network.Status]; phase == Open || phase == Founded {
		r.Phase, r.Recoveries, r.HasPrimary = phase, network.Recoveries, network.Primary != ""
		r.Service, r.ServiceCert = lineage.KeyOf(network.Cert), network.Cert
	}
	return nil
}

// newProbeClient accepts any certificate. What a node joins is verified afterwards, by the chain.
func newProbeClient() *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true, ForceAttemptHTTP2: true,
			// in older versions the server chooses the kind of digest that is signed
			TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true},
		},
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}
}

var errNotServed = errors.New("the node does not serve this path")

// get fetches a path, and notes the chain of the connection that the body came over.
func (r *response) get(ctx context.Context, c *http.Client, scheme, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+r.Address+path,
		http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // only read
	if r.chain = nil; resp.TLS != nil {
		r.chain = resp.TLS.PeerCertificates
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errNotServed
	}
	return io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
}
