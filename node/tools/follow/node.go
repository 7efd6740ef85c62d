package follow

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/cluster/boot"
	"concordat/node/nodeapi"
	"concordat/node/tools/follow/internal/running"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/recover/backup"
)

// Node is a node's interface with the operator feature LedgerChunkRead.
type Node struct {
	url  string
	conn atomic.Pointer[nodeConn]
}

// nodeConn has the connections to a node of one service.
type nodeConn struct {
	backup.Remote
	// writer has connections of its own. A backup forwards the reads of a connection that has
	// written, and would then claim the primary's commit.
	writer    *client.Client
	service   []byte
	openClaim atomic.Pointer[Claim] // nil until the node said that its service is open
	// seated is set once the node has shown that it is in no successor without a quorum of seats.
	seated atomic.Bool
}

// NewNode returns the node at an address, which is expected to be of a service.
func NewNode(url string, serviceCert []byte) (*Node, error) {
	n := &Node{url: url}
	return n, n.connectToService(serviceCert)
}

// connectToService makes a client for the nodes of a service. It ignores the dates in their
// certificates: the ledger proves itself, also if this machine's clock is wrong.
func (n *Node) connectToService(service []byte) error {
	o := client.Options{
		URL: n.url, ServiceCert: service, Expired: true, MaxAnswer: backup.MaxResponse,
	}
	reader, err := client.New(o)
	if err != nil {
		return err
	}
	writer, err := client.New(o)
	if err != nil {
		return err
	}
	conn := &nodeConn{Remote: backup.Remote{Client: reader}, writer: writer, service: service}
	old := n.conn.Swap(conn)
	if old != nil {
		old.close()
	}
	return nil
}

func (l *nodeConn) close() {
	l.Client.Close()
	l.writer.Close()
}

// retryAfterElection repeats a read once on a new connection if the node has ended the session, as
// it does after each election. That is no fault of the node, and what is committed stays so.
func retryAfterElection[T any](conn *nodeConn, read func() (T, error)) (T, error) {
	result, err := read()
	if e, ok := errors.AsType[*client.ServiceError](err); ok && e.Code == "SessionConsistencyLost" {
		conn.close() // the idle connections began in the old view too
		return read()
	}
	return result, err
}

func (n *Node) String() string { return n.url }

// Close ends idle connections.
func (n *Node) Close() { n.conn.Load().close() }

// Claim implements Source. A node of another service is asked which one that is, because a
// recovered service has a new certificate. Only its ledger can show whether it may be followed.
// A claim is always about one service, so an authority's certificate is not used for it.
func (n *Node) Claim(ctx context.Context) (Claim, error) {
	if conn := n.conn.Load(); !isAuthority(conn.service) {
		c, err := conn.fetchClaim(ctx)
		if !errors.As(err, new(x509.UnknownAuthorityError)) {
			return c, err
		}
	}
	service, err := client.ServiceOf(ctx, n.url)
	if errors.As(err, new(*url.Error)) {
		return Claim{}, err // it did not answer, which says nothing about its service
	}
	if err == nil && isAuthority(service) {
		err = errors.New("it names an authority as its service")
	}
	if err == nil {
		err = n.connectToService(service)
	}
	if err != nil {
		return Claim{}, fmt.Errorf("it is no node of the service: %w", err)
	}
	return n.conn.Load().fetchClaim(ctx)
}

func (l *nodeConn) fetchClaim(ctx context.Context) (Claim, error) {
	commit, err := retryAfterElection(l, func() (ledger.TxID, error) { return l.Committed(ctx) })
	if err != nil {
		return Claim{}, err
	}
	if c := l.openClaim.Load(); c != nil {
		return Claim{Commit: commit, Service: l.service, Began: c.Began, Open: true}, nil
	}
	var network nodeapi.Network
	if err := l.Client.GetJSON(ctx, nodeapi.NetworkPath, &network); err != nil {
		return Claim{}, err
	}
	c := Claim{Commit: commit, Service: l.service}
	// a node that joins a recovery shows the old service until it has read the whole ledger
	if verified.KeyID([]byte(network.Cert)) == verified.KeyID(l.service) {
		c.Began, _ = ledger.ParseTxID(network.Began) // old releases of CCF do not tell
		c.Open = network.Status == tables.ServiceOpen
	}
	if c.Open {
		l.openClaim.Store(&c)
	}
	if !l.seated.Load() && (c.Open || l.showsQuorum(ctx)) {
		l.seated.Store(true)
	}
	return c, nil
}

