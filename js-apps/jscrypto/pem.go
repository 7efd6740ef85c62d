package jscrypto

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// Limits of untrusted text.
const (
	maxPEMBytes    = 1 << 20 // a bundle of certificates
	maxKeyPEMBytes = 1 << 15 // one key; twice what 16384 bits of RSA need
	maxBundleCerts = 256
	// maxUsableRSABits is also OpenSSL's limit. Without it, one call with a modulus of a megabyte
	// would take minutes.
	maxUsableRSABits = 16384
)

const (
	certificateBegin = "-----BEGIN CERTIFICATE-----"
	certificateEnd   = "-----END CERTIFICATE-----"
)

var (
	errParsePEM   = errors.New("could not parse PEM")
	errInvalidRSA = errors.New("invalid RSA key")
)

// checkPEM refuses text without the beginning of a PEM block. The text may be a private key, so no
// error quotes it.
func checkPEM(text string) error {
	if len(text) > maxPEMBytes {
		return fmt.Errorf("PEM of %d bytes is over the limit of %d", len(text), maxPEMBytes)
	}
	if !strings.Contains(text, "-----BEGIN") {
		return errors.New("PEM constructed with non-PEM data")
	}
	return nil
}

// decodeFirstPEMBlock finds the first block of one of the given types and decodes it.
func decodeFirstPEMBlock(text string, types ...string) (blockType string, der []byte, err error) {
	if err := checkPEM(text); err != nil {
		return "", nil, err
	}
	if len(text) > maxKeyPEMBytes {
		return "", nil, fmt.Errorf("PEM of %d bytes is over the limit of %d",
			len(text), maxKeyPEMBytes)
	}
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return "", nil, errParsePEM
		}
		for _, t := range types {
			if block.Type == t {
				return block.Type, block.Bytes, nil
			}
		}
	}
}

func encodePEM(blockType string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: der}))
}

// certificateDER decodes a certificate as CCF's verifier does. Text that does not begin with the
// exact header line (after blanks, CR LF) is read as DER and so fails. Text after the first
// certificate is ignored. Other parsers skip a certificate with malformed lines and use the next
// one. Such a text is refused, since the two would use different certificates.
func certificateDER(text string) ([]byte, error) {
	body, ok := strings.CutPrefix(text, certificateBegin+"\n")
	if !ok {
		return nil, errors.New("OpenSSL error: not a certificate")
	}
	body, _, ok = strings.Cut(body, certificateEnd)
	if !ok {
		return nil, errors.New("OpenSSL error: PEM routines: bad end line")
	}
	der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
	if err != nil {
		return nil, fmt.Errorf("OpenSSL error: PEM routines: %w", err)
	}
	if block, _ := pem.Decode([]byte(text)); block == nil || !bytes.Equal(block.Bytes, der) {
		return nil, errors.New("OpenSSL error: PEM routines: bad end line")
	}
	if !looksLikeCertificate(der) {
		return nil, errors.New("OpenSSL error: asn1 encoding routines: not a certificate")
	}
	return der, nil
}

// looksLikeCertificate checks only the outer structure of RFC 5280 §4.1, so that certificates with
// keys unknown to Go also have ids.
func looksLikeCertificate(der []byte) bool {
	s, cert, tbs, alg := cryptobyte.String(der), cryptobyte.String(nil), cryptobyte.String(nil),
		cryptobyte.String(nil)
	var signature []byte
	return s.ReadASN1(&cert, asn1.SEQUENCE) && s.Empty() &&
		cert.ReadASN1(&tbs, asn1.SEQUENCE) && !tbs.Empty() &&
		cert.ReadASN1(&alg, asn1.SEQUENCE) &&
		cert.ReadASN1BitStringAsBytes(&signature) && cert.Empty()
}

// parseCertificate is certificateDER with a full parse.
func parseCertificate(text string) (*x509.Certificate, error) {
	der, err := certificateDER(text)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("OpenSSL error: %w", err)
	}
	return cert, checkRSASize(cert.PublicKey)
}

// PEMToID returns the hex SHA-256 of the DER form of a PEM certificate: the id of users and
// members.
func PEMToID(pemText string) (string, error) {
	if err := checkPEM(pemText); err != nil {
		return "", internalErrorf("Failed to parse PEM: %v", err)
	}
	der, err := certificateDER(pemText)
	if err != nil {
		return "", internalErrorf("Failed to parse PEM: %v", err)
	}
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:]), nil
}
