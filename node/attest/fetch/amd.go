package fetch

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"concordat/ledger/keys"
	"concordat/node/attest/snp"
)

// Kind is the interface of a server that has certificates of AMD's chips, named as in CCF's
// configuration.
type Kind string

// The kinds of servers.
const (
	Azure Kind = "Azure" // the cache for machines on Azure
	AMD   Kind = "AMD"   // AMD's own key distribution service
	THIM  Kind = "THIM"  // the host's own, on Azure
)

// Server is a server of one kind.
type Server struct {
	Kind Kind
	// URL is a host, or a scheme and a host; "" is the default of the kind.
	URL string
}

// defaultURLs has the default servers.
var defaultURLs = map[Kind]string{
	Azure: "https://global.acccache.azure.net", AMD: "https://kdsintf.amd.com",
	THIM: "http://169.254.169.254",
}

func (s Server) baseURL() (string, error) {
	def, ok := defaultURLs[s.Kind]
	switch {
	case !ok:
		return "", fmt.Errorf("%q is not a kind of server for AMD's certificates: want Azure, AMD or THIM", s.Kind)
	case s.URL == "":
		return def, nil
	case !strings.Contains(s.URL, "://"):
		scheme, _, _ := strings.Cut(def, "://")
		return scheme + "://" + strings.TrimRight(s.URL, "/"), nil
	}
	return strings.TrimRight(s.URL, "/"), nil
}

// SNPEndorsements gets the certificates above a report from the first server that has them.
func (f *Fetcher) SNPEndorsements(ctx context.Context, r *snp.Report,
	servers []Server) (*snp.Endorsements, error) {
	if r.Chip() == "" {
		return nil, errors.New("the host hides which processor this is (MASK_CHIP_ID), so its report cannot be verified")
	}
	if len(servers) == 0 {
		return nil, errors.New("no server is named that has this processor's certificates: set attestation.snp_endorsements_servers")
	}
	var errs []error
	for i, s := range servers {
		text, err := f.fetchAMDCerts(ctx, s, r, i < len(servers)-1)
		if err == nil {
			var e *snp.Endorsements
			if e, err = snp.ParseEndorsements(text); err == nil {
				return e, nil
			}
		}
		errs = append(errs, err)
	}
	return nil, fmt.Errorf("the certificates of this processor: %w", errors.Join(errs...))
}

func (f *Fetcher) fetchAMDCerts(ctx context.Context, s Server, r *snp.Report,
	hasFallback bool) ([]byte, error) {
	base, err := s.baseURL()
	if err != nil {
		return nil, err
	}
	switch s.Kind {
	case Azure:
		return f.fetchBody(ctx,
			request{url: fmt.Sprintf("%s/SevSnpVM/certificates/%s/%s?api-version=2020-10-15-preview", base, r.Chip(), r.TCB), validate: validateEndorsements, hasFallback: hasFallback})
	case THIM:
		return f.fetchBody(ctx, request{
			url: fmt.Sprintf("%s/metadata/THIM/amd/certification?platformId=%s&tcbVersion=%s",
				base, r.Chip(), r.TCB),
			header: map[string]string{"Metadata": "true"}, validate: validateEndorsements,
			hasFallback: hasFallback, hostMetadata: true,
		})
	}
	leaf, err := f.fetchBody(ctx, request{url: fmt.Sprintf("%s/vcek/v1/%s/%s?%s", base, r.Product,
		r.Chip(), formatTCBQuery(r)), validate: validateCertDER, hasFallback: hasFallback})
	if err != nil {
		return nil, err
	}
	chain, err := f.fetchBody(ctx, request{url: fmt.Sprintf("%s/vcek/v1/%s/cert_chain", base,
		r.Product), validate: validateCertPEM, hasFallback: hasFallback})
	if err != nil {
		return nil, err
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf}), chain...), nil
}

// validateEndorsements checks that a response has all three certificates. Whether its certificates
// are AMD's is verified with the report.
func validateEndorsements(body []byte) error {
	_, err := snp.ParseEndorsements(body)
	return err
}

func validateCertDER(body []byte) error {
	_, err := keys.ParseUntrustedCert(body)
	return err
}

func validateCertPEM(body []byte) error {
	_, err := keys.ParseCertPEM(body)
	return err
}

// formatTCBQuery returns the versions that the signing key was derived from, as parameters for
// AMD's server.
func formatTCBQuery(r *snp.Report) string {
	all := r.TCB.Levels(r.Product)
	var list []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, url.QueryEscape(name)+fmt.Sprintf("=%02d", all[name]))
	}
	return strings.Join(list, "&")
}

func (f *Fetcher) fetchBody(ctx context.Context, q request) ([]byte, error) {
	a, err := f.fetchCached(ctx, q)
	if err != nil {
		return nil, err
	}
	return a.Body, nil
}
