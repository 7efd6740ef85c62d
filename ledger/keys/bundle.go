package keys

import (
	"bytes"
	"crypto/x509"
	"fmt"
)

// maxBundleBytes bounds a file of several certificates. It holds a system's list of authorities.
const maxBundleBytes = 1 << 20

// SplitCertsPEM returns each certificate of a PEM text as a text of its own, in order. It reads
// none of them. A text with at most one is returned as it is, so the result is never empty.
func SplitCertsPEM(text []byte) (list [][]byte) {
	begin := []byte("-----BEGIN ")
	if len(text) > maxBundleBytes || bytes.Count(text, begin) < 2 {
		return [][]byte{text}
	}
	for _, block := range bytes.Split(text, begin)[1:] {
		if label, _, _ := bytes.Cut(block, []byte("-----")); bytes.HasSuffix(label,
			[]byte(pemCertificate)) {
			list = append(list, append(bytes.Clone(begin), block...))
		}
	}
	if len(list) < 2 {
		return [][]byte{text}
	}
	return list
}

// ParseCertsPEM reads all certificates of a PEM text: at least one. A damaged one is an error.
func ParseCertsPEM(text []byte) ([]*x509.Certificate, error) {
	certs, err := ParseBegunCertsPEM(text)
	if err == nil {
		err = CheckCertsBegun(text)
	}
	if err != nil {
		return nil, err
	}
	return certs, nil
}

// CheckCertsBegun refuses a text with a certificate that PEM readers would pass over: one whose
// BEGIN line is damaged, or that was saved as UTF-16 and then joined to other text.
func CheckCertsBegun(text []byte) error {
	begun, ended, narrow := 0, 0, bytes.ReplaceAll(text, []byte{0}, nil)
	for _, label := range []string{pemCertificate, "X509 CERTIFICATE", "TRUSTED CERTIFICATE"} {
		begun += bytes.Count(text, []byte("-----BEGIN "+label+"-----"))
		ended += bytes.Count(narrow, []byte("END "+label+"-----"))
	}
	if ended > begun {
		return fmt.Errorf("%w: %d certificates end in it, but only %d have a readable BEGIN line: copy the file again",
			ErrPEM, ended, begun)
	}
	return nil
}

// ParseBegunCertsPEM is ParseCertsPEM without CheckCertsBegun, for rows that earlier releases have
// stored.
func ParseBegunCertsPEM(text []byte) ([]*x509.Certificate, error) {
	texts := SplitCertsPEM(text)
	certs := make([]*x509.Certificate, len(texts))
	for i := range texts {
		cert, err := ParseCertPEM(texts[i])
		if err != nil && len(texts) > 1 {
			err = fmt.Errorf("certificate %d of %d: %w", i+1, len(texts), err)
		}
		if err != nil {
			return nil, err
		}
		certs[i] = cert
	}
	return certs, nil
}

// TryEach returns the first result that try gives without an error, for the trust anchors of one
// file in their order. Otherwise its error has each reason that differs from the one before.
func TryEach[Anchor, Result any](anchors []Anchor,
	try func(Anchor) (Result, error)) (Result, error) {
	var none Result
	var reasons, last error
	for i, anchor := range anchors {
		result, err := try(anchor)
		switch {
		case err == nil:
			return result, nil
		case reasons == nil:
			reasons = err
		case err.Error() != last.Error():
			reasons = fmt.Errorf("%w; under certificate %d of the file: %w", reasons, i+1, err)
		}
		last = err
	}
	if reasons == nil {
		return none, fmt.Errorf("%w: no %s found", ErrPEM, pemCertificate)
	}
	return none, reasons
}
