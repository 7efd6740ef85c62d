package client

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"concordat/ledger/keys"
)

// ServiceCertificate fetches the present certificate of the service, as PEM. Its key is that of a
// certificate that the client trusts, or one that a trusted authority certified.
func (c *Client) ServiceCertificate(ctx context.Context) ([]byte, error) {
	var network struct {
		Cert        string `json:"service_certificate"`
		Endorsement string `json:"ca_endorsement"`
	}
	if err := c.GetJSON(ctx, "/node/network", &network); err != nil {
		return nil, err
	}
	service, err := keys.ParseCertPEM([]byte(network.Cert))
	if err != nil {
		return nil, fmt.Errorf("GET /node/network: service_certificate: %w", err)
	}
	for _, trusted := range parseCerts(c.cert) {
		if keys.IsAuthority(trusted) {
			trusted = keys.CertifiedService([]byte(network.Endorsement), trusted)
		}
		if trusted != nil && keys.CertKeyID(trusted) == keys.CertKeyID(service) {
			return []byte(network.Cert), nil
		}
	}
	return nil, errors.New("the node shows another service than the trusted one: wait until it has read the whole ledger, or ask another")
}

// AuthorityCertificate fetches the certificate of the authority that has certified the service, as
// PEM; nil if there is none. It is as trustworthy as the node that answers.
func (c *Client) AuthorityCertificate(ctx context.Context) ([]byte, error) {
	var network struct {
		Cert        string `json:"service_certificate"`
		Authority   string `json:"ca_certificate"`
		Endorsement string `json:"ca_endorsement"`
	}
	if err := c.GetJSON(ctx, "/node/network", &network); err != nil {
		return nil, err
	}
	service, _ := keys.ParseCertPEM([]byte(network.Cert)) // each is nil after an error
	authority, _ := keys.ParseCertPEM([]byte(network.Authority))
	certified := keys.CertifiedService([]byte(network.Endorsement), authority)
	if service == nil || certified == nil || keys.CertKeyID(certified) != keys.CertKeyID(service) {
		return nil, nil
	}
	return keys.CertPEM(authority.Raw), nil
}

// parseCerts returns the certificates in a PEM file, as CertPool.AppendCertsFromPEM reads it.
func parseCerts(text []byte) (list []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			list = append(list, cert)
		}
	}
	return list
}
