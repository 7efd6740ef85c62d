package jscrypto

import (
	"bytes"
	"crypto/x509"
	"errors"
	"strings"
	"time"
)

var errBundle = errors.New("no certificate in the text")

// whitespace is allowed before each certificate of a bundle.
const whitespace = " \t\n\v\f\r"

// splitBundle splits a sequence of PEM certificates. It skips white space between them, and ignores
// text after the last one.
func splitBundle(text string) ([]*x509.Certificate, error) {
	if len(text) > maxPEMBytes {
		return nil, errBundle
	}
	var certs []*x509.Certificate
	for {
		text = strings.TrimLeft(text, whitespace)
		end := strings.Index(text, certificateEnd)
		if end < 0 {
			break
		}
		if len(certs) == maxBundleCerts {
			return nil, errBundle
		}
		end += len(certificateEnd)
		cert, err := parseCertificate(text[:end])
		if err != nil {
			return nil, err
		}
		certs = append(certs, cert)
		text = text[end:]
	}
	if len(certs) == 0 {
		return nil, errBundle
	}
	return certs, nil
}

// IsValidX509CertBundle reports whether text is a sequence of PEM certificates. Only blanks may
// come before the first. The empty text is valid.
func IsValidX509CertBundle(text string) bool {
	if text == "" {
		return true
	}
	_, err := splitBundle(text)
	return err == nil
}

// IsValidX509RootCACert reports whether text is one PEM certificate of an authority that has signed
// it itself. Before version 3 there is no mark for authorities, and the signature is enough.
func IsValidX509RootCACert(text string) bool {
	certs, err := splitBundle(text)
	if err != nil || len(certs) != 1 {
		return false
	}
	c := certs[0]
	signs := c.KeyUsage == 0 || c.KeyUsage&x509.KeyUsageCertSign != 0
	return (c.IsCA || c.Version == 1) && signs && bytes.Equal(c.RawSubject, c.RawIssuer) &&
		c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

// IsValidX509CertChain reports whether the first certificate of chain leads, through the others of
// chain, to one of trusted at the given time. A trusted intermediate is enough, even if it is the
// first certificate itself. As in CCF, a user's certificate that another one has issued cannot be
// its own trust anchor.
func IsValidX509CertChain(chain, trusted string, now time.Time) bool {
	certs, err := splitBundle(chain)
	if err != nil {
		return false
	}
	anchors, err := splitBundle(trusted)
	if err != nil {
		return false
	}
	target := certs[0]
	roots, others := x509.NewCertPool(), x509.NewCertPool()
	for _, c := range anchors {
		if isValidAnchor(c, target) {
			roots.AddCert(c)
		}
	}
	for _, c := range certs[1:] {
		others.AddCert(c)
	}
	_, err = target.Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: others, CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err == nil
}

// isValidAnchor reports whether a trusted certificate may be the end of target's chain. A root may.
// Others must be marked as authorities. The library checks that only for anchors above the target.
// And before version 3, where there is no such mark, it accepts a user's certificate.
func isValidAnchor(anchor, target *x509.Certificate) bool {
	return bytes.Equal(anchor.RawSubject, anchor.RawIssuer) ||
		anchor.Version >= 3 && (anchor.IsCA || !anchor.Equal(target))
}
