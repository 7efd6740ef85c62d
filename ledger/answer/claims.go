// Package answer has the claims of a provable answer: which application answered which request of
// which caller, and how (docs/spec/proofs.md). Nodes write them, and package proof verifies them.
package answer

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strconv"
	"unicode/utf8"

	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
)

const (
	// Version is the first member of the claims.
	Version = "concordat-answer/1"
	// MaxClaims bounds encoded claims, in bytes. They travel in a header.
	MaxClaims = 4 << 10

	// Header is the response header with the claims, in base64url without padding.
	Header = "x-concordat-proof"
	// UnprovenHeader says why the answer of a provable endpoint has no claims.
	UnprovenHeader = "x-concordat-unproven"
	// Wait is the value of the request header x-concordat-wait that asks for a proof.
	Wait = "committed+proof"
)

// Values of UnprovenHeader.
const (
	UnprovenNotRequested = "not-requested"
	UnprovenAnonymous    = "anonymous"
	UnprovenStatus       = "status"
)

// Claims are what a node vouches for.
type Claims struct {
	// Salt keeps readers of the ledger from guessing the rest.
	Salt ledger.Digest
	App  App
	// Caller has one item for each policy that the caller passed.
	Caller []Credential
	// Target is path and query, as they were sent.
	Method, Target    string
	Request, Response Content
	Status            int
	// Signature is zero unless the request is a signed message.
	Signature Signature
	// AppClaims is the claims digest that the application set, zero for none.
	AppClaims ledger.Digest
	// Inference: AppClaims is of an inference that the node computed in this transaction.
	Inference bool
	// Wrote: the transaction has writes of the handler.
	Wrote bool
	// Time is that of the transaction, in milliseconds since 1970. Claims of 0.4.0 have 0.
	Time int64
	// Event is set if the claims are about an event, and no answer. App has then emitted it at
	// Time, Response names its value, and all else but Salt is zero.
	Event *Event
}

