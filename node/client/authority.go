package client

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"

	"concordat/ledger/keys"
)

// networkView is a part of nodeapi.Network, which would add governance to each client.
type networkView struct {
	Primary     string `json:"primary_id"`
	Cert        string `json:"service_certificate"`
	Authority   string `json:"ca_certificate"`
	Endorsement string `json:"ca_endorsement"`
	Announced   struct {
		Endorsement string `json:"ca_endorsement"`
	} `json:"announced_authority"`
}

// certifiedBy returns what an authority has certified by this answer, or nil.
func (v *networkView) certifiedBy(authority *x509.Certificate) *x509.Certificate {
	return keys.CertifiedService([]byte(v.Endorsement+v.Announced.Endorsement), authority)
}

// ServiceCertificate fetches the present certificate of the service, as PEM. Its key is that of a
// certificate that the client trusts, or one that a trusted authority certified.
func (c *Client) ServiceCertificate(ctx context.Context) ([]byte, error) {
	var network networkView
	if err := c.GetJSON(ctx, "/node/network", &network); err != nil {
		return nil, err
	}
	service, err := keys.ParseCertPEM([]byte(network.Cert))
	if err != nil {
		return nil, fmt.Errorf("GET /node/network: service_certificate: %w", err)
	}
	for _, trusted := range parseCerts(c.cert) {
		if keys.IsAuthority(trusted) {
			trusted = network.certifiedBy(trusted)
		}
		if trusted != nil && keys.CertKeyID(trusted) == keys.CertKeyID(service) {
			return []byte(network.Cert), nil
		}
	}
	return nil, errors.New("the node shows another service than the trusted one: wait until it has read the whole ledger, or ask another")
}

// AuthorityCertificate fetches the certificate of the authority that has certified the service, as
// PEM; nil if there is none. While two authorities overlap it has both. It is as trustworthy as the
// node that answers.
func (c *Client) AuthorityCertificate(ctx context.Context) ([]byte, error) {
	var network networkView
	if err := c.GetJSON(ctx, "/node/network", &network); err != nil {
		return nil, err
	}
	service, _ := keys.ParseCertPEM([]byte(network.Cert)) // nil after an error
	var text []byte
	for _, authority := range parseCerts([]byte(network.Authority)) {
		certified := network.certifiedBy(authority)
		if service != nil && certified != nil &&
			keys.CertKeyID(certified) == keys.CertKeyID(service) {
			text = append(text, keys.CertPEM(authority.Raw)...)
		}
	}
	return text, nil
}

// parseCerts returns the certificates of a PEM text, or none if one is damaged. No client is made
// with such a file.
func parseCerts(text []byte) []*x509.Certificate {
	list, _ := keys.ParseCertsPEM(text)
	return list
}
