package credential

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/smallstep/pkcs7"

	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
)

// decodeAnyFormat reads a file of any form as if it were PEM.
func decodeAnyFormat(b []byte) ([]*pem.Block, error) {
	if len(b) == 0 {
		return nil, errors.New("it is empty")
	}
	if label := detectDERLabel(b); label != "" {
		return normalizeLabels([]*pem.Block{{Type: label, Bytes: b}})
	}
	if joinsDERCert(b) {
		return nil, errors.New("it joins a certificate in DER with more: convert each part with `openssl x509 -inform DER`, and join those")
	}
	text, err := textfile.Decode(b)
	if err != nil {
		return nil, fmt.Errorf("it is not DER, PKCS#7 or PKCS#12, and cannot be read as PEM: %w", err)
	}
	if isPin(text) {
		return nil, errors.New("it is a pin, whose code would not be checked here: give it with --pin, or give ca_cert.pem instead")
	}
	blocks := decodePEM(text)
	if len(blocks) == 0 {
		blocks = decodeBareBase64(text)
	}
	if len(blocks) == 0 {
		return nil, explainMissingPEM(text)
	}
	return normalizeLabels(blocks)
}

// isPin recognises the file of `concordat attest verify --pin`, whose certificate decodePEM would
// find.
func isPin(text []byte) bool {
	var members map[string]json.RawMessage
	return json.Unmarshal(text, &members) == nil &&
		members["service_certificate"] != nil && members["code"] != nil
}

// decodePEM reads each block of a text by itself, since joined files may differ in their form. A
// damaged block with certificates stays as a certificate without content, so that none is dropped
// unnoticed. Other damaged blocks are skipped.
func decodePEM(text []byte) (blocks []*pem.Block) {
	begin := []byte("-----BEGIN ")
	for _, rest := range bytes.Split(text, begin)[1:] {
		one := slices.Concat(begin, rest)
		label, _, _ := strings.Cut(string(rest), "-")
		if block, _ := pem.Decode(one); block != nil {
			blocks = append(blocks, block)
		} else if mangled := decodeMangledPEM(one); len(mangled) > 0 {
			blocks = append(blocks, mangled...)
		} else if certLabel.MatchString(label) {
			blocks = append(blocks, &pem.Block{Type: labelCertificate})
		}
	}
	if !slices.ContainsFunc(blocks, func(b *pem.Block) bool { return len(b.Bytes) > 0 }) {
		return nil
	}
	if keys.CheckCertsBegun(text) != nil {
		blocks = append(blocks, &pem.Block{Type: labelCertificate})
	}
	return blocks
}

// certLabel matches the labels of blocks that hold certificates.
var certLabel = regexp.MustCompile(`CERTIFICATE$|^PKCS|^CMS$`)

// joinsDERCert reports whether a certificate in DER begins a longer file, or follows PEM.
func joinsDERCert(b []byte) bool {
	split := func(der []byte) (isCert, hasMore bool) {
		var first asn1.RawValue
		rest, err := asn1.Unmarshal(der, &first)
		return err == nil && detectDERLabel(first.FullBytes) == labelCertificate,
			len(bytes.TrimSpace(rest)) > 0
	}
	if isCert, hasMore := split(b); isCert && hasMore {
		return true
	}
	return slices.ContainsFunc(bytes.Split(b, []byte("-----"))[1:], func(part []byte) bool {
		isCert, _ := split(bytes.TrimLeft(part, "\r\n"))
		return isCert
	})
}

// mangledPEM matches PEM whose line breaks were lost or moved: in one line, indented, or with \n as
// letters, as it comes out of variables and JSON.
var mangledPEM = regexp.MustCompile(
	`(?s)-----BEGIN ([A-Z0-9 ]+)-----([^:-]*)-----END [A-Z0-9 ]+-----`)

var whitespaceStripper = strings.NewReplacer(
	`\r`, "", `\n`, "", " ", "", "\t", "", "\r", "", "\n", "")

func decodeMangledPEM(text []byte) (blocks []*pem.Block) {
	for _, m := range mangledPEM.FindAllSubmatch(text, -1) {
		if der, err := base64.StdEncoding.DecodeString(
			whitespaceStripper.Replace(string(m[2]))); err == nil {
			blocks = append(blocks, &pem.Block{Type: string(m[1]), Bytes: der})
		}
	}
	return blocks
}

// decodeBareBase64 reads PEM without its BEGIN and END lines, as vaults return it.
func decodeBareBase64(text []byte) (blocks []*pem.Block) {
	der, err := base64.StdEncoding.DecodeString(whitespaceStripper.Replace(string(text)))
	if label := detectDERLabel(der); err == nil && label != "" {
		blocks = append(blocks, &pem.Block{Type: label, Bytes: der})
	}
	return blocks
}

