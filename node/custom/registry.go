// Package custom lets an application in Go (node/app) install further endpoints while it runs. They
// are JavaScript from a request, are stored in tables of the application, and answer from the next
// transaction on.
//
// The bundle is the same as for set_js_app. So are its checks, limits and the behaviour of the
// endpoints, since package node/serve/endpoints/js serves both. Two things differ. The application
// decides who may install, in the endpoints that call this package. And the tables that scripts may
// use can be restricted further: by the application, table by table, and always by this package,
// which denies scripts the registry's own tables. Restrictions can never give more rights:
// governance is read-only for all applications. These scripts cannot schedule jobs, nor emit or
// serve events, since that would bypass the application's policies.
//
// Each change also writes two audit rows, in the same transaction: the caller and endpoint, and the
// unchanged body of the request. When the body was signed, anybody with the ledger can later verify
// that an administrator wanted exactly this, without trusting the operator. A signed body takes
// effect only once (Record).
//
// Tables, formats and the window of recent actions are CCF's (DynamicJSEndpointRegistry).
package custom

import (
	"fmt"
	goruntime "runtime"
	"strings"

	"concordat/js-apps/api"
	"concordat/node/app"
	"concordat/node/app/interior"
	"concordat/node/host/budget"
	"concordat/node/serve/endpoints/js"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
)

// DefaultNamespace is the default of Options.Namespace.
const DefaultNamespace = "public:custom_endpoints"

// Options configure a registry.
type Options struct {
	// Namespace is the beginning of the names of the registry's tables, DefaultNamespace when
	// empty. It must be public, since the tables are an audit trail.
	Namespace string
	// Restrict limits what scripts may do with a table; nil for the rights of every application. It
	// is called often and must not block.
	Restrict func(table string) Restriction
	// Globals are objects of the application that scripts can use, like ccf.
	Globals Globals
}

// Globals has objects by name. Their functions run in the request's transaction. They get their
// arguments as texts, and return values that JSON can express.
type (
	Globals  = api.Globals
	Object   = api.Global
	Function = api.Native
)

// Restriction removes rights to a table. It cannot give any. Explanation is the end of the
// TypeError that a script gets.
type Restriction = api.Restriction

// Registry is a set of endpoints in the store.
type Registry struct {
	jsApp              *js.App
	tables             js.Tables
	auditInputTable    string // the audited body
	auditInfoTable     string // caller and endpoint
	recentActionsTable string
	moduleOrderTable   string // the position of each module in its bundle
	host               native.Host
	restrict           func(table string) Restriction
}

// New makes the registry of an application. The compiled-in endpoints win over its own on the same
// path, and so do those of an application that members voted in.
func New(a *app.App, o Options) (*Registry, error) {
	if o.Namespace == "" {
		o.Namespace = DefaultNamespace
	}
	if err := checkNamespace(o.Namespace); err != nil {
		return nil, err
	}
	ns := o.Namespace + "."
	r := &Registry{
		tables: js.Tables{
			Endpoints: ns + "metadata", Modules: ns + "modules",
			Bytecode: ns + "modules_quickjs_bytecode", Engine: ns + "modules_quickjs_version",
			Flush: ns + "interpreter_flush", Options: ns + "runtime_options",
		},
		auditInputTable: ns + "audit.input", auditInfoTable: ns + "audit.info",
		recentActionsTable: ns + "recent_actions",
		moduleOrderTable:   ns + "modules_order", host: interior.Host(a),
	}
	r.restrict = func(table string) Restriction { return restrictTable(o, table) }
	apps := api.NewApps()
	apps.Globals, apps.MaxIdleBytes = o.Globals, budget.ProcessPlan().IdleScripts
	goruntime.SetFinalizer(apps, (*api.Apps).Close)
	// Members do not vote on these scripts, so they can declare neither models nor indexed maps.
	host := r.host
	host.Models, host.Index = nil, nil
	r.jsApp = js.New(js.Config{
		Host: host, Apps: apps,
		Tables: r.tables, Restrict: r.restrict, Overrides: compiledEndpoints,
	})
	interior.SetDynamic(a, r.jsApp)
	return r, nil
}

func checkNamespace(ns string) error {
	bare, public := strings.CutPrefix(ns, "public:")
	switch {
	case !public || bare == "":
		return fmt.Errorf("the namespace %q of custom endpoints is not public: begin it with public:, so that what is installed can be audited", ns)
	case strings.HasPrefix(bare, "ccf."):
		return fmt.Errorf("the namespace %q of custom endpoints is the service's own: choose one that does not begin with public:ccf.", ns)
	}
	return nil
}

// restrictTable keeps scripts from changing their own code or its audit trail. The application's
// Options.Restrict applies too.
func restrictTable(o Options, table string) Restriction {
	var x Restriction
	if o.Restrict != nil {
		x = o.Restrict(table)
	}
	if strings.HasPrefix(table, o.Namespace+".") {
		x.NoWrite = true
		if x.Explanation == "" {
			x.Explanation = "Tables of custom endpoints change only when endpoints are installed."
		}
	}
	return x
}

// compiledEndpoints returns the endpoints of the program. No installed endpoint can replace them,
// so they can neither disable installing nor bypass an endpoint's authentication.
func compiledEndpoints(c *frontend.Context) []frontend.Endpoint {
	actor, _ := c.Frontend.Actor("app") // c may be no request, and the routes are cached
	return actor.Endpoints
}

// invalidInputError returns a 400 with the code InvalidInput.
func invalidInputError(format string, args ...any) error {
	return app.Errorf(400, app.CodeInvalidInput, format, args...)
}
