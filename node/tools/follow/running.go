// running.go finds the services of a ledger that are open and have a primary. Followers and the
// commands of members ask in the same way.

package follow

import (
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/nodeapi"
)

const (
	// maxProbed bounds the addresses that are asked at once.
	maxProbed = 256
	// maxNetworkBytes bounds a response of GET /node/network.
	maxNetworkBytes = 4 << 20
)

// openService is a service that one of its nodes shows open, with a primary.
type openService struct {
	id          string // of the key that endorsed the node
	endorsement string // by an authority, in the node's words
	node        string // id of the node, "" if it does not tell
}

// primaryProber is something at which a node may answer.
type primaryProber interface {
	String() string
	// probePrimary returns nil unless an open service with a primary answers.
	probePrimary(ctx context.Context) *openService
}

// nodeURL is an address as https://HOST:PORT.
type nodeURL string

func (u nodeURL) String() string { return string(u) }

func (u nodeURL) probePrimary(ctx context.Context) *openService {
	open, _ := u.probe(ctx) // silence shows no service
	return open
}

// probe asks which service answers, and then asks again over a connection that only a node of that
// service can end. An error means that an answer is missing.
func (u nodeURL) probe(ctx context.Context) (*openService, error) {
	cert, err := u.fetchServiceCert(ctx)
	if cert == nil || keys.IsAuthority(cert) {
		return nil, err
	}
	c, err := client.New(client.Options{
		URL: string(u), ServiceCert: keys.CertPEM(cert.Raw), Expired: true,
		MaxAnswer: maxNetworkBytes,
	})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	var network nodeapi.Network
	err = c.GetJSON(ctx, nodeapi.NetworkPath, &network)
	if network.LacksQuorum && network.Status == tables.ServiceOpen {
		// Like a silent service it may go on later, so members are asked about it.
		return nil, errors.New("its primary has no working quorum")
	}
	if err != nil || !isServing(&network) || keyID([]byte(network.Cert)) != keys.CertKeyID(cert) {
		return nil, err
	}
	node, isRetired := fetchIdentity(ctx, c)
	if isRetired {
		return nil, nil
	}
	endorsements := network.Endorsements()
	return &openService{keys.CertKeyID(cert), endorsements, node}, nil
}

// fetchIdentity returns a node's id, and whether it knows that its retirement is committed. One of
// an earlier release goes on naming a primary then. A gateway may lack both routes.
func fetchIdentity(ctx context.Context, c *client.Client) (id string, isRetired bool) {
	var self struct {
		ID     string `json:"node_id"`
		Status tables.NodeStatus
	}
	var consensus struct {
		Details struct {
			Role  string `json:"leadership_state"`
			Phase string `json:"retirement_phase"`
		}
	}
	if c.GetJSON(ctx, "/node/network/nodes/self", &self) == nil && self.Status == tables.NodeRetired {
		_ = c.GetJSON(ctx, "/node/consensus", &consensus)
	}
	d := consensus.Details
	return self.ID, d.Role != "Leader" && (d.Phase == "Completed" || d.Phase == "RetiredCommitted")
}

// fetchServiceCert returns the first certificate that a stranger calls its service's, or nil.
func (u nodeURL) fetchServiceCert(ctx context.Context) (*x509.Certificate, error) {
	dial.Await(ctx, string(u))
	ctx, cancel := context.WithTimeout(ctx, contactTimeout)
	defer cancel()
	text, err := client.ServiceOf(ctx, string(u))
	if err != nil {
		return nil, err
	}
	cert, _ := keys.ParseCertPEM(text) // nil after an error
	return cert, nil
}

func isServing(n *nodeapi.Network) bool {
	return n.Status == tables.ServiceOpen && n.HasWorkingPrimary()
}

// serviceSearch has what tells the services of a ledger from strangers, and where they may be.
type serviceSearch struct {
	services    []string // ids of keys
	authorities []*x509.Certificate
	nodes       []primaryProber
	retired     []string // ids of nodes whose word does not count
	// unanswered has, after findRunning, the error of each address whose answer is missing.
	unanswered map[string]error
}

