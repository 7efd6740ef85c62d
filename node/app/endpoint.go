package app

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/js-apps/jobs"
	"concordat/ledger"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
)

// endpoint is a registered endpoint.
type endpoint struct {
	method, path        string
	handler             Handler
	mode                frontend.Mode
	policies            []Policy
	forwarding          frontend.Forwarding
	redirect            frontend.Redirect
	extraForwardTimeout time.Duration
	doc                 frontend.Doc
	servesEvents        bool
	sharesEvents        bool
	hidden              bool
	provable            bool
	signedTarget        bool
	audience            []string // nil for any
	needsAudience       bool     // if it admits tokens
	namesAudience       bool
	isIdempotentUnasked bool
	maxBody             int
	after               frontend.After
	receipt             frontend.ReceiptFormat
	idempotency         *frontend.Idempotency
	recurs              *jobs.Recurrence
	authorize           func(*Ctx) error
	finish              func(*Ctx, ledger.TxID) error
	host                *native.Host
	registrationErr     error // found during registration
}

// verbs are the allowed methods.
var verbs = []string{"DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT"}

// addDefaults gives the endpoint the safe options that it does not name itself.
func (e *endpoint) addDefaults() {
	e.signedTarget, e.needsAudience = true, true
	if e.idempotency == nil && e.mode == frontend.ReadWrite {
		e.idempotency, e.isIdempotentUnasked = &frontend.Idempotency{}, true
	}
}

// toFrontend validates the endpoint and turns it into the node's form.
func (e *endpoint) toFrontend(host native.Host) (frontend.Endpoint, error) {
	e.host = &host
	if err := errors.Join(e.validate()...); err != nil {
		return frontend.Endpoint{}, err
	}
	e.documentOptions()
	f := frontend.Endpoint{
		Verb: e.method, Path: e.path, Mode: e.mode, Forwarding: e.forwarding, Redirect: e.redirect,
		Slow:   e.extraForwardTimeout,
		Hidden: e.hidden, Doc: &e.doc, SignedTarget: e.signedTarget, Audience: e.audience,
		App:   e.identifyProgram,
		After: e.after, Receipt: e.receipt, Idempotency: e.idempotency, Recurs: e.recurs,
		Handler: func(c *frontend.Context) error { return e.serveRequest(e.host, c) },
	}
	if e.sharesEvents {
		f.ServeOrganisationEvents()
	} else if e.servesEvents {
		f.ServeEvents()
	}
	if e.authorize != nil {
		f.Authorize = e.authorizeCaller
	}
	if e.provable {
		f.ProvenApp = e.identifyProgram
	}
	if e.finish != nil {
		f.Finish = e.finishResponse
	}
	for _, p := range e.policies {
		compiled, err := p.toFrontend(e)
		if err != nil {
			return f, err
		}
		f.Auth = append(f.Auth, compiled)
	}
	return f, nil
}

func (e *endpoint) validate() (errs []error) {
	refuse := func(wrong bool, format string, args ...any) {
		if wrong {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	refuse(!slices.Contains(verbs, e.method), "the method must be one of %s, in capitals",
		strings.Join(verbs, ", "))
	refuse(!strings.HasPrefix(e.path, "/"), "the path must begin with a slash")
	refuse(strings.HasPrefix(e.path, "/app/"), "leave /app out of the path: the node puts it there")
	refuse(e.handler == nil, "there is no handler")
	refuse(len(e.policies) == 0,
		"nothing says who may call it: add app.Auth(app.UserCert), or app.Auth(app.NoAuth) for everybody")
	refuse(e.servesEvents && (e.mode != frontend.ReadOnly || e.after != frontend.AfterRun ||
		e.finish != nil), "events are only read: remove the options about transactions")
	takesTokens := slices.ContainsFunc(e.policies, Policy.takesTokens)
	refuse(takesTokens && e.needsAudience && !e.namesAudience,
		`it would admit tokens that were made for other applications: add app.Audience("NAME"), or app.AnyAudience() if the handler checks that`)
	refuse(e.maxBody < 0, "app.MaxBody must not be negative")
	refuse(e.after == frontend.AfterCommitReceipt && e.mode != frontend.ReadWrite,
		"only transactions that write have a receipt of their own: use app.AfterCommit, or declare the endpoint app.ReadWrite()")
	refuse(e.idempotency != nil && e.mode != frontend.ReadWrite,
		"app.Idempotent is for endpoints that write: others can be repeated without it")
	refuse(e.provable && e.mode == frontend.Historical,
		"app.Provable is not for historical endpoints: they have the receipt of their transaction")
	refuse(e.provable && (e.finish != nil || e.after == frontend.AfterCommitReceipt),
		"app.Finish and app.AfterCommitWithReceipt would change the answer that app.Provable proves: use app.AfterCommit")
	if _, err := frontend.CompileTemplate(e.path); err != nil {
		errs = append(errs, err)
	}
	if err := e.validateRecurring(); err != nil {
		errs = append(errs, err)
	}
	if e.registrationErr != nil {
		errs = append(errs, e.registrationErr)
	}
	return errs
}
