package join

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"

	"concordat/ledger/base/retry"
	"concordat/ledger/keys"
)

// CertifiedService asks the target for the certificate that an authority gave its service. It waits
// while the target is down, or has not read its whole ledger. c.Roots is not used.
func CertifiedService(ctx context.Context, c Config,
	authority *x509.Certificate) (*x509.Certificate, error) {
	c.Roots = newCertPool(authority)
	for {
		body, err := fetchNetworkInfo(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("%w (the authority's certificate stands only for a service that members or their followers have opened)", err)
		}
		var network struct {
			Endorsement string `json:"ca_endorsement"`
		}
		_ = json.Unmarshal(body, &network) // without an endorsement it asks again
		if cert := keys.CertifiedService([]byte(network.Endorsement), authority); cert != nil {
			return cert, nil
		}
		if err := retry.Sleep(ctx, c.RetryDelay); err != nil {
			return nil, err
		}
	}
}
