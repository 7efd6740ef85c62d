package follow

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/backup"
)

// Node is a node's interface with the operator feature LedgerChunkRead.
type Node struct {
	url  string
	conn atomic.Pointer[nodeConn]
}

// nodeConn has the connections to a node of one service.
type nodeConn struct {
	backup.Remote
	service   []byte
	openClaim atomic.Pointer[Claim] // nil until the node said that its service is open
}

// NewNode returns the node at an address, which is expected to be of a service.
func NewNode(url string, serviceCert []byte) (*Node, error) {
	n := &Node{url: url}
	return n, n.connectToService(serviceCert)
}

// connectToService makes a client for the nodes of a service. It ignores the dates in their
// certificates: the ledger proves itself, also if this machine's clock is wrong.
func (n *Node) connectToService(service []byte) error {
	c, err := client.New(client.Options{
		URL: n.url, ServiceCert: service, Expired: true, MaxAnswer: backup.MaxResponse,
	})
	if err != nil {
		return err
	}
	conn := &nodeConn{Remote: backup.Remote{Client: c}, service: service}
	old := n.conn.Swap(conn)
	if old != nil {
		old.Client.Close()
	}
	return nil
}

func (n *Node) String() string { return n.url }

// Close ends idle connections.
func (n *Node) Close() { n.conn.Load().Client.Close() }

// Claim implements Source. A node of another service is asked which one that is, because a
// recovered service has a new certificate. Only its ledger can show whether it may be followed.
func (n *Node) Claim(ctx context.Context) (Claim, error) {
	c, err := n.conn.Load().fetchClaim(ctx)
	if !errors.As(err, new(x509.UnknownAuthorityError)) {
		return c, err
	}
	service, err := client.ServiceOf(ctx, n.url)
	if err == nil {
		err = n.connectToService(service)
	}
	if err != nil {
		return Claim{}, fmt.Errorf("it is no node of the service: %w", err)
	}
	return n.conn.Load().fetchClaim(ctx)
}

func (l *nodeConn) fetchClaim(ctx context.Context) (Claim, error) {
	commit, err := l.Committed(ctx)
	if err != nil {
		return Claim{}, err
	}
	if c := l.openClaim.Load(); c != nil {
		return Claim{Commit: commit, Service: l.service, Began: c.Began, Open: true}, nil
	}
	var network struct {
		Began  string               `json:"current_service_create_txid"`
		Cert   string               `json:"service_certificate"`
		Status tables.ServiceStatus `json:"service_status"`
	}
	if err := l.Client.GetJSON(ctx, "/node/network", &network); err != nil {
		return Claim{}, err
	}
	c := Claim{Commit: commit, Service: l.service}
	// a node that joins a recovery shows the old service until it has read the whole ledger
	if keyID([]byte(network.Cert)) == keyID(l.service) {
		c.Began, _ = ledger.ParseTxID(network.Began) // old releases of CCF do not tell
		c.Open = network.Status == tables.ServiceOpen
	}
	if c.Open {
		l.openClaim.Store(&c)
	}
	return c, nil
}

// Entries implements Source.
func (n *Node) Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error) {
	return n.conn.Load().Entries(ctx, from, maxEntry)
}