// explainMissingPEM returns an error that tells what a text without PEM is.
func explainMissingPEM(text []byte) error {
	text = bytes.TrimSpace(text)
	switch {
	case len(text) == 0:
		return errors.New("it is empty")
	case bytes.Contains(text, []byte("-----BEGIN ")):
		return errors.New("it begins as PEM, and the rest is damaged or missing: copy the file again")
	case bytes.HasPrefix(text, []byte("ssh-")), bytes.HasPrefix(text, []byte("ecdsa-")):
		return errors.New("it is a public key of OpenSSH, not PEM")
	case bytes.HasPrefix(text, []byte("PuTTY")):
		return errors.New("it is a key of PuTTY: save it with PuTTYgen as an OpenSSH key, and convert that with `ssh-keygen -p -m PKCS8 -f FILE`")
	case text[0] == '<':
		return errors.New("it is a web page, not PEM: was it downloaded with a login?")
	}
	return errors.New("it has no PEM in it, which begins with -----BEGIN")
}

// normalizeLabels gives blocks their usual label, and refuses others with advice.
func normalizeLabels(blocks []*pem.Block) ([]*pem.Block, error) {
	for i, block := range blocks {
		switch block.Type {
		case labelOpenSSHKey:
			return nil, errors.New("it is a key of OpenSSH: convert a copy of it with `ssh-keygen -p -m PKCS8 -f COPY`")
		case "X509 CERTIFICATE":
			block.Type = labelCertificate
		case "NEW CERTIFICATE REQUEST":
			block.Type = labelCertRequest
		case "CMS", "PKCS #7 SIGNED DATA":
			block.Type = labelPKCS7
		case labelTrustedCert: // a certificate, followed by OpenSSL's trust settings
			var cert asn1.RawValue
			if _, err := asn1.Unmarshal(block.Bytes, &cert); err != nil {
				return nil, fmt.Errorf("a certificate in it cannot be read: %w", err)
			}
			blocks[i] = &pem.Block{Type: labelCertificate, Bytes: cert.FullBytes}
		}
	}
	return blocks, nil
}

// Tags of ASN.1 that distinguish files.
const (
	tagInteger  = 0x02
	tagOctets   = 0x04
	tagOID      = 0x06
	tagSequence = 0x30
)

// detectDERLabel returns the label that DER would have as PEM, "" for unknown DER.
func detectDERLabel(der []byte) string {
	inner := asn1Content(der)
	switch {
	case len(inner) < 3 || der[0] != tagSequence:
		return ""
	case inner[0] == tagOID:
		return labelPKCS7
	case bytes.HasPrefix(inner, []byte{tagInteger, 1, 3}):
		return labelPKCS12
	}
	for _, form := range derFormats {
		if form.is(der) {
			return form.label
		}
	}
	return ""
}

// asn1Content returns the content of an ASN.1 element, whose length may be indefinite.
func asn1Content(der []byte) []byte {
	if len(der) < 2 {
		return nil
	}
	header := 2
	if der[1] > 0x80 {
		header += int(der[1] & 0x7f)
	}
	return der[min(header, len(der)):]
}

func parsesWith[T any](parse func([]byte) (T, error)) func([]byte) bool {
	return func(der []byte) bool {
		_, err := parse(der)
		return err == nil
	}
}

var derFormats = []struct {
	label string
	is    func([]byte) bool
}{
	{labelCertificate, parsesWith(x509.ParseCertificate)},
	{labelPrivateKey, parsesWith(x509.ParsePKCS8PrivateKey)},
	{labelSEC1Key, parsesWith(x509.ParseECPrivateKey)},
	{labelPKCS1Key, parsesWith(x509.ParsePKCS1PrivateKey)},
	{labelPublicKey, parsesWith(x509.ParsePKIXPublicKey)},
	{labelCertRequest, parsesWith(x509.ParseCertificateRequest)},
	{labelEncryptedKey, isEncryptedPKCS8},
	{labelPrivateKey, isHybridPrivate},
	{labelPublicKey, keys.NamesHybridKey},
}

// isHybridPrivate tells a private key from a public one by its version.
func isHybridPrivate(der []byte) bool {
	return keys.NamesHybridKey(der) && bytes.HasPrefix(asn1Content(der), []byte{tagInteger})
}

// isEncryptedPKCS8 reports whether DER is an encrypted PKCS#8 key: an algorithm, and then the
// bytes.
func isEncryptedPKCS8(der []byte) bool {
	var outer struct {
		How struct {
			Algorithm asn1.ObjectIdentifier
			Rest      asn1.RawValue
		}
		Sealed []byte
	}
	rest, err := asn1.Unmarshal(der, &outer)
	return err == nil && len(rest) == 0
}

// parsePKCS7Certs returns the certificates of a PKCS#7 file. One that issued no other comes first.
func parsePKCS7Certs(der []byte) ([]*pem.Block, error) {
	p, err := pkcs7.Parse(der)
	if err != nil {
		return nil, errors.New("it seems to be PKCS#7 and cannot be read: convert it with `openssl pkcs7 -inform DER -in FILE -print_certs -out cert.pem`")
	}
	var own, issuers []*pem.Block
	for _, cert := range p.Certificates {
		block := &pem.Block{Type: labelCertificate, Bytes: cert.Raw}
		if isIssuerOfAny(cert, p.Certificates) {
			issuers = append(issuers, block)
		} else {
			own = append(own, block)
		}
	}
	return append(own, issuers...), nil
}

func isIssuerOfAny(issuer *x509.Certificate, list []*x509.Certificate) bool {
	for _, cert := range list {
		if cert != issuer && bytes.Equal(cert.RawIssuer, issuer.RawSubject) {
			return true
		}
	}
	return false
}
