package cose

import (
	"crypto/ecdsa"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"concordat/ledger"
	"concordat/ledger/keys"
)

// RootHeader holds the protected header of a ledger signature.
type RootHeader struct {
	Alg      int64
	Kid      string // id of the service key
	IssuedAt uint64 // seconds since the epoch
	Issuer   string // may be empty
	Subject  string // may be empty
	TxID     ledger.TxID
}

// RootSignature is the service's signature over a Merkle root, as stored in
// public:ccf.internal.cose_signatures. The root itself is the detached payload.
type RootSignature struct {
	RootHeader
	Message *Sign1
}

// SignRoot signs a Merkle root with the service key. The bytes are exactly those that CCF wrote
// before 7.0.0: the same parameters, in the same order, in the shortest form. h.Alg and h.Kid are
// taken from the key.
func SignRoot(random io.Reader, key *keys.PrivateKey, h RootHeader,
	root ledger.Digest) ([]byte, error) {
	h.Alg, h.Kid = Algorithm(key.Public().Curve), key.ID()
	return signMessage(random, key, &Sign1{Protected: h.encodeProtected(asListed), Detached: true},
		root[:])
}

// UnixSeconds returns a time in the form that headers carry.
func UnixSeconds(t time.Time) uint64 { return uint64(max(t.Unix(), 0)) }

// encodeProtected writes the protected header.
func (h RootHeader) encodeProtected(o mapOrder) []byte {
	return o.appendMap(nil,
		AppendInt(AppendInt(nil, labelAlg), h.Alg),
		AppendBytes(AppendInt(nil, labelKid), []byte(h.Kid)),
		AppendInt(AppendInt(nil, labelVDS), vdsCCFLedgerHash),
		o.appendMap(AppendInt(nil, labelClaims),
			AppendHead(AppendInt(nil, claimIssuedAt), MajorUint, h.IssuedAt),
			AppendText(AppendInt(nil, claimIssuer), h.Issuer),
			AppendText(AppendInt(nil, claimSubject), h.Subject)),
		o.appendMap(AppendText(nil, labelCCF),
			AppendText(AppendText(nil, labelTxID), h.TxID.String())))
}

// ParseRoot reads a ledger signature. It accepts headers in any order.
func ParseRoot(b []byte) (*RootSignature, error) {
	s, err := ParseSign1(b)
	if err != nil {
		return nil, err
	}
	if !s.Detached {
		return nil, fmt.Errorf("%w: a ledger signature has a detached payload", ErrMalformed)
	}
	h, err := parseRootHeader(s.Header)
	if err != nil {
		return nil, err
	}
	return &RootSignature{RootHeader: h, Message: s}, nil
}

func parseRootHeader(m Header) (h RootHeader, err error) {
	refuse := func(what string) (RootHeader, error) {
		return RootHeader{}, fmt.Errorf("%w: ledger signature: %s", ErrMalformed, what)
	}
	h.Alg, _ = m.Int(labelAlg)
	kid, ok := m.Bytes(labelKid)
	if !ok || len(kid) == 0 {
		return refuse("no kid")
	}
	h.Kid = string(kid)
	if vds, _ := m.Int(labelVDS); vds != vdsCCFLedgerHash {
		return refuse("not of the CCF ledger profile (label 395 is not 2)")
	}
	claims, ok := m.Map(labelClaims)
	if !ok {
		return refuse("no CWT claims")
	}
	if h.IssuedAt, ok = claims.Uint(claimIssuedAt); !ok {
		return refuse("no time of issue")
	}
	h.Issuer, _ = claims.Text(claimIssuer)
	h.Subject, _ = claims.Text(claimSubject)
	ccfHeader, ok := m.Map(labelCCF)
	if !ok {
		return refuse("no ccf.v1 header")
	}
	text, _ := ccfHeader.Text(labelTxID)
	if h.TxID, err = ledger.ParseTxID(text); err != nil {
		return refuse("no transaction id")
	}
	return h, nil
}

// HasKnownEncoding reports whether the message is byte for byte what a known release writes for
// these headers and this signature. Other bytes may be just as valid.
func (r *RootSignature) HasKnownEncoding(message []byte) bool {
	return r.Message.hasKnownEncoding(message, r.encodeProtected)
}

// HasProofs reports whether the message is a receipt, and not the bare signature.
func (r *RootSignature) HasProofs() bool {
	unprotected, _ := parseHeader(r.Message.Unprotected)
	return unprotected.Has(labelVDP)
}

// Verify checks that the service with this key signed the root, and that the
// kid names the key.
func (r *RootSignature) Verify(service *ecdsa.PublicKey, root ledger.Digest) error {
	return r.VerifyBy(keys.NewVerifier(service), root)
}

// VerifyBy does the same as Verify, for a key that checks many signatures.
func (r *RootSignature) VerifyBy(service *keys.Verifier, root ledger.Digest) error {
	if r.Kid != service.ID() {
		return fmt.Errorf("%w: signed by key %.64s, not by the service key %s", ErrSignature,
			hexIfInvalidUTF8(r.Kid), service.ID())
	}
	return r.Message.VerifyBy(service, root[:])
}

// hexIfInvalidUTF8 keeps untrusted bytes that are no text out of messages.
func hexIfInvalidUTF8(s string) string {
	if !utf8.ValidString(s) {
		return fmt.Sprintf("%x", s)
	}
	return s
}
