// Package didx509 resolves identifiers of the method did:x509 (github.com/microsoft/did-x509). Such
// an identifier pins an authority by its fingerprint, and has policies for the certificate of a
// signer below it. Errors speak of the signed message whose issuer the identifier is.
//
// The package is pure. It does not ask whether a certificate has expired or was revoked.
package didx509

import (
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"concordat/ledger/keys"
)

// Bounds of an identifier.
const (
	maxDID      = 1024 // bytes
	maxPolicies = 8
)

var errDID = errors.New("its issuer is not did:x509:0:HASH:FINGERPRINT::POLICY")

// ErrUnknownPolicy means that an identifier has a policy other than eku, subject and san.
var ErrUnknownPolicy = errors.New("its issuer has a policy that is not known here")

// Resolve returns the signer's certificate if the identifier names it. ders has that certificate
// and those above it, leaf first.
func Resolve(did string, ders [][]byte) (*x509.Certificate, error) {
	parts := strings.Split(did, "::")
	head := strings.Split(parts[0], ":")
	if len(did) > maxDID || len(parts) < 2 || len(parts)-1 > maxPolicies || len(head) != 5 ||
		strings.Join(head[:3], ":") != "did:x509:0" {
		return nil, errDID
	}
	chain, err := verifyX5Chain(ders)
	if err != nil {
		return nil, err
	}
	digest := didHashes[head[3]]
	if digest == nil {
		return nil, errDID
	}
	if !slices.ContainsFunc(chain[1:], func(c *x509.Certificate) bool {
		return base64.RawURLEncoding.EncodeToString(digest(c.Raw)) == head[4]
	}) {
		return nil, errors.New("its issuer names an authority that is not above the signer")
	}
	for _, policy := range parts[1:] {
		if err := checkDIDPolicy(chain[0], policy); err != nil {
			return nil, err
		}
	}
	return chain[0], nil
}

var didHashes = map[string]func([]byte) []byte{
	"sha256": func(b []byte) []byte { h := sha256.Sum256(b); return h[:] },
	"sha384": func(b []byte) []byte { h := sha512.Sum384(b); return h[:] },
	"sha512": func(b []byte) []byte { h := sha512.Sum512(b); return h[:] },
}

// verifyX5Chain checks that each certificate is issued by the next. Trust in the last one rests on
// the identifier, which pins it or one below it. The time of the check is the latest start of
// validity among them, so that a valid chain stays valid.
func verifyX5Chain(ders [][]byte) ([]*x509.Certificate, error) {
	chain := make([]*x509.Certificate, len(ders))
	var notBefore time.Time
	for i, der := range ders {
		cert, err := keys.ParseUntrustedCert(der)
		if err != nil {
			return nil, errors.New("x5chain has a certificate that cannot be used")
		}
		chain[i] = cert
		if cert.NotBefore.After(notBefore) {
			notBefore = cert.NotBefore
		}
	}
	if len(chain) < 2 {
		return nil, errors.New("x5chain has no authority above the signer")
	}
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: notBefore,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	options.Roots.AddCert(chain[len(chain)-1])
	for _, c := range chain[1 : len(chain)-1] {
		options.Intermediates.AddCert(c)
	}
	paths, err := chain[0].Verify(options)
	if err != nil {
		return nil, fmt.Errorf("x5chain does not verify: %w", err)
	}
	if !slices.ContainsFunc(paths, func(path []*x509.Certificate) bool {
		return slices.EqualFunc(path, chain, (*x509.Certificate).Equal)
	}) {
		return nil, errors.New("x5chain is not in order")
	}
	return chain, nil
}

// checkDIDPolicy checks one policy of an identifier against the signer's certificate.
func checkDIDPolicy(leaf *x509.Certificate, policy string) error {
	name, value, _ := strings.Cut(policy, ":")
	check := map[string]func(*x509.Certificate,
		[]string) bool{"eku": hasExtKeyUsage, "subject": hasSubject, "san": hasAltName}[name]
	if check == nil {
		return ErrUnknownPolicy
	}
	values := strings.Split(value, ":")
	for i, v := range values {
		plain, err := url.PathUnescape(v)
		if err != nil {
			return errDID
		}
		values[i] = plain
	}
	if !check(leaf, values) {
		return fmt.Errorf("the signer is not what its issuer demands (%s)", name)
	}
	return nil
}

// oidExtendedUsage is the extension of purposes, RFC 5280 section 4.2.1.12.
const oidExtendedUsage = "2.5.29.37"

func hasExtKeyUsage(leaf *x509.Certificate, want []string) bool {
	var purposes []asn1.ObjectIdentifier
	for _, ext := range leaf.Extensions {
		if ext.Id.String() == oidExtendedUsage {
			if rest, err := asn1.Unmarshal(ext.Value, &purposes); err != nil || len(rest) > 0 {
				return false
			}
		}
	}
	return len(want) == 1 && slices.ContainsFunc(purposes, func(id asn1.ObjectIdentifier) bool {
		return id.String() == want[0]
	})
}

// subjectOIDs has the short names of subjects, RFC 4514 section 3.
var subjectOIDs = map[string]string{
	"CN": "2.5.4.3", "C": "2.5.4.6", "L": "2.5.4.7", "ST": "2.5.4.8", "STREET": "2.5.4.9",
	"O": "2.5.4.10", "OU": "2.5.4.11",
}

// hasSubject takes pairs of a name, short or as an OID, and its value.
func hasSubject(leaf *x509.Certificate, pairs []string) bool {
	seen := map[string]bool{}
	for i := 0; i+1 < len(pairs); i += 2 {
		oid, ok := subjectOIDs[pairs[i]]
		if !ok {
			oid = pairs[i]
		}
		found := false
		for _, a := range leaf.Subject.Names {
			found = found || a.Type.String() == oid && a.Value == any(pairs[i+1])
		}
		if !found || seen[oid] {
			return false
		}
		seen[oid] = true
	}
	return len(pairs)%2 == 0
}

// hasAltName takes the kind of an alternative name and its value.
func hasAltName(leaf *x509.Certificate, want []string) bool {
	if len(want) != 2 {
		return false
	}
	switch want[0] {
	case "email":
		return slices.Contains(leaf.EmailAddresses, want[1])
	case "dns":
		return slices.Contains(leaf.DNSNames, want[1])
	case "uri":
		return slices.ContainsFunc(leaf.URIs, func(u *url.URL) bool {
			return u.String() == want[1]
		})
	}
	return false
}
