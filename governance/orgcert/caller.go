package orgcert

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// maxSubjectBytes keeps a subject within the claims of a proof.
const maxSubjectBytes = 1024

// Caller is the holder of a certificate that an organisation's authority has issued.
type Caller struct {
	Organisation, Subject string
	// Account depends on nothing but these two, so it outlasts keys, certificates and roots.
	Account string
	// Valid is the time in which all certificates of the chain are valid.
	Valid keys.Validity
	// Issuers are the other certificates of the chain, in PEM.
	Issuers []string
}

// Verify names the holder of a certificate. issuers are those that the client sent after it. All
// are in DER. The result holds throughout Caller.Valid, until a vote or a revocation.
func (a *Authorities) Verify(tx *kv.Tx, certDER []byte, issuers [][]byte,
	now time.Time) (*Caller, error) {
	sent, err := parseChain(append([][]byte{certDER}, issuers...))
	if err != nil {
		return nil, err
	}
	cert := sent[0]
	chain, owner, err := a.verifyChain(tx, cert, sent[1:], now)
	if err == nil {
		err = checkClientCert(cert)
	}
	if err != nil {
		return nil, err
	}
	c := &Caller{
		Organisation: owner, Subject: formatSubject(cert.Subject),
		Account: Account(owner, cert.Subject), Valid: keys.CertValidity(cert),
	}
	for _, issuer := range chain[1:] {
		c.Issuers = append(c.Issuers, string(keys.CertPEM(issuer.Raw)))
		if issuer.NotBefore.After(c.Valid.NotBefore) {
			c.Valid.NotBefore = issuer.NotBefore
		}
		if issuer.NotAfter.Before(c.Valid.NotAfter) {
			c.Valid.NotAfter = issuer.NotAfter
		}
	}
	return c, nil
}

// checkClientCert demands the usage for clients. Package x509 takes a certificate that names no
// usage for one with all, so whatever else the authority has issued could call.
func checkClientCert(cert *x509.Certificate) error {
	switch {
	case cert.IsCA:
		return errors.New("the certificate is an authority's: issue one with CA:FALSE")
	case !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth):
		return errNoClientUsage
	case cert.KeyUsage != 0 && cert.KeyUsage&x509.KeyUsageDigitalSignature == 0:
		return errors.New("the certificate's key may not sign: issue it with keyUsage=digitalSignature")
	case len(cert.Subject.Names) == 0 || len(cert.RawSubject) > maxSubjectBytes:
		return fmt.Errorf("the certificate needs a subject, of at most %d bytes", maxSubjectBytes)
	}
	return nil
}

// Account returns the account of the subject of a parsed certificate. It goes by the texts of the
// attributes, since authorities differ in how they encode them.
func Account(organisation string, subject pkix.Name) string {
	var netstrings []byte
	for _, attribute := range subject.Names {
		for _, text := range []string{attribute.Type.String(), fmt.Sprint(attribute.Value)} {
			netstrings = fmt.Appendf(netstrings, "%d:%s,", len(text), text)
		}
	}
	return fmt.Sprintf("org:%s:%x", organisation, sha256.Sum256(netstrings))
}

// attributeNames has the usual attributes of a subject, as OpenSSL names them.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.5": "serialNumber", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST",
	"2.5.4.10": "O", "2.5.4.11": "OU", "1.2.840.113549.1.9.1": "emailAddress",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// valueEscaper leaves no separator in a value, so an application can split a subject at its commas.
var valueEscaper = strings.NewReplacer(`\`, `\5C`, `,`, `\2C`, `=`, `\3D`, `+`, `\2B`)

// formatSubject returns the attributes from the last to the first. Applications compare this text,
// so it must not change with the release of Go, as that of package pkix may.
func formatSubject(subject pkix.Name) string {
	var parts []string
	for _, attribute := range slices.Backward(subject.Names) {
		name := attribute.Type.String()
		if short, known := attributeNames[name]; known {
			name = short
		}
		parts = append(parts, name+"="+valueEscaper.Replace(fmt.Sprint(attribute.Value)))
	}
	return strings.Join(parts, ",")
}
