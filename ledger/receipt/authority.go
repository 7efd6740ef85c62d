package receipt

import (
	"crypto/x509"
	"fmt"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// AuthorityTable has the certificates of a service's certificate authority.
const AuthorityTable = "public:ccf.internal.concordat.certificate_authority"

// AuthorityEndorsement returns the authority's certificate for the key of a service from a row of
// AuthorityTable, as PEM, or "". It is not verified.
func AuthorityEndorsement(row []byte) string {
	doc, err := jsondoc.Parse(row)
	if err != nil {
		return ""
	}
	text, _ := doc.Get("service_cert").Str()
	return text
}

// resolveService returns the certificate of the service that must vouch for a receipt. That is the
// trusted one, or for an authority the endorsement that came with the receipt, as PEM.
func (o *Options) resolveService(trusted *x509.Certificate,
	endorsement []byte) (*x509.Certificate, error) {
	if !keys.IsAuthority(trusted) {
		return trusted, nil
	}
	if len(endorsement) == 0 {
		return nil, fmt.Errorf("%w: it has no certificate by an authority: fetch it again as JSON, or verify it with the certificate of the service", ErrInvalid)
	}
	service, err := keys.ParseCertPEM(endorsement)
	if err != nil {
		return nil, fmt.Errorf("%w: ca_endorsement: %w", ErrInvalid, err)
	}
	return service, o.Memory.verifyOnce(keys.CacheKey([]byte(AuthorityTable), trusted.Raw,
		service.Raw), func() error {
		if !keys.IsCertifiedBy(service, trusted) {
			return fmt.Errorf("%w: this authority has not certified its service", ErrInvalid)
		}
		return nil
	})
}

// signerCertPEM returns the endorsement in a COSE receipt, or nil.
func signerCertPEM(r *cose.Receipt) []byte {
	if der := r.SignerCert(); der != nil {
		return keys.CertPEM(der)
	}
	return nil
}
