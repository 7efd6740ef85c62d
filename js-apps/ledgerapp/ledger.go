// Package ledgerapp is the built-in application that keeps entries in collections, with the
// data-plane API of Azure confidential ledger. docs/spec/entries.md has its routes. It uses only
// the public API, and is a model for applications in Go.
//
// The state has only the newest entry of each collection. The service's ledger keeps the earlier
// ones, and the node's index finds them. So the state does not grow with the entries.
package ledgerapp

import (
	"net/http"
	"time"

	"concordat/node/app"
)

// Builtin is the application, which members switch on as "ledger".
var Builtin = app.Builtin{Name: "ledger", ParseSettings: parseSettings, Build: build}

// requestIDHeader stays the same when one of Azure's clients repeats a request.
const requestIDHeader = "x-ms-client-request-id"

const (
	// commitTimeout is how long the answer to a write waits for the commit.
	commitTimeout = 5 * time.Second
	// readTimeout is how long a read waits before it answers "not yet". Clients ask again at once.
	readTimeout = time.Second
)

// Values of "state" in answers.
const (
	stateReady     = "Ready"
	stateLoading   = "Loading"
	statePending   = "Pending"
	stateCommitted = "Committed"
)

func build(a *app.App) error {
	a.Info("Ledger", "Entries in collections, with receipts", "1.0.0")
	a.Index(entries.Name(), tagged.Name())
	a.ResponseHeaders(setHeaders)

	idempotent := app.Idempotent(requestIDHeader)
	if a.Settings().(*settings).ignoreRequestID {
		idempotent = app.Idempotent()
	}
	route(a, "POST", "/transactions", contributor, appendEntry, idempotent,
		app.Finish(finishAppend),
		app.Query("tags", false, ""), app.Query(waitParameter, false, false))
	route(a, "GET", "/transactions", reader, listEntries)
	route(a, "GET", "/transactions/current", reader, currentEntry)
	route(a, "GET", "/transactions/{transactionId}", reader, entryAt)
	route(a, "GET", "/transactions/{transactionId}/status", reader, transactionStatus)
	route(a, "GET", "/transactions/{transactionId}/receipt", reader, transactionReceipt)
	route(a, "GET", "/collections", reader, listCollections)

	for path, form := range map[string]userForm{"/users": oneRole, "/ledgerUsers": severalRoles} {
		route(a, "GET", path, administrator, form.list)
		route(a, "GET", path+"/{userId}", administrator, form.get)
		route(a, "PATCH", path+"/{userId}", administrator, form.patch)
		route(a, "DELETE", path+"/{userId}", administrator, deleteUser)
	}

	route(a, "GET", "/governance/constitution", reader, constitution)
	route(a, "GET", "/governance/members", reader, members)
	route(a, "GET", "/enclaveQuotes", reader, enclaveQuotes)
	app.JSON(a, "GET", "/ledgerIdentity/{ledgerId}", identity, app.ReadOnly(), app.Auth(app.NoAuth))
	return nil
}

func setHeaders(h app.Headers) {
	if id, ok := h.Request(requestIDHeader); ok {
		h.Set(requestIDHeader, id)
	}
	if h.Status() == http.StatusUnauthorized {
		h.Set("www-authenticate", `Bearer error="invalid_token"`)
	}
}

// route registers an endpoint for the callers that have at least a role.
func route[In, Out any](a *app.App, method, path string, least role,
	handle func(*app.Ctx, In) (Out, error), options ...app.Option) {
	app.JSON(a, method, path, handle, routeOptions(method, least, options)...)
}

// routeOptions puts the options of all endpoints before those of one.
func routeOptions(method string, least role, options []app.Option) []app.Option {
	mode := app.Finish(awaitCommit)
	if method == "GET" {
		mode = app.ReadOnly()
	}
	authorize := app.Authorize(func(c *app.Ctx) error {
		if method != "GET" && waitsForCommit(c) {
			c.ConfirmRepeat(commitTimeout)
		}
		if err := checkRole(c, least); err != nil {
			return err
		}
		return validateQuery(c)
	})
	defaults := []app.Option{
		app.Auth(app.UserCert, app.JWT, listedCertificate), authorize, mode,
		app.AnyAudience(), // authorize compares it with the settings
	}
	return append(defaults, options...)
}

// validateQuery refuses a query of which a value would be dropped.
func validateQuery(c *app.Ctx) error {
	if name, found := c.QueryConflict("tags"); found {
		return invalidInput("The parameter %.40q has several values: send one.", name)
	}
	if value, ok := c.Query(waitParameter); ok && value != "true" && value != "false" {
		return invalidInput("%s must be true or false.", waitParameter)
	}
	return nil
}

func invalidInput(format string, args ...any) error {
	return app.Errorf(http.StatusBadRequest, app.CodeInvalidInput, format, args...)
}

func notFound(format string, args ...any) error {
	return app.Errorf(http.StatusNotFound, app.CodeResourceNotFound, format, args...)
}

// valueOr returns an optional parameter, or its default.
func valueOr(parameter *string, absent string) string {
	if parameter == nil || *parameter == "" {
		return absent
	}
	return *parameter
}
