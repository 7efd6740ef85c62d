package snp

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/ledger/keys"
)

// maxEndorsements bounds endorsements, in bytes; three certificates take 7 KiB.
const maxEndorsements = 64 << 10

// spaces are allowed between and in PEM blocks.
const spaces = " \t\r\n"

// Endorsements has the certificates above a report: of the key that signed it (VCEK or VLEK), of
// AMD's key for the product (ASK or ASVK), and of AMD's root (ARK).
type Endorsements struct {
	Leaf, Intermediate, Root *x509.Certificate
	// TCB is the version that the certificates are for, as claimed by their sender, in the form of
	// TCB.String; "" if there is no claim.
	TCB string
}

// azureEndorsements is the JSON that Azure gives a container group (host-amd-cert-base64), and that
// its cache returns.
type azureEndorsements struct {
	Leaf  string `json:"vcekCert"`
	Chain string `json:"certificateChain"`
	TCB   string `json:"tcbm"`
}

// ParseEndorsements reads three certificates in PEM, as in nodes.info, or Azure's JSON around them,
// plain or in base64.
func ParseEndorsements(b []byte) (*Endorsements, error) {
	if len(b) > maxEndorsements {
		return nil, fmt.Errorf("SEV-SNP: endorsements have at most %d bytes, not %d",
			maxEndorsements, len(b))
	}
	text := bytes.Trim(b, spaces)
	if decoded, err := base64.StdEncoding.Strict().DecodeString(string(text)); err == nil &&
		len(decoded) > 0 {
		text = bytes.Trim(decoded, spaces)
	}
	if len(text) == 0 || text[0] != '{' {
		return parsePEM(text)
	}
	var a azureEndorsements
	if err := json.Unmarshal(text, &a); err != nil {
		return nil, errors.New("SEV-SNP: the endorsements are neither PEM nor the JSON of Azure")
	}
	e, err := parsePEM([]byte(a.Leaf + "\n" + a.Chain))
	if err != nil {
		return nil, err
	}
	e.TCB, err = parseTCB(a.TCB)
	return e, err
}

// parseTCB converts a version to the form of TCB.String: Azure writes it in upper case.
func parseTCB(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	v, err := hex.DecodeString(s)
	if err != nil || len(v) != len(TCB{}) {
		return "", errors.New("SEV-SNP: the endorsed TCB is not 16 hexadecimal digits")
	}
	return hex.EncodeToString(v), nil
}

// parsePEM reads three certificates, and accepts no other text.
func parsePEM(text []byte) (*Endorsements, error) {
	var certs []*x509.Certificate
	reencoded := make([]byte, 0, len(text))
	for rest := text; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		cert, err := keys.ParseUntrustedCert(block.Bytes)
		if block.Type != "CERTIFICATE" || err != nil {
			return nil, errors.New("SEV-SNP: one of the endorsements is a certificate that cannot be used")
		}
		certs = append(certs, cert)
		reencoded = append(reencoded, keys.CertPEM(cert.Raw)...)
	}
	if len(certs) != 3 {
		return nil, fmt.Errorf("SEV-SNP: a report has 3 endorsement certificates, not %d",
			len(certs))
	}
	if !bytes.Equal(stripSpaces(reencoded), stripSpaces(text)) {
		return nil, errors.New("SEV-SNP: the endorsements have more than three certificates")
	}
	return &Endorsements{Leaf: certs[0], Intermediate: certs[1], Root: certs[2]}, nil
}

// stripSpaces removes the characters that may differ between two texts of the same PEM.
func stripSpaces(b []byte) []byte {
	return slices.DeleteFunc(slices.Clone(b), func(c byte) bool {
		return strings.IndexByte(spaces, c) >= 0
	})
}

// PEM returns the form that nodes.info has and joiners send: leaf first.
func (e *Endorsements) PEM() []byte {
	return slices.Concat(keys.CertPEM(e.Leaf.Raw), keys.CertPEM(e.Intermediate.Raw),
		keys.CertPEM(e.Root.Raw))
}
