package cose

import (
	"crypto/ecdsa"
	"fmt"
	"io"
	"math"

	"github.com/fxamacker/cbor/v2"

	"concordat/ledger/keys"
)

// Types of governance messages, the value of "ccf.gov.msg.type".
const (
	TypeProposal      = "proposal"
	TypeBallot        = "ballot"
	TypeWithdrawal    = "withdrawal"
	TypeAck           = "ack"
	TypeStateDigest   = "state_digest"
	TypeRecoveryShare = "recovery_share"
	// TypePreview asks what a proposal would do. CCF has no such type. It is a type of its own, so
	// that the request cannot be turned into the proposal.
	TypePreview = "preview"
	// These are what a member says about the ledger: see ledger/witness. CCF has none of them, and
	// no endpoint of governance takes them for anything else.
	TypeRoot        = "ledger_root"
	TypeLoss        = "accepted_loss"
	TypeCheckpoints = "ledger_checkpoints"
	TypeApproval    = "recovery_approval"
	TypeCheckIn     = "follower_check_in"
	TypeFollowerKey = "follower_key"
	// TypeKeyringReport says which files of the keyring an organisation has: see ledger/keyring.
	TypeKeyringReport = "keyring_report"
)

const (
	labelGovType       = "ccf.gov.msg.type"
	labelGovCreatedAt  = "ccf.gov.msg.created_at"
	labelGovProposalID = "ccf.gov.msg.proposal_id"
	labelUserType      = "ccf.msg.type"
	labelUserCreatedAt = "ccf.msg.created_at"
	// These are Concordat's own.
	labelMethod = "concordat.msg.method"
	labelTarget = "concordat.msg.target"

	// Endings of an application's own names.
	suffixAppType      = "msg.type"
	suffixAppCreatedAt = "msg.created_at"
)

// DecodeError tells why bytes are not a signed request. Its text is the one that CCF answers with,
// with status 500: clients see it.
type DecodeError struct{ Text string }

func (e *DecodeError) Error() string { return e.Text }

// Numbers that CCF's CBOR decoder gives for errors in a protected header. They are part of its
// responses.
const (
	codeHitEnd         = 31
	codeTooDeep        = 41
	codeBadLabel       = 60
	codeWrongType      = 61
	codeDuplicate      = 62
	codeEmptyHeader    = 67
	codeNotSupported   = 22
	maxTagsBeforeArray = 4
)

// Request is a signed request of a member or a user. A member's has the governance headers, a
// user's the plain ones.
type Request struct {
	Alg          int64
	Kid          string // id of the signer, as sent
	Type         string
	HasType      bool
	CreatedAt    uint64 // seconds since the epoch
	HasCreatedAt bool
	ProposalID   string
	HasProposal  bool
	Payload      []byte
	Protected    []byte
	Signature    []byte
	// Method and Target are those that a user has signed; "" for one that is absent.
	Method, Target string

	attached        bool // the payload is a byte string
	detached        bool // the payload is null
	wellFormedArray bool // the outer array is exactly a COSE_Sign1
	unknownCritical bool // a critical parameter is not understood
}

// ParseGov reads a member's request. Every error is a *DecodeError. Verify checks the signature.
func ParseGov(b []byte) (*Request, error) { return parseRequest(b, true) }

// ParseRecorded reads a member's request as a ledger records it. Since 7.0.17 CCF leaves out the
// payload of a proposal, which is the text of the proposal that the same transaction records. A
// request that has its own payload keeps it.
func ParseRecorded(b, proposal []byte) (*Request, error) {
	r, err := ParseGov(b)
	if err == nil && r.detached && r.Type == TypeProposal && proposal != nil {
		r.Payload, r.attached = proposal, true
	}
	return r, err
}

// ParseUser reads a user's request, whose message type and time are optional.
func ParseUser(b []byte) (*Request, error) { return parseRequest(b, false) }

// parseRequest checks a message in CCF's order, so that the first error is the same.
func parseRequest(b []byte, gov bool) (*Request, error) {
	c := NewCBORReader(b)
	tag, length, ok := c.readTagsAndArray()
	if !ok {
		return nil, &DecodeError{"Failed to parse COSE_Sign1 outer array"}
	}
	if tag != tagSign1 {
		return nil, &DecodeError{"COSE_Sign1 is not tagged"}
	}
	r := &Request{wellFormedArray: length == 4}
	major, n := c.readHead()
	if c.failed {
		return nil, headerError(codeHitEnd)
	}
	if major != MajorBytes {
		return nil, headerError(codeWrongType)
	}
	if r.Protected = c.readN(n); c.failed {
		return nil, headerError(codeHitEnd)
	}
	if err := r.parseProtected(gov); err != nil {
		return nil, err
	}
	if !r.parseBody(c, length) {
		return nil, &DecodeError{"Failed to decode COSE_Sign1"}
	}
	return r, nil
}

