package snp

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"embed"
	"encoding/asn1"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"concordat/ledger/keys"
)

// Roots has the trusted root certificates (ARK) of each product.
type Roots map[Product][]*x509.Certificate

//go:embed amd
var amdRootFiles embed.FS

// AMD returns the roots of AMD's key distribution service (kdsintf.amd.com), as of 2026.
var AMD = sync.OnceValue(func() Roots {
	roots := Roots{}
	for _, p := range []Product{Milan, Genoa, Turin} {
		text, err := amdRootFiles.ReadFile("amd/" + strings.ToLower(string(p)) + ".pem")
		if err != nil {
			panic("snp: a root is not in the binary: " + err.Error())
		}
		cert, err := keys.ParseCertPEM(text)
		if err != nil {
			panic("snp: a root in the binary is no certificate: " + err.Error())
		}
		roots[p] = append(roots[p], cert)
	}
	return roots
})

// isTrustedRoot reports whether a certificate is a root of the product. A renewed one counts if it
// has the same key, which is what CCF pins, too.
func (r Roots) isTrustedRoot(p Product, cert *x509.Certificate) bool {
	for _, root := range r[p] {
		if root.Equal(cert) {
			return true
		}
		if string(root.RawSubjectPublicKeyInfo) == string(cert.RawSubjectPublicKeyInfo) &&
			cert.CheckSignatureFrom(cert) == nil {
			return true
		}
	}
	return false
}

// verifyX5Chain checks the certificates up to the product's root, at a time.
func (e *Endorsements) verifyChain(p Product, roots Roots, now time.Time) error {
	if !roots.isTrustedRoot(p, e.Root) {
		return fmt.Errorf("SEV-SNP: the endorsements do not end in AMD's root for %s", p)
	}
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	options.Roots.AddCert(e.Root)
	options.Intermediates.AddCert(e.Intermediate)
	chains, err := e.Leaf.Verify(options)
	if err != nil {
		return fmt.Errorf("SEV-SNP: the endorsements do not verify: %w", err)
	}
	if len(chains[0]) != 3 {
		return errors.New("SEV-SNP: the endorsements are not a chain of three")
	}
	return nil
}

// checkRevocation checks AMD's certificate for the product against the lists that its root signed.
// Keys of chips are not revoked: their version becomes outdated (KDS specification).
func (e *Endorsements) checkRevocation(lists []*x509.RevocationList, now time.Time) error {
	covered := len(lists) == 0
	for _, list := range lists {
		if list.CheckSignatureFrom(e.Root) != nil {
			continue // another product's
		}
		covered = true
		if now.After(list.NextUpdate) || now.Before(list.ThisUpdate) {
			return errors.New("SEV-SNP: the list of revoked certificates has expired or is not valid yet: get AMD's newest")
		}
		for _, r := range list.RevokedCertificateEntries {
			if r.SerialNumber.Cmp(e.Intermediate.SerialNumber) == 0 {
				return errors.New("SEV-SNP: AMD revoked the certificate that endorses the processor's key")
			}
		}
	}
	if !covered {
		return errors.New("SEV-SNP: none of the lists of revoked certificates is AMD's for this product")
	}
	return nil
}

// Extensions of the leaf (VCEK Certificate and KDS Interface Specification, tables 10
// and 11), below 1.3.6.1.4.1.3704.1.
const (
	extVersion = "3."
	extHWID    = "4"
	extCSP     = "5"
	extPrefix  = "1.3.6.1.4.1.3704.1."
)

// tcbExtensions has the extension for each byte of a TCB version. go-sev-guest refuses the last two
// of Turin, and its short chip id, so this package has its own table.
var tcbExtensions = map[Product][8]string{
	Milan: {"1", "2", "4", "5", "6", "7", "3", "8"},
	Genoa: {"1", "2", "4", "5", "6", "7", "3", "8"},
	Turin: {"9", "1", "2", "3", "5", "6", "7", "8"},
}

// leafExtensions is AMD's statement about the signing key.
type leafExtensions struct {
	tcb  TCB
	chip []byte // of a VCEK
	csp  bool   // of a VLEK
}

func (e *Endorsements) parseLeafExtensions(p Product) (*leafExtensions, error) {
	values := map[string][]byte{}
	for _, ext := range e.Leaf.Extensions {
		name, ok := strings.CutPrefix(ext.Id.String(), extPrefix)
		if !ok {
			continue
		}
		if _, twice := values[name]; twice {
			return nil, errors.New("SEV-SNP: the certificate of the processor has an extension twice")
		}
		values[name] = ext.Value
	}
	out := &leafExtensions{
		chip: parseOctetString(values[extHWID], p.chipSize()), csp: values[extCSP] != nil,
	}
	for i, name := range tcbExtensions[p] {
		var n int
		rest, err := asn1.Unmarshal(values[extVersion+name], &n)
		if err != nil || len(rest) > 0 || n < 0 || n > 255 {
			return nil, fmt.Errorf("SEV-SNP: the certificate of the processor does not say which versions it is for (%s%s%s)", extPrefix, extVersion, name)
		}
		out.tcb[i] = byte(n)
	}
	return out, nil
}

// parseOctetString returns the content of an octet string. AMD leaves out its head.
func parseOctetString(value []byte, size int) []byte {
	var inner []byte
	if len(value) == size {
		return value
	}
	if rest, err := asn1.Unmarshal(value, &inner); err != nil || len(rest) > 0 ||
		len(inner) != size {
		return nil
	}
	return inner
}

// leafKey returns the key of the leaf, which has the same curve for all products.
func (e *Endorsements) leafKey() (*ecdsa.PublicKey, error) {
	key, ok := e.Leaf.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P384() {
		return nil, errors.New("SEV-SNP: the key of the processor is not on P-384")
	}
	return key, nil
}
