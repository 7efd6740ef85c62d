package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"

	"concordat/ledger/keys"
)

// maxChain is the most certificates that a node sends: while two authorities overlap.
const maxChain = 4

// expiredCertDialer connects to nodes whose certificate has expired. A certificate can only be
// renewed through a node, and the only node may have such a certificate. The service's key must
// have signed it, and key and name must be right as always.
type expiredCertDialer struct {
	conf     *tls.Config
	services []*x509.Certificate
}

// newExpiredCertDialer trusts the certificates in a PEM file.
func newExpiredCertDialer(conf *tls.Config, service []byte) *expiredCertDialer {
	return &expiredCertDialer{conf: conf, services: parseCerts(service)}
}

// dial makes the transport's connections.
func (d *expiredCertDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	conf := d.conf.Clone()
	conf.InsecureSkipVerify = true // it would check the time too; its other checks are done here
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		return d.verifyIgnoringExpiry(s.PeerCertificates, host)
	}
	conn, err := dialTLS(ctx, conf, network, address)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

func (d *expiredCertDialer) verifyIgnoringExpiry(chain []*x509.Certificate, host string) error {
	node := chain[0]
	if err := node.VerifyHostname(host); err != nil {
		return err
	}
	for _, service := range d.services {
		for _, endorsement := range chain[1:min(len(chain), maxChain)] {
			if keys.IsCertifiedBy(endorsement, service) {
				service = endorsement
			}
		}
		if !keys.IsAuthority(service) && node.CheckSignatureFrom(service) == nil {
			return nil
		}
	}
	return x509.UnknownAuthorityError{Cert: node}
}
