package join

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/keys"
	"concordat/node/nodeapi"
)

// Roots returns what verifies the nodes of a service, for Config.Roots. That is the certificate
// that the operator gave. If it has expired, it is the service's present one for the same key:
// after a renewal by the members' rule, the files of a machine that starts again are old.
//
// If the target has no such certificate, Run refuses it and says why.
func Roots(ctx context.Context, c Config, given *x509.Certificate, now time.Time) *x509.CertPool {
	if !now.After(given.NotAfter) {
		return newCertPool(given)
	}
	c.Log.Warn("join: command.service_certificate_file has expired: asking the target for the service's present certificate; put that into the file")
	byKey := *given
	byKey.NotAfter = now.AddDate(100, 0, 0)
	c.Roots = newCertPool(&byKey)
	body, err := fetchNetworkInfo(ctx, c)
	var network nodeapi.Network
	if err != nil || json.Unmarshal(body, &network) != nil {
		return newCertPool(given)
	}
	present, err := keys.ParseCertPEM([]byte(network.Cert))
	if err != nil || keys.CertKeyID(present) != keys.CertKeyID(given) {
		return newCertPool(given)
	}
	return newCertPool(present)
}

// fetchNetworkInfo asks the target for /node/network until it answers, or fails permanently.
func fetchNetworkInfo(ctx context.Context, c Config) ([]byte, error) {
	a := newJoinClient(c)
	for {
		body, err := httpGet(ctx, &c, c.Target, nodeapi.NetworkPath)
		if err == nil {
			return body, nil
		}
		if err := a.handleTransportError(ctx, err); err != nil {
			return nil, err
		}
		_ = retry.Sleep(ctx, c.RetryDelay) // the loop checks ctx
	}
}

func newCertPool(certs ...*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, cert := range certs {
		p.AddCert(cert)
	}
	return p
}
