package frontend

import (
	"errors"
	"fmt"
	"time"

	"concordat/js-apps/jobs"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/padding"
)

// Mode says what an endpoint does with the key-value store.
type Mode uint8

// Modes of an endpoint.
const (
	ReadWrite  Mode = iota
	ReadOnly        // the API above refuses writes, and nothing is submitted
	NoTx            // CCF's "command": the handler does not use the store
	Historical      // the handler reads a past state; nothing is submitted
)

// Forwarding says what a backup without redirections does with a request.
type Forwarding uint8

// Forwarding modes, in CCF's words.
const (
	ForwardDefault   Forwarding = iota // always for ReadWrite, sometimes otherwise
	ForwardSometimes                   // runs locally unless the session forwarded before
	ForwardAlways
	ForwardNever
)

// String returns the name used in OpenAPI documents and in the app's metadata.
func (f Forwarding) String() string {
	switch f {
	case ForwardAlways:
		return "always"
	case ForwardNever:
		return "never"
	}
	return "sometimes"
}

// Redirect says where an interface with redirections sends a request.
type Redirect uint8

// Redirection strategies.
const (
	RedirectDefault Redirect = iota // to the primary for ReadWrite, none otherwise
	RedirectNone
	RedirectToPrimary
	RedirectToBackup
)

// String returns the name used in the app's metadata.
func (r Redirect) String() string {
	switch r {
	case RedirectToPrimary:
		return "to_primary"
	case RedirectToBackup:
		return "to_backup"
	}
	return "none"
}

// Endpoint is one verb on one path of an actor.
type Endpoint struct {
	Verb string
	Path string // without the actor's prefix: "/network/nodes/{node_id}"

	// Auth lists the policies in the order in which they are tried; the first that succeeds names
	// the caller. Without any, the endpoint is open to all and Context.Caller is nil.
	Auth []Policy
	// SignedTarget makes user_cose_sign1 refuse a message that leaves method or target unsigned.
	SignedTarget bool
	// Audience makes jwt refuse a token that is for none of these. Nil admits every audience.
	Audience []string

	Mode       Mode
	Forwarding Forwarding
	Redirect   Redirect
	Handler    func(*Context) error

	// Slow is how long the handler may take. A backup that forwards the request waits for that
	// time, too, and forwards only a few such requests at once.
	Slow time.Duration
	// NeedsRoot opens the transaction together with the Merkle root over exactly its snapshot
	// (Context.Root): proposal ids are derived from it.
	NeedsRoot bool
	// OutlastsView keeps the response after an election. It must say nothing of the ledger.
	OutlastsView bool
	// Hidden keeps the endpoint out of the OpenAPI document.
	Hidden bool
	Doc    *Doc
	// Data belongs to the owner of a dynamic endpoint, for example the app's metadata.
	Data any
	// Broken makes every request that resolves to this endpoint fail as an exception during lookup:
	// 500 and the connection is closed.
	Broken error
	// Feature is an operator feature that the interface must have enabled, otherwise 404 with an
	// empty body; "" for none.
	Feature string
	// Ungated endpoints are older than operator features. They also work on an interface whose
	// configuration names no features.
	Ungated bool
	// After says what every response waits for, without a request header. Receipt is the kind of
	// receipt, when After includes one.
	After   After
	Receipt ReceiptFormat
	// Finish completes a response below 400 that names a transaction: after the wait for its
	// commit, if there is one, and on the node that the client talks to. Its context has no body
	// and no caller, and what it writes is dropped.
	Finish func(*Context, ledger.TxID) error
	// Authorize refuses an authenticated caller, also for a repeat; nil to refuse none.
	Authorize func(*Context) error
	// Idempotency answers the repeat of a write with the first response; nil to run it again.
	Idempotency *Idempotency
	// App names the application in the proofs of the events that the endpoint emits. It may be nil.
	App func(*Context) answer.App
	// ProvenApp makes the endpoint provable, and names its application as the request's transaction
	// sees it; nil for other endpoints.
	ProvenApp func(*Context) answer.App
	// Recurs has the times at which a job calls the endpoint; nil for none.
	Recurs *jobs.Recurrence
	// Style is that of the endpoint's application; nil for the node's own.
	Style *Style
	// Padding is set if the endpoint's application is confidential.
	Padding padding.Sizes

	servesEvents bool // see ServeEvents
	sharesEvents bool // see ServeOrganisationEvents

	fullPath string    // with the actor's prefix; what accepted_endpoints matches
	protocol *Protocol // that it belongs to; nil for an endpoint of the actor itself
}

