package receipt

import (
	"bytes"
	"crypto/x509"
	"fmt"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// AuthorityTable has the certificates of a service's certificate authority.
const AuthorityTable = "public:ccf.internal.concordat.certificate_authority"

// AuthorityEndorsement returns the authority's certificate for the key of a service from a row of
// AuthorityTable, as PEM, or "". After an overlap began, that of the former authority follows it.
// Neither is verified.
func AuthorityEndorsement(row []byte) string {
	doc, err := jsondoc.Parse(row)
	if err != nil {
		return ""
	}
	text, _ := doc.Get("service_cert").Str()
	former, _ := doc.Get("former").Get("service_cert").Str()
	return text + former
}

// resolveService returns the certificate of the service that must vouch for a receipt. That is the
// trusted one, or for an authority the endorsement that came with the receipt, as PEM.
func (o *Options) resolveService(trusted *x509.Certificate,
	endorsement []byte) (*x509.Certificate, error) {
	if !keys.IsAuthority(trusted) {
		return trusted, nil
	}
	if len(endorsement) == 0 {
		return nil, fmt.Errorf("%w: it has no certificate by an authority: fetch it again, or verify it with the certificate of the service", ErrInvalid)
	}
	service, err := keys.ParseCertPEM(endorsement)
	if err != nil {
		return nil, fmt.Errorf("%w: ca_endorsement: %w", ErrMalformed, err)
	}
	return service, o.Memory.verifyOnce(keys.CacheKey([]byte(AuthorityTable), trusted.Raw,
		service.Raw), func() error {
		if keys.IsCertifiedBy(service, trusted) {
			return nil
		}
		hint := ""
		if bytes.Equal(service.RawIssuer, trusted.RawSubject) {
			hint = ": if members have changed the authority, use the one of the receipt's time, such as former_ca_cert.pem, or fetch the receipt again after the overlap"
		}
		return fmt.Errorf("%w: this authority has not certified its service%s", ErrInvalid, hint)
	})
}

// resolveCOSESigner is resolveService for a COSE receipt. Under an authority the signer may be an
// earlier service that the certified one endorses, and then older is 1.
func (o *Options) resolveCOSESigner(trusted *x509.Certificate,
	r *cose.Receipt) (signer *x509.Certificate, older int, err error) {
	if !keys.IsAuthority(trusted) {
		return trusted, 0, nil
	}
	var endorsement []byte
	chain := r.SignerChain()
	if len(chain) > 0 {
		endorsement = keys.CertPEM(chain[len(chain)-1])
	}
	service, err := o.resolveService(trusted, endorsement)
	if err != nil || len(chain) == 1 {
		return service, 0, err
	}
	signer, err = keys.ParseUntrustedCert(chain[0])
	if err != nil {
		return nil, 0, fmt.Errorf("%w: x5chain: %w", ErrMalformed, err)
	}
	// A service also signs the certificates of its nodes, which may not sign in its name.
	if !signer.IsCA || verifyIssuedBy(signer, service) != nil || !isValidAt(service, o.At) {
		return nil, 0, fmt.Errorf("%w: the certified service does not endorse its signer as an earlier service", ErrInvalid)
	}
	return signer, 1, nil
}
