// quote.go reads the quotes of Intel's quoting enclaves about an SGX enclave or a TDX virtual
// machine ("trust domain"), and checks the signatures inside.
//
// A quote has a header, a report about the code, and a signature by a key that the quoting enclave
// made. That key is in the report data of the quoting enclave's own report. The processor's
// provisioning key (PCK) signs that report, and its certificates are in the quote. chain.go
// verifies them.
//
// Formats: Intel SGX ECDSA QuoteLibReference (version 3), Intel TDX DCAP Quoting Library API,
// appendix 3 (versions 4 and 5).

package dcap

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"errors"
	"fmt"

	"concordat/ledger/keys"
)

// MaxQuote bounds a quote, in bytes; real ones have about 5,000.
const MaxQuote = 32 << 10

// TEE is the kind of environment that a quote is about.
type TEE uint32

// The kinds of environment.
const (
	SGX TEE = 0x00
	TDX TEE = 0x81
)

// String returns Intel's name of the kind.
func (t TEE) String() string {
	if t == TDX {
		return "TDX"
	}
	return "SGX"
}

// ErrQuote means that the bytes are not a quote.
var ErrQuote = errors.New("malformed quote")

// Errors of Verify.
var (
	errQESignature = errors.New(
		"the processor's key has not signed the quoting enclave's report")
	errAttestationKey = errors.New(
		"the quoting enclave does not vouch for the key that signed the quote")
	errQuoteSignature = errors.New("the signature of the quote is wrong")
)

// Quote is one quote, parsed but not verified.
type Quote struct {
	Version    uint16
	TEE        TEE
	Enclave    *Enclave // of an SGX quote
	TD         *TD      // of a TDX quote
	ReportData [64]byte // chosen by the code

	QE    Enclave // the quoting enclave
	Chain []byte  // certificates of the processor's key in PEM

	signed         []byte // header and report
	signature      []byte
	attestationKey []byte // of the quoting enclave, which made the signature; two coordinates
	qeReport       []byte // of the quoting enclave
	qeSignature    []byte // signature of that report by the processor's key
	qeAuthData     []byte // data of the quoting enclave, hashed together with the key
}

// Verify checks the signatures from the key of the processor to the report.
func (q *Quote) Verify(processor *ecdsa.PublicKey) error {
	var want [64]byte
	h := sha256.New()
	h.Write(q.attestationKey)
	h.Write(q.qeAuthData)
	h.Sum(want[:0])
	if q.QE.ReportData != want {
		return errAttestationKey
	}
	key, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(),
		append([]byte{4}, q.attestationKey...))
	if err != nil {
		return errAttestationKey
	}
	if digest := sha256.Sum256(q.signed); !keys.VerifyRaw(key, digest[:], q.signature) {
		return errQuoteSignature
	}
	if digest := sha256.Sum256(q.qeReport); !keys.VerifyRaw(processor, digest[:], q.qeSignature) {
		return errQESignature
	}
	return nil
}

// malformedf makes an error that repeats no foreign bytes.
func malformedf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrQuote, fmt.Sprintf(format, args...))
}
