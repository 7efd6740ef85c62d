package node

import (
	"crypto/tls"
	"fmt"
	"io"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/http/server"
)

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

	selfSigned atomic.Pointer[string] // PEM
	// endorsed is true once a certificate by the service is committed: the service surely exists.
	endorsed atomic.Bool
}

// registerHooks registers the hooks for a new certificate of this node in the ledger.
func (c *certManager) registerHooks(state *kv.Store) {
	state.OnApply(tables.NodesEndorsedCerts, c.onApply)
	state.OnCommit(tables.NodesEndorsedCerts, c.onCommit)
	state.OnRollback(func(ledger.Seqno) { c.onRollback(state) })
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

// onApply makes signatures carry the newest certificate.
func (c *certManager) onApply(_ ledger.TxID, w ledger.MapWrites) {
	if pem, ok := c.findOwnRow(w); ok {
		c.signer.setEndorsedCert(pem)
	}
}

// onRollback makes signatures carry the previous certificate again if the newest one was never
// committed: auditors accept only certificates that the ledger has.
func (c *certManager) onRollback(state *kv.Store) {
	tx := state.Begin()
	defer tx.Release()
	if pem, ok := tables.EndorsedCerts.PEM(tx, c.id.node.ID()); ok {
		c.signer.setEndorsedCert([]byte(pem))
	}
}

// onCommit serves the committed certificate. The first time it also opens governance, since the
// service surely exists now. After that it renews the self-signed certificate to the same validity
// (docs/spec/governance.md, Nodes).
func (c *certManager) onCommit(_ ledger.TxID, w ledger.MapWrites) {
	pem, ok := c.findOwnRow(w)
	if !ok {
		return
	}
	cert, err := c.id.tlsCertificate(pem)
	if err != nil {
		c.fatal(fmt.Errorf("serving the endorsed certificate: %w", err))
		return
	}
	c.server.SetServiceCertificate(cert)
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

// tlsCertificate returns a certificate of the node's key for TLS. It has only the leaf, because
// clients have the service's certificate already.
func (id *nodeIdentity) tlsCertificate(pem []byte) (*tls.Certificate, error) {
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{
		Certificate: [][]byte{cert.Raw}, PrivateKey: id.node.ECDSA(), Leaf: cert,
	}, nil
}