// addCerts adds the services and authorities in a PEM text.
func (s *serviceSearch) addCerts(text []byte) {
	for _, one := range keys.SplitCertsPEM(text) {
		switch cert, err := keys.ParseCertPEM(one); {
		case err != nil:
		case keys.IsAuthority(cert):
			s.authorities = append(s.authorities, cert)
		default:
			s.services = append(s.services, keys.CertKeyID(cert))
		}
	}
}

// addURLs adds those addresses that are new, as far as there is room.
func (s *serviceSearch) addURLs(urls ...string) {
	for _, url := range urls {
		isSame := func(n primaryProber) bool { return n.String() == url }
		if !slices.ContainsFunc(s.nodes, isSame) && len(s.nodes) < maxProbed {
			s.nodes = append(s.nodes, nodeURL(url))
		}
	}
}

// recognizes reports whether a service, which may be nil, is one of this ledger.
func (s *serviceSearch) recognizes(open *openService) bool {
	certifies := func(authority *x509.Certificate) bool {
		cert := keys.CertifiedService([]byte(open.endorsement), authority)
		return cert != nil && keys.CertKeyID(cert) == open.id
	}
	return open != nil &&
		(slices.Contains(s.services, open.id) || slices.ContainsFunc(s.authorities, certifies))
}

// findRunning returns each service that runs beside a successor once. It asks all nodes at the same
// time, because dead machines do not answer.
func (s *serviceSearch) findRunning(ctx context.Context, successor string) []witness.Running {
	shown := make([]*openService, len(s.nodes))
	errs := make([]error, len(s.nodes))
	var all sync.WaitGroup
	for i, node := range s.nodes {
		if url, ok := node.(nodeURL); ok {
			all.Go(func() { shown[i], errs[i] = url.probe(ctx) })
		} else {
			all.Go(func() { shown[i] = node.probePrimary(ctx) })
		}
	}
	all.Wait()
	s.unanswered = map[string]error{}
	var list []witness.Running
	seen := map[string]bool{successor: true}
	for i, open := range shown {
		if errs[i] != nil {
			s.unanswered[s.nodes[i].String()] = errs[i]
		}
		if s.recognizes(open) && !seen[open.id] && !slices.Contains(s.retired, open.node) {
			seen[open.id] = true
			list = append(list, witness.Running{Service: open.id, Address: s.nodes[i].String()})
		}
	}
	return list
}

// newSearch returns a search for the followed service and those of its authority, at the sources
// and at the trusted nodes of the copy.
func (f *Follower) newSearch() *serviceSearch {
	s := new(serviceSearch)
	s.addCerts(f.view.Load().trustedCert())
	for _, source := range f.listSources() {
		if node, ok := source.Source.(primaryProber); ok {
			s.nodes = append(s.nodes, node)
		}
	}
	f.State(func(tx *kv.Tx) {
		row, _, _ := tables.Authority.Get(tx) // the audit reports a bad row
		s.addCerts([]byte(row.Trusted(time.Now())))
		s.addURLs(trustedNodeURLs(tx)...)
		s.retired = slices.Collect(maps.Keys(retiredNodes(tx)))
	})
	return s
}

// trustedNodeURLs returns the published addresses of the trusted nodes, sorted.
func trustedNodeURLs(tx *kv.Tx) (urls []string) {
	tables.Nodes.EachReadable(tx, func(_ string, row tables.NodeInfo) {
		for _, text := range row.RPCInterfaces {
			var i tables.Interface
			err := jsondoc.Unmarshal(text, &i)
			if err == nil && row.Status == tables.NodeTrusted && i.PublishedAddress != "" {
				urls = append(urls, "https://"+i.PublishedAddress)
			}
		}
	})
	slices.Sort(urls)
	return urls
}
