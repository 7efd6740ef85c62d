// Package app is for applications that are written in Go and compiled into the node. They need no
// other package:
//
//	func main() { app.Main("notes", Build) }
//
//	func Build(a *app.App) error {
//		notes := app.NewMap("notes", app.String, app.String)
//		app.JSON(a, "PUT", "/notes/{id}", func(c *app.Ctx, in Note) (bool, error) {
//			return true, notes.Put(c, c.Param("id"), in.Text)
//		}, app.Auth(app.UserCert))
//		return nil
//	}
//
// The resulting executable has concordat's whole command line: `notes --config FILE` runs a node
// with the application, `notes dev` runs a service for development, and the tools of members and
// auditors are included. With the build tag nodeonly the executable is only a node, for enclaves.
//
// A handler runs inside a transaction on a snapshot. When two requests conflict, the later one runs
// again from the start. So a handler should only read and write maps. Anything that must happen
// exactly once belongs in Ctx.OnCommit. The writes count when the answer is a 2xx. If members
// deploy a JavaScript application as well, its endpoints win over those in Go on the same path.
//
// An application is confidential, its writes are safe to repeat, signed requests must name their
// target, and tokens need an Audience. App.LikeCCF ends all of that.
package app

import (
	"errors"
	"fmt"
	"os"

	"concordat/ledger"
	"concordat/ledger/padding"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
)

// Main is the whole main function of an application: concordat's command line with the application
// built in, or with the build tag nodeonly that of concordat-node. It does not return. With a nil
// build it is concordat itself.
func Main(name string, build func(*App) error) {
	var app native.Build
	if build != nil {
		app = Build(build)
	}
	os.Exit(runCommandLine(name, app))
}

// Build returns an application in the node's form, for tests that start nodes themselves.
func Build(build func(*App) error) native.Build {
	return func(h native.Host) (*native.App, error) {
		a := &App{host: h}
		if err := build(a); err != nil {
			return nil, err
		}
		return a.compileEndpoints()
	}
}

// App collects the parts of an application while its build function runs.
type App struct {
	host          native.Host
	info          frontend.Info
	endpoints     []*endpoint
	dynamic       frontend.Dynamic
	genesisClaims func(constitution string) ledger.Digest
	style         *frontend.Style
	padding       padding.Sizes
	isLikeCCF     bool
	isBuiltin     bool // its settings say whether it is confidential
	errs          []error
}

// Info heads the OpenAPI document at GET /app/api.
func (a *App) Info(title, description, version string) {
	a.info = frontend.Info{Title: title, Description: description, Version: version}
}

// LikeCCF leaves out the safe defaults, for an application that was written for CCF's behaviour.
// Confidential, Idempotent, SignedTarget and Audience then count only where they are given.
func (a *App) LikeCCF() { a.isLikeCCF = true }

// Handler answers a request: with Ctx.JSON, Ctx.Text or Ctx.Respond, or with an error. The caller
// gets an *Error unchanged; any other error is a 500 with its text.
type Handler func(*Ctx) error

// Handle registers an endpoint. The path is without /app and may have parameters: "/notes/{id}". A
// faulty endpoint, for example one whose path is already registered, makes the start of the node
// fail with an explanation.
func (a *App) Handle(method, path string, h Handler, opts ...Option) {
	a.addEndpoint(&endpoint{method: method, path: path, handler: h}, opts)
}

func (a *App) addEndpoint(e *endpoint, opts []Option) {
	for _, o := range opts {
		o(e)
	}
	a.endpoints = append(a.endpoints, e)
}

// GenesisClaims binds a claims digest to the first transaction of a service that a node with this
// application founds, as Ctx.SetClaims does for other transactions. The receipt then proves with
// what the service began.
func (a *App) GenesisClaims(f func(constitution string) ledger.Digest) { a.genesisClaims = f }

// compileEndpoints converts the application to the node's form. It validates all endpoints, so that
// one start reports all mistakes.
func (a *App) compileEndpoints() (*native.App, error) {
	out := &native.App{Info: a.info, Dynamic: a.dynamic, Genesis: a.genesisClaims}
	known := map[string]bool{}
	if !a.isLikeCCF && !a.isBuiltin && !a.padding.IsSet() {
		a.padding = padding.Default
	}
	for _, e := range a.endpoints {
		if !a.isLikeCCF {
			e.addDefaults()
		}
		f, err := e.toFrontend(a.host)
		if endpointName := e.method + " " + e.path; known[endpointName] {
			err = errors.Join(err, errors.New("is registered twice: remove one of them"))
		} else {
			known[endpointName] = true
		}
		if err != nil {
			a.errs = append(a.errs, fmt.Errorf("endpoint %s %s: %w", e.method, e.path, err))
			continue
		}
		f.Style, f.Padding = a.style, a.padding
		out.Endpoints = append(out.Endpoints, f)
	}
	return out, errors.Join(a.errs...)
}
