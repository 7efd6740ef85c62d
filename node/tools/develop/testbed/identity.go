package testbed

import (
	"crypto/elliptic"
	"crypto/rand"

	"concordat/ledger/keys"
)

// identity has the keys of the service and of its one node, and their certificates in PEM.
type identity struct {
	key, nodeKey   *keys.PrivateKey
	cert, nodeCert []byte
}

func newIdentity() (id identity, err error) {
	if id.key, err = keys.Generate(elliptic.P256(), rand.Reader); err != nil {
		return id, err
	}
	if id.nodeKey, err = keys.Generate(elliptic.P256(), rand.Reader); err != nil {
		return id, err
	}
	if id.cert, err = keys.ServiceCert(rand.Reader, id.key, "CN=Test", always); err != nil {
		return id, err
	}
	cert, err := keys.ParseCertPEM(id.cert)
	if err != nil {
		return id, err
	}
	csr, err := keys.NodeCSR(rand.Reader, id.nodeKey, "CN=Node", nil)
	if err != nil {
		return id, err
	}
	issuer := keys.Issuer{Key: id.key, Cert: cert}
	id.nodeCert, err = keys.EndorseNode(rand.Reader, csr, issuer, always)
	return id, err
}