// showsQuorum reports whether a node's service waits for no more seats. One that does not serve the
// route has none.
func (l *nodeConn) showsQuorum(ctx context.Context) bool {
	var a boot.Answer
	if err := l.Client.GetJSON(ctx, boot.Path, &a); err != nil {
		return errors.As(err, new(*client.ServiceError))
	}
	return a.HasQuorum || a.Phase != boot.Successor && a.Phase != boot.Joining
}

// lacksQuorum reports whether a source may be a successor without a quorum of seats. Nodes pass
// over such a one. If the follower took its last entries, which may never have been committed, it
// would refuse the next successor.
func lacksQuorum(s Source) bool {
	n, isNode := s.(*Node)
	return isNode && !n.conn.Load().seated.Load()
}

// Entries implements Source.
func (n *Node) Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error) {
	return n.resume(ctx, new(backup.Transfer), from, maxEntry)
}

// resume implements resumableSource.
func (n *Node) resume(ctx context.Context, t *backup.Transfer, from ledger.Seqno,
	maxEntry int) ([]byte, error) {
	conn := n.conn.Load()
	return retryAfterElection(conn, func() ([]byte, error) {
		return conn.Resume(ctx, t, from, maxEntry)
	})
}

func (n *Node) edges(ctx context.Context) merkle.Edges { return n.conn.Load().Client.Edges(ctx) }

// fetchFirstEntry is Source.Entries for a caller that needs only the first.
func fetchFirstEntry(ctx context.Context, s Source, seqno ledger.Seqno,
	maxEntry int) ([]byte, error) {
	if n, isNode := s.(*Node); isNode {
		return n.conn.Load().FirstEntry(ctx, seqno, maxEntry)
	}
	return s.Entries(ctx, seqno, maxEntry)
}

// connTo returns clients that speak only to nodes which a service has endorsed.
func (n *Node) connTo(service string) (*nodeConn, error) {
	conn := n.conn.Load()
	if verified.KeyID(conn.service) != service {
		return nil, errors.New("the node has gone on to another service")
	}
	return conn, nil
}

func (n *Node) fetchApprovals(ctx context.Context,
	service string) (*witness.ApprovalStatus, []string, error) {
	c, err := n.connTo(service)
	if err != nil {
		return nil, nil, err
	}
	var mu sync.Mutex
	var nodes []string // of each redirection too
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		id := "" // no node has it
		if conn, ok := info.Conn.(*tls.Conn); ok {
			id = keys.CertKeyID(conn.ConnectionState().PeerCertificates[0])
		}
		mu.Lock()
		defer mu.Unlock()
		nodes = append(nodes, id)
	}}
	s, err := c.writer.RecoveryApprovals(httptrace.WithClientTrace(ctx, trace))
	mu.Lock()
	defer mu.Unlock()
	return s, slices.Clone(nodes), err
}

func (n *Node) sendApproval(ctx context.Context, service, member string, message []byte) error {
	c, err := n.connTo(service)
	if err != nil {
		return err
	}
	return c.writer.ApproveRecovery(ctx, member, message)
}

// ProbePrimary implements running.Prober.
func (n *Node) ProbePrimary(ctx context.Context) *running.Service {
	return running.URL(n.url).ProbePrimary(ctx)
}

// checkPrimary returns nil if a node's service is open, and the node knows a primary.
func checkPrimary(ctx context.Context, c *nodeConn) error {
	var network nodeapi.Network
	err := c.Client.GetJSON(ctx, nodeapi.NetworkPath, &network)
	if err == nil && !running.IsServing(&network) {
		err = client.ErrNoLeader
	}
	return err
}
