package gov

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/base/silence"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/nodeapi"
)

// identityTimeout is how long the question for the previous identity may make no progress. A draft
// needs no service.
const identityTimeout = 3 * time.Second

// completeIdentities asks the service for the identities that the flags leave open: its own in the
// place of its authority's, and in a recovery that of the service before.
func (m *actionBuilder) completeIdentities(ctx context.Context, spec *action.Action,
	draft *draftAction) error {
	for _, f := range spec.Fields {
		text, _ := draft.Args[f.Name].(string)
		if cert, _ := keys.ParseCertPEM([]byte(text)); f.Kind == action.Identity &&
			keys.IsAuthority(cert) {
			identity, err := m.fetchIdentity(ctx, text)
			if err != nil {
				return fmt.Errorf("--%s: that is the certificate of an authority, and no node shows a service that it certified: name the service's own: %w", f.Flag, err)
			}
			draft.Args[f.Name] = string(identity)
		}
	}
	const previous = "previous_service_identity"
	if spec.Name == action.Opening && draft.Args[previous] == nil {
		m.flags.ifConnected(func(service *client.Client) {
			if identity := fetchPreviousIdentity(ctx, service); identity != nil {
				draft.Args[previous] = string(keys.CertPEM(identity.Raw))
				fmt.Fprintf(m.Err, "the service says that it recovers service %s: --previous-identity names the one that you expect\n", keys.CertKeyID(identity))
			}
		})
	}
	return nil
}

// fetchIdentity returns the certificate of the service that an authority certified.
func (m *actionBuilder) fetchIdentity(ctx context.Context, authority string) ([]byte, error) {
	service, err := client.New(client.Options{URL: m.flags.URL, ServiceCert: []byte(authority)})
	if err != nil {
		return nil, err
	}
	defer service.Close()
	return service.ServiceCertificate(ctx)
}

// fetchPreviousIdentity returns the service that a recovery continues. It is nil if no recovery
// waits for a vote, or if the service does not answer.
func fetchPreviousIdentity(ctx context.Context, service *client.Client) *x509.Certificate {
	ctx, timer := silence.WithTimeout(ctx, identityTimeout)
	defer timer.Stop()
	var answer struct {
		nodeapi.Network
		Previous string `json:"previous_service_identity"`
	}
	if service.GetJSON(ctx, nodeapi.NetworkPath, &answer) != nil ||
		answer.Status != tables.ServiceRecovering ||
		service.GetJSON(ctx, "/node/service/previous_identity", &answer) != nil {
		return nil
	}
	cert, _ := keys.ParseCertPEM([]byte(answer.Previous))
	return cert
}
