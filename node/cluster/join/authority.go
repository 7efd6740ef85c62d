package join

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"slices"

	"concordat/ledger/base/retry"
	"concordat/ledger/keys"
	"concordat/node/nodeapi"
)

// ChooseService returns the certificate of the service to join, by those that the operator gave.
// Unless they are all of one service, it asks the target: its service must be one of them, or be
// certified by one. It waits while the target has no such certificate.
func ChooseService(ctx context.Context, c Config,
	given []*x509.Certificate) (*x509.Certificate, error) {
	if !slices.ContainsFunc(given, func(cert *x509.Certificate) bool {
		return keys.IsAuthority(cert) || keys.CertKeyID(cert) != keys.CertKeyID(given[0])
	}) {
		return given[0], nil
	}
	c.Roots = newCertPool(given...)
	for {
		body, err := fetchNetworkInfo(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("%w (the authority's certificate stands only for a service that members or their followers have opened)", err)
		}
		if cert := findService(body, given); cert != nil {
			return cert, nil
		}
		if err := retry.Sleep(ctx, c.RetryDelay); err != nil {
			return nil, err
		}
	}
}

// findService returns nil if an answer of /node/network fits none of the given certificates.
func findService(body []byte, given []*x509.Certificate) *x509.Certificate {
	var network nodeapi.Network
	_ = json.Unmarshal(body, &network) // what is missing fits nothing
	present, err := keys.ParseCertPEM([]byte(network.Cert))
	endorsements := []byte(network.Endorsements())
	for _, cert := range given {
		if certified := keys.CertifiedService(endorsements, cert); certified != nil {
			return certified
		}
		if err == nil && !keys.IsAuthority(cert) &&
			keys.CertKeyID(cert) == keys.CertKeyID(present) {
			return cert
		}
	}
	return nil
}
