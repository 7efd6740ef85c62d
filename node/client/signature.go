// signature.go reads an ECDSA signature in the forms in which vaults return it.

package client

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"encoding/asn1"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"

	"concordat/ledger/base/textfile"
)

var errSignatureForm = errors.New(`the signature: want DER, or r and s one after the other: as bytes, in base64 or hex, or in JSON {"value": "…"}`)

// ecdsaSignature has the fields of Ecdsa-Sig-Value in RFC 3279.
type ecdsaSignature struct{ R, S *big.Int }

// scalarSize returns the number of bytes of r and of s.
func scalarSize(key *ecdsa.PublicKey) int { return (key.Params().N.BitLen() + 7) / 8 }

// encodeRaw returns r and s one after the other, as COSE has them.
func (s ecdsaSignature) encodeRaw(size int) []byte {
	return append(s.R.FillBytes(make([]byte, size)), s.S.FillBytes(make([]byte, size))...)
}

// parseSignerResponse returns every signature that a response can mean. Forms overlap, so the
// caller takes the one that verifies.
func parseSignerResponse(answer []byte, size int) (list []ecdsaSignature, err error) {
	saved, notText := textfile.Decode(answer) // the signature may also be bytes
	text := signatureText(saved)
	forms := [][]byte{answer}
	if b, err := base64.RawURLEncoding.DecodeString(toBase64URL.Replace(text)); err == nil {
		forms = append(forms, b)
	}
	if b, err := hex.DecodeString(text); err == nil {
		forms = append(forms, b)
	}
	inRange := func(n *big.Int) bool { return n.Sign() > 0 && n.BitLen() <= 8*size }
	for _, b := range forms {
		var s ecdsaSignature
		rest, err := asn1.Unmarshal(b, &s)
		if err == nil && len(bytes.TrimSpace(rest)) == 0 && inRange(s.R) && inRange(s.S) {
			list = append(list, s)
		}
		if len(b) == 2*size {
			list = append(list,
				ecdsaSignature{new(big.Int).SetBytes(b[:size]), new(big.Int).SetBytes(b[size:])})
		}
	}
	if len(list) == 0 && notText != nil {
		return nil, fmt.Errorf("%w; %w", errSignatureForm, notText)
	} else if len(list) == 0 {
		return nil, errSignatureForm
	}
	return list, nil
}

var (
	toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "")
	// vaultPrefix is the version of the key in a response of HashiCorp's Vault.
	vaultPrefix = regexp.MustCompile(`^vault:v\d+:`)
)

// signatureText returns the encoded signature in a response, without white space.
func signatureText(answer []byte) string {
	var in struct {
		Value, Result string // Azure
		Signature     string // AWS, Google, Azure's command line
		Data          struct{ Signature string }
	}
	text := string(answer)
	if json.Unmarshal(answer, &in) == nil {
		text = cmp.Or(in.Value, in.Signature, in.Data.Signature, in.Result)
	}
	text = strings.Trim(strings.Join(strings.Fields(text), ""), `"`)
	return vaultPrefix.ReplaceAllString(text, "")
}
