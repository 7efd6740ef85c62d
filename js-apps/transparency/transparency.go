// Package transparency is a transparency service (SCITT, RFC 9943): it registers signed statements
// under a policy that members vote, and gives receipts. docs/spec/transparency.md has its routes.
//
// It is also a model for applications in Go, and imports only public packages. It shows settings
// (settings.go), a decision as a pure function (admit.go), a write whose response waits for the
// commit (register.go), reads of the past (entries.go), and an index without rows (list.go).
package transparency

import (
	"math/rand/v2"
	"net/http"
	"strconv"

	"concordat/ledger/scitt"
	"concordat/node/app"
)

// Builtin is the application, which members switch on by a vote.
var Builtin = app.Builtin{
	Name: "transparency", NamesReceipts: true, Build: build, Scripts: scriptsOf,
	ParseSettings: func(text []byte) (any, error) { return parseSettings(text) },
}

// version is that of the routes.
const version = "1.0.0"

// Both tables stay small whatever is registered: the ledger keeps the past, and the index finds it.
// Registrations read neither, so they never conflict.
var (
	// statements has one row, which each registration writes over.
	statements = app.NewMap("public:scitt.entry", app.Uint64, app.Bytes)
	// marks has no rows. A registration deletes its marks, which puts them into the index.
	marks = app.NewMap("public:scitt.marks", app.String, app.Bytes)
)

// statementKey is the key of the row of statements.
const statementKey = 0

// Codes of errors beside those of package app. Clients match on them.
const (
	codeTooLarge        = "PayloadTooLarge"
	codePolicyFailed    = "PolicyFailed"
	codePolicyError     = "PolicyError"
	codeUnauthenticated = "InvalidAuthenticationInfo"
	codeNotCommitted    = "TransactionNotCached"
	codeRolledBack      = "TransactionReplicationFailed"
	codeNotIndexed      = "IndexingInProgressRetryLater"
	codeBadQuery        = "QueryParameterError"
	codeNoKey           = "No such key"
)

// Media types.
const (
	typeCBOR = "application/cbor"
	typeCOSE = "application/cose"
)

// clientRequestID is the header by which Azure's clients name a request and its repeats.
const clientRequestID = "x-ms-client-request-id"

// service is the application under one version of its settings.
type service struct {
	*settings
	verifier scitt.Verifier
}

func build(a *app.App) error {
	s := &service{settings: a.Settings().(*settings)}
	a.Info("Transparency service", "Signed statements, with receipts", version)
	a.Index(statements.Name(), marks.Name())
	a.RenderErrors(renderProblem)
	a.ResponseHeaders(setCommonHeaders)

	idempotent := app.Idempotent(clientRequestID)
	if s.ignoreRequestID {
		idempotent = app.Idempotent()
	}
	callers, allowed := app.Auth(app.UserCert, app.JWT, app.NoAuth), app.Authorize(s.checkRequest)
	audience := app.AnyAudience() // requiredClaims has it
	a.Handle("POST", "/entries", s.register, callers, allowed, audience,
		idempotent, app.Finish(finishRegistration),
		app.Summary("Register a signed statement"), app.Query("waitForCommit", false, false))
	read := func(path, summary string, h app.Handler, more ...app.Option) {
		a.Handle("GET", path, h,
			append(more, callers, allowed, audience, app.ReadOnly(), app.Summary(summary))...)
	}
	read("/entries/{id}", "The receipt of an entry", getReceipt)
	read("/entries/{id}/statement", "The statement with its receipt", getStatement)
	read("/operations/{id}", "The state of a registration", getOperation)
	read("/entries/txIds", "List or find entries", listFirstPage,
		app.Query("from", false, uint64(0)), app.Query("to", false, uint64(0)),
		app.Query("digest", false, ""), app.Query("subject", false, ""))
	read(pagesPath+"{cursor}", "A further page of a list", listNextPage)

	publish := func(path, summary string, h app.Handler) {
		a.Handle("GET", path, h, app.Auth(app.NoAuth), app.ReadOnly(), app.Summary(summary))
	}
	publish("/.well-known/scitt-keys", "All keys of the service, as a COSE_KeySet", getKeySet)
	publish("/.well-known/scitt-keys/{kid}", "One key of the service, as a COSE_Key", getKey)
	publish("/jwks", "All keys of the service, as a JWK set", getJWKS)
	publish("/.well-known/transparency-configuration", "The issuer of receipts", getIssuer)
	publish("/configuration", "The settings that members voted", func(c *app.Ctx) error {
		return c.Respond(http.StatusOK, "application/json", s.text)
	})
	publish("/version", "The version of these routes", func(c *app.Ctx) error {
		return c.JSON(map[string]string{"version": version})
	})
	return nil
}

// checkRequest refuses callers that the settings do not allow, and a query of which a value would
// be dropped.
func (s *service) checkRequest(c *app.Ctx) error {
	if !s.allows(c.Caller()) {
		return app.Errorf(http.StatusUnauthorized, codeUnauthenticated,
			"Present a user's certificate, or a token with the claims that /configuration lists.")
	}
	if name, found := c.QueryConflict(); found {
		return badRequest(codeBadQuery, "The parameter %.40q has several values: send one.", name)
	}
	return nil
}

// renderProblem gives the application's errors and the node's the form of RFC 9290.
func renderProblem(e *app.Error) (contentType string, body []byte) {
	p := scitt.Problem{Title: e.Code, Detail: e.Message}
	if e.Status == http.StatusRequestEntityTooLarge {
		p.Title = codeTooLarge
	}
	return scitt.ProblemType, p.Encode()
}

// setCommonHeaders sets the headers that depend on no route.
func setCommonHeaders(h app.Headers) {
	h.Set("x-ms-request-id", strconv.FormatUint(rand.Uint64(), 16))
	if id, ok := h.Request(clientRequestID); ok {
		h.Set(clientRequestID, id)
	}
	switch h.Status() {
	case http.StatusUnauthorized:
		h.Set("www-authenticate", "Bearer")
	case http.StatusServiceUnavailable:
		h.Set("retry-after", "1")
	}
}

func badRequest(code, format string, args ...any) error {
	return app.Errorf(http.StatusBadRequest, code, format, args...)
}
