package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
)

// timeless connects to nodes whose certificate has ended. A certificate can only be renewed through
// a node, and the only node may have such a certificate. The service's key must have signed it, and
// key and name must be right as always.
type timeless struct {
	conf     *tls.Config
	services []*x509.Certificate
}

// newTimeless trusts the certificates in a PEM file, as CertPool.AppendCertsFromPEM reads it.
func newTimeless(conf *tls.Config, service []byte) *timeless {
	t := &timeless{conf: conf}
	for block, rest := pem.Decode(service); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			t.services = append(t.services, cert)
		}
	}
	return t
}

// dial makes the transport's connections.
func (t *timeless) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	conf := t.conf.Clone()
	conf.InsecureSkipVerify = true // it would check the time too; its other checks are done here
	conf.VerifyConnection =
		func(s tls.ConnectionState) error { return t.verify(s.PeerCertificates[0], host) }
	conn, err := dialTLS(ctx, conf, network, address)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

func (t *timeless) verify(node *x509.Certificate, host string) error {
	if err := node.VerifyHostname(host); err != nil {
		return err
	}
	for _, service := range t.services {
		if node.CheckSignatureFrom(service) == nil {
			return nil
		}
	}
	return x509.UnknownAuthorityError{Cert: node}
}
