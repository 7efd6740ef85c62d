package node

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/serve/http/server"
)

// overlapPollInterval is how often the node checks whether an overlap of authorities has ended.
const overlapPollInterval = time.Second

// certManager serves this node's certificates: the one that the service endorsed, as the ledger
// has it, and the self-signed one, which gets the same validity.
type certManager struct {
	id     *nodeIdentity
	signer *rootSigner
	server *server.Server
	random io.Reader
	// options shape a self-signed certificate, and servesSelfSigned says whether an interface
	// serves it.
	options          func() (identityOptions, error)
	servesSelfSigned bool
	fatal            func(error)
	now              func() time.Time

	selfSigned atomic.Pointer[string] // PEM
	// endorsed is true once a certificate by the service is committed: the service surely exists.
	endorsed atomic.Bool

	// authority follows the row of tables.AuthorityTable, which may certify an earlier service.
	authority certHistory
	// chain has the parts of what Service interfaces serve. Hooks change it.
	chain struct {
		sync.Mutex
		own       *tls.Certificate // nil until it is committed
		authority string           // PEM, see authorityChain
	}
	// certified is the authority's certificate for this node's service, nil if there is none.
	certified atomic.Pointer[x509.Certificate]
}

// registerHooks registers the hooks for a new certificate of this node in the ledger.
func (c *certManager) registerHooks(state *kv.Store) {
	state.OnApply(tables.NodesEndorsedCerts, c.onApply)
	state.OnCommit(tables.NodesEndorsedCerts, c.onCommit)
	state.OnApply(tables.AuthorityTable, c.onAuthorityApplied)
	state.OnCommit(tables.AuthorityTable, func(id ledger.TxID, _ ledger.MapWrites) {
		c.authority.dropReplaced(id.Seqno)
	})
	state.OnRollback(c.onRollback)
}

// findOwnRow returns this node's row in a map's writes.
func (c *certManager) findOwnRow(w ledger.MapWrites) ([]byte, bool) {
	for _, write := range w.Writes {
		if string(write.Key) == c.id.node.ID() {
			return write.Value, true
		}
	}
	return nil, false
}

// onApply makes later signatures carry the newest certificate.
func (c *certManager) onApply(id ledger.TxID, w ledger.MapWrites) {
	if pem, ok := c.findOwnRow(w); ok {
		c.signer.endorsed.add(id.Seqno, pem)
	}
}

// onRollback makes signatures carry the previous certificate again if the newest one was never
// committed: auditors accept only certificates that the ledger has.
func (c *certManager) onRollback(to ledger.Seqno) {
	c.signer.endorsed.rollBack(to)
	c.authority.rollBack(to)
	c.serveAuthority()
}

// onAuthorityApplied serves the authority's certificate for the service. It does not wait for the
// commit, which opens the application: so no client finds that open without it.
func (c *certManager) onAuthorityApplied(id ledger.TxID, w ledger.MapWrites) {
	row, _ := ledger.WriteSet{w}.Single(tables.AuthorityTable)
	c.authority.add(id.Seqno, row)
	c.serveAuthority()
}

// authorityChain returns what follows a node's certificate. In an overlap, clients of the former
// authority need only the first. OpenSSL tries no second path, so it gets to the new authority by
// the link. Go counts the link against the length of the path, and takes the last.
func authorityChain(row []byte, now time.Time) string {
	var certs tables.AuthorityCerts
	_ = jsondoc.Unmarshal(row, &certs) // no row, or a bad one, certifies nothing
	if former := certs.Overlap(now); former != nil && former.ServiceCert != "" {
		return former.ServiceCert + former.Link + certs.ServiceCert
	}
	return certs.ServiceCert
}

// serveAuthority serves the chain that is due. Time alone ends an overlap, so it is also polled.
func (c *certManager) serveAuthority() {
	c.chain.Lock()
	defer c.chain.Unlock()
	if text := authorityChain(c.authority.newest(), c.now()); text != c.chain.authority {
		c.chain.authority = text
		c.serveChainLocked()
	}
}

func (c *certManager) setOwn(cert *tls.Certificate) {
	c.chain.Lock()
	defer c.chain.Unlock()
	c.chain.own = cert
	c.serveChainLocked()
}

// serveChainLocked serves the node's certificate, and after it the authority's chain for the
// service, if that service signed the first.
func (c *certManager) serveChainLocked() {
	if c.chain.own == nil {
		return
	}
	served := *c.chain.own
	var certified *x509.Certificate
	chain, err := keys.ParseCertsPEM([]byte(c.chain.authority))
	if err == nil && served.Leaf.CheckSignatureFrom(chain[0]) == nil {
		certified, served.Certificate = chain[0], [][]byte{served.Leaf.Raw}
		for _, cert := range chain {
			served.Certificate = append(served.Certificate, cert.Raw)
		}
	}
	c.certified.Store(certified)
	c.server.SetServiceCertificate(&served)
}

// onCommit serves the committed certificate. The first time it also opens governance, since the
// service surely exists now. After that it renews the self-signed certificate to the same validity
// (docs/spec/governance.md, Nodes).
func (c *certManager) onCommit(id ledger.TxID, w ledger.MapWrites) {
	pem, ok := c.findOwnRow(w)
	if !ok {
		return
	}
	c.signer.endorsed.dropReplaced(id.Seqno)
	cert, err := c.id.tlsCertificate(pem)
	if err != nil {
		c.fatal(fmt.Errorf("serving the endorsed certificate: %w", err))
		return
	}
	c.setOwn(cert)
	if c.endorsed.Swap(true) {
		if err := c.renewSelfSigned(pem); err != nil {
			c.fatal(fmt.Errorf("renewing the self-signed certificate: %w", err))
		}
	}
}

func (c *certManager) renewSelfSigned(endorsed []byte) error {
	like, err := keys.ParseCertPEM(endorsed)
	if err != nil {
		return err
	}
	o, err := c.options()
	if err != nil {
		return err
	}
	pem, err := keys.NodeSelfCert(c.random, c.id.node, o.nodeSubject, o.sans,
		keys.CertValidity(like), c.id.clientExtensions...)
	if err != nil {
		return err
	}
	return c.serveSelfSigned(pem)
}

func (c *certManager) serveSelfSigned(pem []byte) error {
	cert, err := c.id.tlsCertificate(pem)
	if err != nil {
		return err
	}
	text := string(pem)
	c.selfSigned.Store(&text)
	c.server.SetNodeCertificate(cert)
	return nil
}

// servedSelfSigned returns the self-signed certificate, "" if no interface serves it.
func (c *certManager) servedSelfSigned() string {
	if !c.servesSelfSigned {
		return ""
	}
	return *c.selfSigned.Load()
}

// tlsCertificate returns a certificate of the node's key for TLS. It has only the leaf.
func (id *nodeIdentity) tlsCertificate(pem []byte) (*tls.Certificate, error) {
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{
		Certificate: [][]byte{cert.Raw}, PrivateKey: id.node.ECDSA(), Leaf: cert,
	}, nil
}
