package credential

import (
	"bytes"
	"encoding/base64"
	"regexp"

	"concordat/ledger/base/textfile"
)

// Content is the most valuable credential that a file has.
type Content int

// The contents, in rising order of value.
const (
	NoCredential Content = iota
	PublicKey
	Certificate
	PrivateKey
)

var (
	// privateKeyText matches PEM, PGP, PuTTY and a private JWK, also inside another document.
	privateKeyText = regexp.MustCompile(`(?s)PRIVATE KEY( BLOCK)?-----|^PuTTY-User-Key|` +
		`"kty"\s*:.*"d"\s*:|"d"\s*:.*"kty"\s*:`)
	certificateText = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*(CERTIFICATE|PKCS[ #]*7[A-Z ]*|CMS)-`)
	javaKeystore    = []byte{0xfe, 0xed, 0xfe, 0xed}
)

// Detect says what a file has, in any form that Reader reads and some that it refuses. It asks for
// no passphrase, and does not need the file to be whole.
func Detect(file []byte) Content {
	text, err := textfile.Decode(file)
	if err != nil { // the key in a file that Reader refuses is still a key
		text = bytes.ReplaceAll(file, []byte{0}, nil)
	}
	if privateKeyText.Match(text) || bytes.HasPrefix(file, javaKeystore) {
		return PrivateKey
	}
	bare, _ := base64.StdEncoding.DecodeString(whitespaceStripper.Replace(string(text)))
	found := max(detectDER(file), detectDER(bare))
	switch {
	case certificateText.Match(text) || joinsDERCert(file):
		return max(found, Certificate)
	case bytes.Contains(text, []byte(labelPublicKey+"-----")):
		return max(found, PublicKey)
	}
	return found
}

func detectDER(der []byte) Content {
	switch detectDERLabel(der) {
	case labelCertificate, labelPKCS7:
		return Certificate
	case labelPublicKey:
		return PublicKey
	case labelCertRequest:
		return NoCredential
	case "": // PKCS#8 begins with its version, also for an algorithm that Go does not know
		if !bytes.HasPrefix(der, []byte{tagSequence}) ||
			!bytes.HasPrefix(asn1Content(der), []byte{tagInteger, 1, 0, tagSequence}) {
			return NoCredential
		}
	}
	return PrivateKey
}
