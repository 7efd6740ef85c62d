// Package receiptfile finds the receipt in a file, in any form in which a node sends one and people
// save it, and judges the rest of the file by it. It verifies no signature itself. Nodes read only
// bare receipts, so this is not trusted code.
package receiptfile

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/ledger/cose"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
)

// MaxSize bounds a file, in bytes. The response around a receipt may be far larger than it.
const MaxSize = 64 << 20

// File is a well-formed receipt, and what was saved with it.
type File struct {
	// Receipt is what receipt.Verify takes: JSON, COSE or a transparent statement.
	Receipt []byte
	// Proof is set for the file of a provable answer, and for a saved response that has its claims.
	// The latter has no Request.
	Proof *proof.Proof
	// envelope is the JSON that has the receipt, or null.
	envelope jsondoc.Value
	// isNested: the receipt is the envelope's member "receipt", and not the envelope itself.
	isNested bool
	// saved is the envelope as it was saved, with any binary tensors.
	saved []byte
	// response is nil unless the file is a saved response, or some of its headers.
	response *response
}

// Parse reads a file. Each error is a receipt.ErrMalformed that names the cause, or a
// receipt.ErrInvalid for a proof whose parts do not belong together.
func Parse(b []byte) (*File, error) {
	if len(b) > MaxSize {
		return nil, malformedf("it has more than %d bytes", MaxSize)
	}
	if proof.Resembles(b) {
		return parseProof(b)
	}
	text, _ := textfile.Decode(b)                // parseBody explains a file that has no known form
	for _, response := range [][]byte{b, text} { // a response's body may be binary
		if response = bytes.TrimLeft(response, blanks); isHTTP(response) {
			return parseHTTP(response)
		}
	}
	return parseBody(b)
}

const blanks = " \t\r\n"

func malformedf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", receipt.ErrMalformed, fmt.Sprintf(format, args...))
}

// parseBody reads COSE, JSON, or one of them in base64.
func parseBody(b []byte) (*File, error) {
	if isCOSE(b) {
		return parseCOSE(b)
	}
	if text, ok := receipt.JSON(b); ok {
		return parseJSON(text, b)
	}
	text, _ := textfile.Decode(b) // explainUnknownForm names the cause
	decoded, err := decodeBase64(string(text))
	switch {
	case !isCOSE(decoded) && !bytes.HasPrefix(decoded, []byte("{")):
		return nil, explainUnknownForm(b)
	case err != nil:
		return nil, malformedf("its base64 is cut short or has other text in it: save the whole value, and nothing else")
	case isCOSE(decoded):
		return parseCOSE(decoded)
	}
	return parseJSON(decoded, decoded)
}

var toURLAlphabet = strings.NewReplacer("+", "-", "/", "_", " ", "", "\t", "", "\u00a0", "")

// decodeBase64 takes both alphabets, with or without padding, quotes and line breaks. With an error
// it returns the bytes before the mistake.
func decodeBase64(text string) ([]byte, error) {
	text = strings.Trim(toURLAlphabet.Replace(text), blanks+`"'=`)
	return base64.RawURLEncoding.DecodeString(text)
}

// coseLabel is a name in the header of each COSE receipt. A shell that saves such a receipt as
// UTF-16 replaces some of its bytes by U+FFFD, so that the file cannot be decoded.
const coseLabel, coseLabelInUTF16 = "ccf.v1", "c\x00c\x00f\x00.\x00v\x001"

func explainUnknownForm(b []byte) error {
	text, err := textfile.Decode(b)
	text = bytes.TrimSpace(text)
	switch {
	case len(b) > 0 && b[0]>>5 == cose.MajorMap:
		return malformedf("it is a CBOR map, as an error or a running operation is: fetch the receipt from /entries/ID")
	case bytes.Contains(text, []byte(coseLabel)), bytes.Contains(b, []byte(coseLabelInUTF16)):
		return malformedf("it is COSE that was saved as text, which changes its bytes: save it again with `curl -o`")
	case err != nil:
		return malformedf("it is neither COSE nor a text: %v", err)
	case len(text) == 0:
		return malformedf("it is empty: fetch the receipt again")
	case bytes.Contains(text, []byte("{")):
		if _, cause := textfile.DecodeJSON(text); cause != nil {
			return malformedf("as JSON it fails at %v", cause)
		}
		return malformedf("it is JSON, but no object: save one receipt, as the node sent it")
	}
	return malformedf("it is neither JSON nor COSE; it begins with %.40q. If the service was not ready and answered 202: ask it again", text)
}

// isCOSE looks for the tag of COSE_Sign1, and its array.
func isCOSE(b []byte) bool { return bytes.HasPrefix(b, []byte{0xd2, 0x84}) }

// parseCOSE drops a line end that was added. A signature may end in the same bytes, but only one
// length makes a whole message.
func parseCOSE(b []byte) (*File, error) {
	for _, lineEnd := range []string{"", "\n", "\r\n"} {
		message, ok := bytes.CutSuffix(b, []byte(lineEnd))
		if ok && validateCOSE(message) == nil {
			return &File{Receipt: message}, nil
		}
	}
	if m, err := cose.ParseSign1(b); err == nil && !m.Detached && len(m.Unprotected) == 1 {
		return nil, malformedf("it is a signed statement without a receipt: fetch it from /entries/ID/statement")
	}
	return nil, malformedf("%v: save the whole response again, byte for byte", validateCOSE(b))
}

func validateCOSE(b []byte) error {
	statement, err := cose.ParseTransparent(b)
	if statement == nil && err == nil {
		_, err = cose.ParseReceipt(b)
	}
	return err
}
