package orgcert

import (
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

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
	h, err := findHolder(tx, owner, cert)
	if err != nil {
		return nil, err
	}
	c := &Caller{
		Organisation: owner, Subject: h.format(), Account: h.account(owner),
		Valid: keys.CertValidity(cert),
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
	}
	return nil
}
