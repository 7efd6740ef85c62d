// signed.go encodes and signs cards and charters. A signature has the form of a governance request,
// so that a vault makes it as it signs a ballot. Its type keeps it from being taken for one.

package founding

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/client"
)

// Types of the signed messages.
const (
	typeCard    = "member_card"
	typeCharter = "service_charter"
)

// fingerprintBytes is how much of a digest people compare.
const fingerprintBytes = 20

// FingerprintDigits is the number of hex digits in a fingerprint.
const FingerprintDigits = 2 * fingerprintBytes

// digest covers the values of a document, however its file is laid out.
func digest(document any) []byte {
	text, _ := json.Marshal(document) // texts and numbers cannot fail
	sum := sha256.Sum256(text)
	return sum[:]
}

func fingerprint(document any) string { return formatFingerprint(digest(document)) }

func formatFingerprint(sum []byte) string {
	var groups []string
	for i := 0; i < fingerprintBytes; i += 2 {
		groups = append(groups, hex.EncodeToString(sum[i:i+2]))
	}
	return strings.Join(groups, "-")
}

// SameFingerprint reports whether two fingerprints differ only in case, blanks and dashes.
func SameFingerprint(a, b string) bool {
	bare := strings.NewReplacer("-", "", " ", "")
	return strings.EqualFold(bare.Replace(a), bare.Replace(b))
}

func sign(ctx context.Context, by *client.Member, kind string, document any) ([]byte, error) {
	seal, err := by.Seal(ctx, kind, digest(document))
	if err != nil {
		return nil, err
	}
	return seal.Message, nil
}

var errAltered = errors.New("its signature does not verify, so it was altered")

func verifySignature(signature []byte, signerCert, kind string, document any) error {
	payload, err := verifyMessage(signature, signerCert, kind)
	if err == nil && !bytes.Equal(payload, digest(document)) {
		return errAltered
	}
	return err
}

// verifyMessage returns the payload of a member's message.
func verifyMessage(message []byte, signerCert, kind string) ([]byte, error) {
	cert, err := keys.ParseCertPEM([]byte(signerCert))
	if err != nil {
		return nil, err
	}
	key, err := keys.CertKey(cert)
	if err != nil {
		return nil, err
	}
	m, err := cose.ParseGov(message)
	if err != nil || m.Verify(key) != nil || m.Kid != keys.CertID(cert.Raw) || m.Type != kind {
		return nil, errAltered
	}
	return m.Payload, nil
}

// MalformedError says why a text does not have the form of a card or an invitation.
type MalformedError struct{ error }

// decodeStrictly refuses members that it does not know, since no signature would cover them.
func decodeStrictly(text []byte, maxBytes int, v any) error {
	if len(text) > maxBytes {
		return fmt.Errorf("it has more than %d bytes", maxBytes)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if _, err := d.Token(); err != io.EOF {
		return errors.New("there is text after its end")
	}
	return nil
}

func encodeFile(v any) []byte {
	text, _ := json.MarshalIndent(v, "", "  ") // texts and numbers cannot fail
	return append(text, '\n')
}