func (e *Endpoint) effectiveForwarding() Forwarding {
	if e.Forwarding != ForwardDefault {
		return e.Forwarding
	}
	if e.Mode == ReadWrite {
		return ForwardAlways
	}
	return ForwardSometimes
}

func (e *Endpoint) effectiveRedirect() Redirect {
	if e.Redirect != RedirectDefault {
		return e.Redirect
	}
	if e.Mode == ReadWrite {
		return RedirectToPrimary
	}
	return RedirectNone
}

// FullPath returns the template with the actor's prefix: "/node/network/nodes/{node_id}".
func (e *Endpoint) FullPath() string { return e.fullPath }

// ForwardingName returns the name of the forwarding mode in force, for documents.
func (e *Endpoint) ForwardingName() string { return e.effectiveForwarding().String() }

// ParamNames lists the path parameters.
func (e *Endpoint) ParamNames() []string {
	t, err := CompileTemplate(e.Path)
	if t == nil || err != nil {
		return nil
	}
	return t.names
}

// Doc describes an endpoint in the OpenAPI document.
type Doc struct {
	Summary, Description string
	Deprecated           bool
	Query                []QueryDoc
	Request, Response    any // JSON schema as a Go value, or nil
	Success              int // 200 when 0
	// Also lists further responses that have a JSON body, and errors.
	Also []AnswerDoc
}

// AnswerDoc describes one further response. Without a media type it has no body.
type AnswerDoc struct {
	Status      int
	Description string
	Media       string
	Schema      any
}

// QueryDoc describes a query parameter.
type QueryDoc struct {
	Name     string
	Required bool
	Schema   any
}

// Policy is one way to authenticate a request.
type Policy interface {
	// Name is the policy's name in error details, metadata and the caller object, for example
	// "user_cert".
	Name() string
	// Authenticate names the caller. A *Denied error lets the next policy try; an *Error is sent as
	// it is; any other error is a 500.
	Authenticate(c *Context) (*Identity, error)
	// Challenge returns the www-authenticate header of a refusal, or "".
	Challenge() string
	// Security returns the OpenAPI security scheme, or nil when the policy has none.
	Security() *SecurityScheme
}

// SecurityScheme is one entry of an OpenAPI document's securitySchemes.
type SecurityScheme struct {
	Name   string
	Scheme map[string]any
}

// Denied is a policy's refusal; the reason is shown to the caller in the error's details.
type Denied struct {
	Reason    string
	Challenge string // overrides the policy's: a failed all_of shows that of the member that failed
}

func (d *Denied) Error() string { return d.Reason }

// Deny makes a refusal.
func Deny(format string, args ...any) error {
	return &Denied{Reason: fmt.Sprintf(format, args...)}
}

func asDenied(err error) (*Denied, bool) {
	var d *Denied
	ok := errors.As(err, &d)
	return d, ok
}

// Identity is the caller, as a policy found it.
type Identity struct {
	Policy  string // the policy that succeeded
	ID      string // user, member or node id
	Account string // outlasts the credential (docs/spec/accounts.md); "" for none
	CertPEM string // the caller's certificate; for cert policies and signed requests
	Data    []byte // user or member data as stored JSON; nil when there is none
	JWT     *JWT
	Signed  *Signed
	// Org is set by org_cert, and by an all_of with it.
	Org *OrgCaller
	// Names and Each are set by all_of: the policies in sorted order, and the result of each.
	Names []string
	Each  map[string]*Identity
	// Extra holds data of policies in other packages.
	Extra any
}

// OrgCaller is the holder of a certificate that an organisation's authority has issued.
type OrgCaller struct{ Organisation, Subject string }

// stableID is ID, or the account of a caller who can renew its certificate. Stored keys of
// idempotency are digests of it.
func (id *Identity) stableID() string {
	renews := id.Policy == "user_cert" || id.Policy == "user_cose_sign1" || id.Org != nil
	if renews && id.Account != "" {
		return id.Account
	}
	return id.ID
}

// JWT is the content of a bearer token.
type JWT struct {
	KeyIssuer string
	Subject   string // the claim sub; "" if there is none
	Header    []byte // JSON with sorted keys
	Payload   []byte
}

// Signed is the content of a COSE_Sign1 body.
type Signed struct {
	Content  []byte // payload
	Envelope []byte // whole body
	Message  any    // the decoded message, for the policy's own package
}
