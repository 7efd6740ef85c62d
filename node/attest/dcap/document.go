// document.go reads the two documents in which Intel rates a platform. TCB info is about processors
// with their firmware, and the TDX module. Enclave identity is about the quoting enclave. "TCB" is
// all that must be right for the code above it to be safe.
//
// Formats: Intel PCS API, versions 3 and 4 (TCB info 2 and 3, identity 2).

package dcap

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"concordat/ledger/keys"
)

// MaxTCB bounds a document, in bytes; the longest so far have about 10,000.
const MaxTCB = 256 << 10

// ErrDocument means that the text is not such a document, or that Intel did not sign it.
var ErrDocument = errors.New("the collateral does not verify")

// Window says when a document is valid, and up to which recovery from vulnerabilities it is
// current.
type Window struct {
	Issued     time.Time `json:"issueDate"`
	Next       time.Time `json:"nextUpdate"`
	Evaluation uint32    `json:"tcbEvaluationDataNumber"`
}

// verifyDocument checks the signature over a document of this name and reads it into v. The
// signature covers the exact bytes of the inner object, so they are never encoded anew.
func verifyDocument(text []byte, name string, signer *ecdsa.PublicKey, v any) error {
	if len(text) > MaxTCB {
		return fmt.Errorf("%w: a document of %d bytes, at most %d", ErrDocument, len(text), MaxTCB)
	}
	outer := map[string]json.RawMessage{} // a map matches names exactly
	if err := json.Unmarshal(text, &outer); err != nil || len(outer) != 2 || outer[name] == nil {
		return fmt.Errorf("%w: not a signed %s", ErrDocument, name)
	}
	var encoded string
	if err := json.Unmarshal(outer["signature"], &encoded); err != nil {
		return fmt.Errorf("%w: %s without a signature", ErrDocument, name)
	}
	signature, err := hex.DecodeString(encoded)
	digest := sha256.Sum256(outer[name])
	if err != nil || hex.EncodeToString(signature) != encoded ||
		!keys.VerifyRaw(signer, digest[:], signature) {
		return fmt.Errorf("%w: the signature of %s is wrong", ErrDocument, name)
	}
	if err := json.Unmarshal(outer[name], v); err != nil {
		return fmt.Errorf("%w: %s is signed, but not as Intel writes it", ErrDocument, name)
	}
	return nil
}

// decodeHexInto reads a field of known length in hexadecimal digits of either case.
func decodeHexInto(dst []byte, text string) bool {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(dst) {
		return false
	}
	copy(dst, b)
	return true
}

// equalUnderMask reports whether have equals want under a mask. want and mask are hexadecimal
// digits.
func equalUnderMask(have []byte, want, mask string) bool {
	w, m := make([]byte, len(have)), make([]byte, len(have))
	if !decodeHexInto(w, want) || !decodeHexInto(m, mask) {
		return false
	}
	for i := range have {
		if have[i]&m[i] != w[i] {
			return false
		}
	}
	return true
}