// Credential is the caller as one policy found it. Issuer is that of a token, and Subject that of
// a token or of an organisation's certificate.
type Credential struct {
	Policy  string `json:"policy"`
	ID      string `json:"id,omitempty"`
	Account string `json:"account,omitempty"`
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`

	Organisation string `json:"organisation,omitempty"`
}

// Content names a body by its content-type and its SHA-256.
type Content struct {
	Type   string
	Digest ledger.Digest
}

// Signature names the last bytes of a signed request. With them a holder of the proof could send
// the request again. So they are zeros in the proof, and under the digest of the request.
type Signature struct {
	Size   int
	Digest ledger.Digest
}

// WithoutSignature returns a request with zeros for its last size bytes. It does not change body.
func WithoutSignature(body []byte, size int) []byte {
	if size <= 0 {
		return body
	}
	unsigned := make([]byte, len(body))
	copy(unsigned, body[:max(0, len(body)-size)])
	return unsigned
}

// HasBody reports whether HTTP sends the body of a response. Claims have an empty one otherwise.
func HasBody(method string, status int) bool {
	const noContent, resetContent, notModified = 204, 205, 304
	return method != "HEAD" && status != noContent && status != resetContent && status != notModified
}

// ErrUnencodable means that claims are too long, or have a text that JSON would change.
var ErrUnencodable = errors.New("the claims of an answer must be at most 4 KiB of UTF-8")

// Append appends the one encoding of the claims. It allocates nothing if b has room.
func (c *Claims) Append(b []byte) ([]byte, error) {
	var e encoder
	start := len(b)
	if c.Event != nil {
		b = e.event(b, c)
	} else {
		b = e.answer(b, c)
	}
	if e.invalid || len(b)-start > MaxClaims {
		return nil, ErrUnencodable
	}
	return b, nil
}

// head begins the claims with the members that answers and events share.
func (e *encoder) head(b []byte, version string, c *Claims) []byte {
	b = e.text(b, `{"version":`, version)
	b = appendDigest(b, `,"salt":`, &c.Salt)
	b = e.text(b, `,"app":{"kind":`, c.App.Kind)
	b = e.optionalText(b, `,"digest":`, c.App.Digest)
	b = e.optionalText(b, `,"measurement":`, c.App.Measurement)
	b = e.optionalText(b, `,"host_data":`, c.App.HostData)
	b = append(b, '}')
	if c.Time != 0 || c.Event != nil {
		b = strconv.AppendInt(append(b, `,"time":`...), c.Time, 10)
	}
	return b
}

func (e *encoder) answer(b []byte, c *Claims) []byte {
	b = append(e.head(b, Version, c), `,"caller":[`...)
	for i := range c.Caller {
		if i > 0 {
			b = append(b, ',')
		}
		b = e.credential(b, &c.Caller[i])
	}
	b = e.text(b, `],"method":`, c.Method)
	b = e.text(b, `,"target":`, c.Target)
	b = e.text(b, `,"request_type":`, c.Request.Type)
	b = appendDigest(b, `,"request_digest":`, &c.Request.Digest)
	if c.Signature.Size > 0 {
		b = append(b, `,"signature_size":`...)
		b = strconv.AppendInt(b, int64(c.Signature.Size), 10)
		b = appendDigest(b, `,"signature_digest":`, &c.Signature.Digest)
	}
	b = append(b, `,"status":`...)
	b = strconv.AppendInt(b, int64(c.Status), 10)
	b = e.text(b, `,"response_type":`, c.Response.Type)
	b = appendDigest(b, `,"response_digest":`, &c.Response.Digest)
	if !c.AppClaims.IsZero() {
		b = appendDigest(b, `,"claims_digest":`, &c.AppClaims)
	}
	if c.Inference {
		b = append(b, `,"inference":true`...)
	}
	if c.Wrote {
		return append(b, `,"wrote":true}`...)
	}
	return append(b, SuffixWithoutWrites...)
}

// SuffixWithoutWrites ends the encoded claims of a read or a refusal.
const SuffixWithoutWrites = `,"wrote":false}`

// encoder appends JSON values, each after a literal prefix. It does not hold the buffer, which
// would then escape to the heap.
type encoder struct {
	invalid bool // a text was not UTF-8
}

func (e *encoder) text(b []byte, prefix, value string) []byte {
	e.invalid = e.invalid || !utf8.ValidString(value)
	return jsondoc.AppendString(append(b, prefix...), value)
}

func (e *encoder) optionalText(b []byte, prefix, value string) []byte {
	if value == "" {
		return b
	}
	return e.text(b, prefix, value)
}

func (e *encoder) credential(b []byte, c *Credential) []byte {
	b = e.text(b, `{"policy":`, c.Policy)
	b = e.optionalText(b, `,"id":`, c.ID)
	b = e.optionalText(b, `,"account":`, c.Account)
	b = e.optionalText(b, `,"organisation":`, c.Organisation)
	b = e.optionalText(b, `,"issuer":`, c.Issuer)
	b = e.optionalText(b, `,"subject":`, c.Subject)
	return append(b, '}')
}

func appendDigest(b []byte, prefix string, d *ledger.Digest) []byte {
	b = append(b, prefix...)
	return append(hex.AppendEncode(append(b, '"'), d[:]), '"')
}

// Stamp returns the claims digest in the leaf of a provable answer, from the SHA-256 of its claims
// and of its commit evidence. As with ledger.Stamp, no application can compute it
// in time to set it. Its label differs, so that an answer cannot pass for an inference.
func Stamp(claims, evidence ledger.Digest) ledger.Digest {
	const label = "concordat/answer/v1\x00"
	b := append(make([]byte, 0, len(label)+2*sha256.Size), label...)
	return sha256.Sum256(append(append(b, evidence[:]...), claims[:]...))
}
