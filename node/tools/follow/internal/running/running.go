// Package running finds the services of a ledger that are open and have a primary. Followers and
// the commands of members ask in the same way.
package running

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/dial"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/follow/verified"
)

// AddRoot adds the service of a root, and those that the member has helped to open. Any source can
// make up the other checkpoints.
func (s *Search) AddRoot(root *witness.Root) {
	s.services = append(s.services, root.Service)
	for _, c := range root.Checkpoints() {
		if c.Voted {
			s.services = append(s.services, c.Service)
		}
	}
}

const (
	// maxProbed bounds the addresses that are asked at once.
	maxProbed = 256
	// maxNetworkBytes bounds a response of GET /node/network.
	maxNetworkBytes = 4 << 20
)

// Service is a service that one of its nodes shows open, with a primary.
type Service struct {
	ID          string // of the key that endorsed the node
	endorsement string // by an authority, in the node's words
	node        string // id of the node, "" if it does not tell
}

// Prober is something at which a node may answer.
type Prober interface {
	String() string
	// ProbePrimary returns nil unless an open service with a primary answers.
	ProbePrimary(ctx context.Context) *Service
}

// URL is an address as https://HOST:PORT.
type URL string

func (u URL) String() string { return string(u) }

// ProbePrimary implements Prober.
func (u URL) ProbePrimary(ctx context.Context) *Service {
	open, _ := u.probe(ctx) // silence shows no service
	return open
}

// probe asks which service answers, and then asks again over a connection that only a node of that
// service can end. An error means that an answer is missing.
func (u URL) probe(ctx context.Context) (*Service, error) {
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
	ctx, cancel := context.WithTimeout(ctx, ContactTimeout)
	defer cancel()
	var network nodeapi.Network
	err = c.GetJSON(ctx, nodeapi.NetworkPath, &network)
	if network.LacksQuorum && network.Status == tables.ServiceOpen {
		// Like a silent service it may go on later, so members are asked about it.
		return nil, errors.New("its primary has no working quorum")
	}
	if err != nil || !IsServing(&network) ||
		verified.KeyID([]byte(network.Cert)) != keys.CertKeyID(cert) {
		return nil, err
	}
	node, isRetired := fetchIdentity(ctx, c)
	if isRetired {
		return nil, nil
	}
	endorsements := network.Endorsements()
	return &Service{keys.CertKeyID(cert), endorsements, node}, nil
}

// fetchIdentity returns a node's id, and whether it knows that its retirement is committed. A node
// of CCF may go on naming a primary then. A gateway may lack both routes.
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
func (u URL) fetchServiceCert(ctx context.Context) (*x509.Certificate, error) {
	dial.Await(ctx, string(u))
	ctx, cancel := context.WithTimeout(ctx, ContactTimeout)
	defer cancel()
	text, err := client.ServiceOf(ctx, string(u))
	if err != nil {
		return nil, err
	}
	cert, _ := keys.ParseCertPEM(text) // nil after an error
	return cert, nil
}

// IsServing reports whether a node shows its service open, with a working primary.
func IsServing(n *nodeapi.Network) bool {
	return n.Status == tables.ServiceOpen && n.HasWorkingPrimary()
}

// Search has what tells the services of a ledger from strangers, and where they may be.
type Search struct {
	services    []string // ids of keys
	authorities []*x509.Certificate
	Nodes       []Prober
	Retired     []string // ids of nodes whose word does not count
	// Unanswered has, after FindRunning, the error of each address whose answer is missing.
	Unanswered map[string]error
}

// AddCerts adds the services and authorities in a PEM text.
func (s *Search) AddCerts(text []byte) {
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

// AddURLs adds those addresses that are new, as far as there is room.
func (s *Search) AddURLs(urls ...string) {
	for _, url := range urls {
		isSame := func(n Prober) bool { return n.String() == url }
		if !slices.ContainsFunc(s.Nodes, isSame) && len(s.Nodes) < maxProbed {
			s.Nodes = append(s.Nodes, URL(url))
		}
	}
}

// Recognizes reports whether a service, which may be nil, is one of this ledger.
func (s *Search) Recognizes(open *Service) bool {
	certifies := func(authority *x509.Certificate) bool {
		cert := keys.CertifiedService([]byte(open.endorsement), authority)
		return cert != nil && keys.CertKeyID(cert) == open.ID
	}
	return open != nil &&
		(slices.Contains(s.services, open.ID) || slices.ContainsFunc(s.authorities, certifies))
}

// FindRunning returns each service that runs beside a successor once. It asks all nodes at the same
// time, because dead machines do not answer.
func (s *Search) FindRunning(ctx context.Context, successor string) []witness.Running {
	shown := make([]*Service, len(s.Nodes))
	errs := make([]error, len(s.Nodes))
	var all sync.WaitGroup
	for i, node := range s.Nodes {
		if url, ok := node.(URL); ok {
			all.Go(func() { shown[i], errs[i] = url.probe(ctx) })
		} else {
			all.Go(func() { shown[i] = node.ProbePrimary(ctx) })
		}
	}
	all.Wait()
	s.Unanswered = map[string]error{}
	var list []witness.Running
	seen := map[string]bool{successor: true}
	for i, open := range shown {
		if errs[i] != nil {
			s.Unanswered[s.Nodes[i].String()] = errs[i]
		}
		if s.Recognizes(open) && !seen[open.ID] && !slices.Contains(s.Retired, open.node) {
			seen[open.ID] = true
			list = append(list, witness.Running{Service: open.ID, Address: s.Nodes[i].String()})
		}
	}
	return list
}

// ContactTimeout bounds a small request on a new connection, over a link that is not known.
// With a round trip of 300 ms, each lost packet of the handshakes costs a second or more.
const ContactTimeout = 8 * time.Second
