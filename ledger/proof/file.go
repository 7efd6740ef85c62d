// Package proof builds and verifies the file that proves an answer: which application of a service
// answered which request of which caller, and how (docs/spec/proofs.md). It is pure, and no part of
// a node.
//
// Errors about a proof are receipt.ErrMalformed or receipt.ErrInvalid.
package proof

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"

	"concordat/ledger/answer"
	"concordat/ledger/receipt"
)

const (
	// MaxFile bounds a file, in bytes.
	MaxFile = 64 << 20

	versionPrefix = "concordat-proof/"
	version       = versionPrefix + "1"
)

// Proof has the parts of a file. Nothing of it counts before Verify.
type Proof struct {
	// Claims are the bytes in the header x-concordat-proof.
	Claims []byte
	// Request and Response are the bodies. A signed request has zeros for its signature.
	// An event has no request, and its value is the response.
	Request, Response []byte
	// Receipt is JSON or COSE, as a node sends it.
	Receipt []byte
}

// New returns the proof of a request as it was sent. It leaves out the request's signature.
func New(claims, request, response, receipt []byte) *Proof {
	var w wireClaims
	_ = json.Unmarshal(claims, &w) // Verify refuses damaged claims
	if w.Version == answer.EventVersion {
		request = nil // a signed one has the cursor, which tells of other events
	}
	return &Proof{claims, answer.WithoutSignature(request, w.SignatureSize), response, receipt}
}

// Marshal returns the one encoding of the file. No member is named "receipt": a verifier that knows
// no proofs would accept the file, and check nothing else.
func (p *Proof) Marshal() []byte {
	encode := base64.RawURLEncoding.EncodeToString
	return fmt.Appendf(nil, `{"version":"%s","claims":"%s","request":"%s","response":"%s",`+
		`"receipt_bytes":"%s","receipt_digest":"%x"}`, version, encode(p.Claims),
		encode(p.Request), encode(p.Response), encode(p.Receipt), sha256.Sum256(p.Receipt))
}

// Resembles reports whether a file presents itself as a proof, of any version or layout. Such a
// file must never be verified as a bare receipt.
func Resembles(file []byte) bool {
	text, ok := receipt.JSON(file)
	return ok && bytes.Contains(text, []byte(`"`+versionPrefix)) &&
		bytes.Contains(text, []byte(`"receipt_bytes"`))
}

// Parse reads what Marshal wrote, and nothing else.
func Parse(file []byte) (*Proof, error) {
	if len(file) > MaxFile {
		return nil, malformedf("the proof has more than %d bytes", MaxFile)
	}
	var w struct {
		Version, Claims, Request, Response string
		Receipt                            string `json:"receipt_bytes"`
	}
	if json.Unmarshal(file, &w) != nil {
		return nil, errAltered
	}
	if w.Version != version {
		return nil, malformedf("the proof has version %.40q, and this program reads %s",
			w.Version, version)
	}
	decode := func(text string) []byte {
		b, _ := base64.RawURLEncoding.DecodeString(text) // the comparison finds any mistake
		return b
	}
	p := &Proof{decode(w.Claims), decode(w.Request), decode(w.Response), decode(w.Receipt)}
	if !bytes.Equal(p.Marshal(), file) {
		return nil, errAltered
	}
	return p, nil
}

var errAltered = malformedf(
	"the proof was changed or formatted: use the file as it was saved, without an added line end")

func malformedf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", receipt.ErrMalformed, fmt.Sprintf(format, args...))
}

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", receipt.ErrInvalid, fmt.Sprintf(format, args...))
}