// readTagsAndArray reads the tags and the array head. It returns the tag nearest to the array.
func (c *CBORReader) readTagsAndArray() (tag, length uint64, ok bool) {
	for range maxTagsBeforeArray {
		major, n := c.readHead()
		switch {
		case c.failed:
			return 0, 0, false
		case major == MajorArray:
			return tag, n, true
		case major != MajorTag:
			return 0, 0, false
		}
		tag = n
	}
	return 0, 0, false
}

// parseBody reads the unprotected header, which is ignored, the payload and the signature. It
// accepts a payload of another type, which Verify then refuses.
func (r *Request) parseBody(c *CBORReader, length uint64) bool {
	c.readRawItem()
	if c.failed || len(c.b) == 0 || length < 4 {
		return false
	}
	if r.attached = c.b[0]>>5 == MajorBytes; r.attached {
		r.Payload = c.ReadByteString()
	} else {
		r.detached = c.b[0] == simpleNull
		c.readRawItem()
	}
	r.Signature = c.ReadByteString()
	for range min(length-4, maxElements) {
		c.readRawItem()
	}
	return c.finishedCleanly() && length-4 <= maxElements
}

func headerError(code int) *DecodeError {
	return &DecodeError{fmt.Sprintf("Failed to decode protected header: %d", code)}
}

func (r *Request) parseProtected(gov bool) error {
	h, err := parseRequestHeader(r.Protected)
	if err != nil {
		return err
	}
	typ, created := labelUserType, labelUserCreatedAt
	if gov {
		typ, created = labelGovType, labelGovCreatedAt
	}
	var createdAt int64
	alg, okAlg := h.Int(labelAlg)
	kid, okKid := h.Bytes(labelKid)
	r.Type, r.HasType = h.Text(typ)
	createdAt, r.HasCreatedAt = h.Int(created)
	r.ProposalID, r.HasProposal = h.Text(labelGovProposalID)
	wrong := h.Has(labelAlg) != okAlg || h.Has(labelKid) != okKid || h.Has(typ) != r.HasType ||
		h.Has(created) != r.HasCreatedAt
	if wrong || gov && h.Has(labelGovProposalID) != r.HasProposal {
		return headerError(codeWrongType)
	}
	switch {
	case !okAlg:
		return &DecodeError{"Missing algorithm in protected header"}
	case !okKid:
		return &DecodeError{"Missing kid in protected header"}
	case gov && !r.HasCreatedAt:
		return &DecodeError{"Missing created_at in protected header"}
	case r.HasCreatedAt && createdAt < 0:
		return &DecodeError{"Header parameter created_at must be positive"}
	}
	if !gov && !r.readTarget(h) {
		return headerError(codeWrongType)
	}
	r.Alg, r.Kid, r.CreatedAt = alg, string(kid), uint64(createdAt)
	if h.Has(labelCritical) {
		read := []any{labelAlg, labelKid, typ, created}
		if gov {
			read = append(read, labelGovProposalID)
		} else {
			read = append(read, labelMethod, labelTarget)
		}
		r.unknownCritical = !h.understandsCritical(read)
	}
	return nil
}

// readTarget returns false if method or target is present, and is not a text with some content.
func (r *Request) readTarget(h Header) bool {
	r.Method, _ = h.Text(labelMethod)
	r.Target, _ = h.Text(labelTarget)
	return h.Has(labelMethod) == (r.Method != "") && h.Has(labelTarget) == (r.Target != "")
}

func parseRequestHeader(b []byte) (Header, error) {
	if len(b) == 0 || len(b) == 1 && b[0] == MajorMap<<5 {
		return Header{}, headerError(codeEmptyHeader)
	}
	if b[0]>>5 != MajorMap {
		return Header{}, headerError(codeWrongType)
	}
	var duplicate *cbor.DupMapKeyError
	var raw map[any]cbor.RawMessage
	h, err := parseHeader(b)
	if err == nil {
		return h, nil
	}
	switch err := strictDecoder.Unmarshal(b, &raw); {
	case asError(err, &duplicate):
		return h, headerError(codeDuplicate)
	case isTooDeep(err):
		return h, headerError(codeTooDeep)
	case isIndefiniteLength(err):
		return h, headerError(codeNotSupported)
	case err == nil:
		return h, headerError(codeBadLabel)
	}
	return h, headerError(codeHitEnd)
}

