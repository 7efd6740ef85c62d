package dcap

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
)

// CRL is a list of revoked certificates.
type CRL struct{ *x509.RevocationList }

var (
	errCRL        = errors.New("a list of revoked certificates must be DER, PEM, or DER in hexadecimal digits")
	errPartialCRL = errors.New("a list of revoked certificates has a critical extension, so it may be incomplete")
)

// ParseCRL reads a list in the forms of Intel's service, its cache and its library: DER, PEM, or
// the hexadecimal digits of DER, all in one case. A zero may follow, as in C strings.
func ParseCRL(b []byte) (*CRL, error) {
	if len(b) > MaxText {
		return nil, fmt.Errorf("%d bytes of revoked certificates, at most %d", len(b), MaxText)
	}
	der := b
	switch {
	case bytes.HasPrefix(b, []byte("-----")):
		blocks, err := decodeStrictPEM(b, "X509 CRL", 1)
		if err != nil || len(blocks) != 1 {
			return nil, errCRL
		}
		der = blocks[0]
	case bytes.HasPrefix(b, []byte("30")):
		text := bytes.TrimSuffix(b, []byte{0})
		if !bytes.Equal(text, bytes.ToUpper(text)) && !bytes.Equal(text, bytes.ToLower(text)) {
			return nil, errCRL
		}
		var err error
		if der, err = hex.AppendDecode(nil, text); err != nil {
			return nil, errCRL
		}
	}
	list, err := x509.ParseRevocationList(der)
	// x509 ignores trailing bytes
	if err != nil || len(bytes.TrimPrefix(der[len(list.Raw):], []byte{0})) > 0 {
		return nil, errCRL
	}
	if slices.ContainsFunc(list.Extensions, func(e pkix.Extension) bool { return e.Critical }) {
		// RFC 5280, section 5.2: without knowing such an extension one must not rely on the list
		return nil, errPartialCRL
	}
	return &CRL{list}, nil
}

// VerifyIssuer checks that this authority made the list.
func (l *CRL) VerifyIssuer(authority *x509.Certificate) error {
	if !bytes.Equal(l.RawIssuer, authority.RawSubject) {
		return fmt.Errorf("the list of revoked certificates is of %.64q, not of %.64q",
			l.Issuer.CommonName, authority.Subject.CommonName)
	}
	if err := l.CheckSignatureFrom(authority); err != nil {
		return fmt.Errorf("the list of revoked certificates is not signed by %.64q",
			authority.Subject.CommonName)
	}
	return nil
}

// CheckNotRevoked refuses a certificate that is on the list.
func (l *CRL) CheckNotRevoked(cert *x509.Certificate) error {
	for i := range l.RevokedCertificateEntries {
		if l.RevokedCertificateEntries[i].SerialNumber.Cmp(cert.SerialNumber) == 0 {
			return fmt.Errorf("the certificate %.64q was revoked", cert.Subject.CommonName)
		}
	}
	return nil
}