// AppHeaders reads type and time of a user's request under an application's own names, see
// RequestHeader.Prefix. A value that is absent or has another type is zero.
func (r *Request) AppHeaders(prefix string) (typ string, createdAt uint64, err error) {
	h, err := parseRequestHeader(r.Protected)
	if err != nil {
		return "", 0, err
	}
	typ, _ = h.Text(prefix + suffixAppType)
	createdAt, _ = h.Uint(prefix + suffixAppCreatedAt)
	return typ, createdAt, nil
}

// Verify checks the signature with the signer's key. The caller answers a failure with 401, unlike
// a DecodeError.
func (r *Request) Verify(pub *ecdsa.PublicKey) error {
	if !r.attached || !r.wellFormedArray {
		return fmt.Errorf("%w: it has no payload of its own", ErrSignature)
	}
	if r.unknownCritical {
		return fmt.Errorf("%w: its signer demands what is not known here: leave out what crit names, or crit", ErrSignature)
	}
	return verifySignature(r.Alg, keys.NewVerifier(pub), r.Protected, r.Payload, r.Signature)
}

// RequestHeader holds the values that a client puts into the protected header of a request.
type RequestHeader struct {
	Kid        string // id of the signer's certificate
	Type       string // left out when empty
	CreatedAt  uint64 // left out of a user's request when zero
	ProposalID string // for ballots and withdrawals
	// Prefix begins the names of type and time in a user's request. "app." gives app.msg.type and
	// app.msg.created_at; empty means "ccf.".
	Prefix string
	// Method and Target bind a user's request to the one that carries it. The target is path and
	// query, as they are sent. Each is left out when empty.
	Method, Target string
}

// SignGov signs a member's request in the form of CCF's command line tools:
// tagged, payload attached, kid in the protected header.
func SignGov(random io.Reader, key *keys.PrivateKey, h RequestHeader,
	payload []byte) ([]byte, error) {
	protected, err := h.encodeProtected(Algorithm(key.Public().Curve), true)
	if err != nil {
		return nil, err
	}
	return signMessage(random, key, &Sign1{Protected: protected}, payload)
}

// SignUser signs a user's request.
func SignUser(random io.Reader, key *keys.PrivateKey, h RequestHeader,
	payload []byte) ([]byte, error) {
	protected, err := h.encodeProtected(Algorithm(key.Public().Curve), false)
	if err != nil {
		return nil, err
	}
	return signMessage(random, key, &Sign1{Protected: protected}, payload)
}

// PrepareGov returns the protected header and the digest to sign, for a member whose key is in a
// vault. FinishGov adds the signature.
func PrepareGov(alg int64, h RequestHeader, payload []byte) (protected, digest []byte, err error) {
	if protected, err = h.encodeProtected(alg, true); err != nil {
		return nil, nil, err
	}
	digest, err = ToBeSigned(alg, protected, payload)
	return protected, digest, err
}

// FinishGov assembles a request from a signature made elsewhere.
func FinishGov(protected, payload, signature []byte) []byte {
	s := &Sign1{
		Protected: protected, Unprotected: []byte{MajorMap << 5}, Payload: payload,
		Signature: signature,
	}
	return s.Marshal()
}

func (h RequestHeader) encodeProtected(alg int64, gov bool) ([]byte, error) {
	if h.CreatedAt > math.MaxInt64 {
		return nil, fmt.Errorf("a time of %d seconds cannot be sent", h.CreatedAt)
	}
	typ, created := labelUserType, labelUserCreatedAt
	switch {
	case gov:
		typ, created = labelGovType, labelGovCreatedAt
	case h.Prefix != "":
		typ, created = h.Prefix+suffixAppType, h.Prefix+suffixAppCreatedAt
	}
	items := uint64(2)
	var rest []byte
	if h.Type != "" {
		items++
		rest = AppendText(AppendText(rest, typ), h.Type)
	}
	if gov || h.CreatedAt != 0 {
		items++
		rest = AppendHead(AppendText(rest, created), MajorUint, h.CreatedAt)
	}
	if h.ProposalID != "" {
		items++
		rest = AppendText(AppendText(rest, labelGovProposalID), h.ProposalID)
	}
	for _, part := range [...][2]string{{labelMethod, h.Method}, {labelTarget, h.Target}} {
		if part[1] != "" {
			items++
			rest = AppendText(AppendText(rest, part[0]), part[1])
		}
	}
	b := AppendHead(nil, MajorMap, items)
	b = AppendInt(AppendInt(b, labelAlg), alg)
	b = AppendBytes(AppendInt(b, labelKid), []byte(h.Kid))
	return append(b, rest...), nil
}
