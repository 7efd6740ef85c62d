// Package js serves the JavaScript application. It turns the tables that governance filled
// (endpoints, modules, runtime options) into routes, builds the request object of each call, runs
// the handler, and responds with its result.
//
// The tables are read in the request's own transaction. So a request that runs during a deployment
// conflicts, and runs again on the new application. Compiled tables are cached by the versions of
// the rows read.
package js

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
	"concordat/node/host/metrics"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
)

// Config has what the application needs.
type Config struct {
	// Host has the services, the same as for an application in Go. Scripts lack those that are nil.
	native.Host
	Apps *api.Apps
	// Tables hold the application; Governed by default.
	Tables Tables
	// Restrict limits further what scripts may do with a table; nil for CCF's rules alone.
	Restrict func(table string) api.Restriction
	// Overrides returns endpoints that win over stored ones on the same path; nil for none.
	Overrides func(c *frontend.Context) []frontend.Endpoint
	// Trace records in Context.Trace what each call did, and logs the options that it ignored; for
	// development.
	Trace bool
	// Clock is that of Date; nil for the machine's.
	Clock func() time.Time
	// Scripts measures the calls; nil for none.
	Scripts *metrics.Scripts
	// OmitRequestLines is as in api.Host.
	OmitRequestLines bool
}

// Tables name the tables of an application.
type Tables struct {
	Endpoints, Modules string
	Bytecode, Engine   string // of the modules, and the engine that made it
	Flush              string // written by each deployment
	Options            string
}

// GovernedTables has the tables of the application that members vote in.
var GovernedTables = Tables{
	Endpoints: tables.EndpointsTable, Modules: tables.ModulesTable,
	Bytecode: tables.ModulesBytecode, Engine: tables.ModulesEngine,
	Flush: tables.InterpreterFlush, Options: tables.JSRuntimeOptions,
}

// App implements frontend.Dynamic. It is safe for concurrent use. A cache never changes: it is
// replaced as a whole.
type App struct {
	cfg        Config
	self       api.Self
	routes     atomic.Pointer[routeCache]
	options    atomic.Pointer[optionCache]
	version    atomic.Pointer[appVersion]
	digest     atomic.Pointer[digestCache]
	scheduler  requestScheduler
	brokenPart atomic.Value // a string
	// deployed wakes SyncIndexedMaps, applied wakes RunPreloader.
	deployed, applied chan struct{}
}

// tableVersion identifies the content of a map that was compiled: the seqno of its newest write,
// and the view, since an election can put other writes at the same seqno.
type tableVersion struct {
	view    ledger.View
	changed ledger.Seqno
}

func readTableVersion(tx *kv.Tx, m *kv.Map) (s tableVersion, known bool) {
	changed, known := m.Modified()
	return tableVersion{tx.SnapshotID().View, changed}, known
}

type routeCache struct {
	version tableVersion
	routes  *frontend.Routes
}

type optionCache struct {
	version tableVersion
	options api.Options
}

// New makes the application's frontend.
func New(cfg Config) *App {
	if cfg.Tables == (Tables{}) {
		cfg.Tables = GovernedTables
	}
	if cfg.Scripts == nil {
		cfg.Scripts = &metrics.Scripts{}
	}
	return &App{
		cfg: cfg, self: api.Self{NodeID: cfg.NodeID, ServiceKeys: cfg.ServiceKeys},
		deployed: make(chan struct{}, 1), applied: make(chan struct{}, 1),
	}
}

// Routes implements frontend.Dynamic.
func (a *App) Routes(c *frontend.Context) (*frontend.Routes, error) {
	return a.loadRoutes(c.Tx(), func() []frontend.Endpoint {
		if a.cfg.Overrides == nil {
			return nil
		}
		return a.cfg.Overrides(c)
	}), nil
}

// loadRoutes returns the routes of the application that tx sees, with others taking precedence.
func (a *App) loadRoutes(tx *kv.Tx, others func() []frontend.Endpoint) *frontend.Routes {
	m := tx.Map(a.cfg.Tables.Endpoints)
	version, known := readTableVersion(tx, m)
	if cached := a.routes.Load(); known && cached != nil && cached.version == version {
		return cached.routes
	}
	var list []frontend.Endpoint
	var sizes padding.Sizes
	rawQuery := tx.Map(a.cfg.Tables.Flush).Has(rawQueryKey)
	m.ForEach(func(k, v []byte) bool {
		own, _ := padding.Read(v) // a malformed setting counts as true
		sizes = sizes.Max(own)
		if e, ok := a.parseEndpoint(string(k), bytes.Clone(v)); ok {
			if m, ok := e.Data.(*endpointMetadata); ok {
				m.chooseQueryForm(rawQuery)
			}
			list = append(list, e)
		}
		return true
	})
	for i := range list { // one endpoint could give away what the others hide
		list[i].Padding = sizes
	}
	r := frontend.NewRoutes("app", list)
	if over := others(); len(over) > 0 {
		r = frontend.NewRoutes("app", over).Over(r)
	}
	if known {
		a.routes.Store(&routeCache{version, r})
	}
	return r
}

// Document implements frontend.Dynamic. It adds the bundle's openapi objects as they are, and never
// replaces what is there already (docs/spec/http.md, OpenAPI).
func (a *App) Document(c *frontend.Context, paths map[string]map[string]any) error {
	c.Tx().Map(a.cfg.Tables.Endpoints).ForEach(func(k, v []byte) bool {
		e, ok := a.parseEndpoint(string(k), v)
		if !ok || e.Hidden {
			return true
		}
		m, ok := e.Data.(*endpointMetadata)
		if !ok || len(m.OpenAPI) == 0 || string(m.OpenAPI) == "null" {
			m = &endpointMetadata{OpenAPI: json.RawMessage("{}")}
		}
		path := "/app" + e.Path
		if paths[path] == nil {
			paths[path] = map[string]any{}
		}
		if verb := lowerVerb(e.Verb); paths[path][verb] == nil {
			paths[path][verb] = m.OpenAPI
		}
		return true
	})
	return nil
}

// lowerVerb folds a verb's ASCII letters.
func lowerVerb(verb string) string { return string(bytes.ToLower([]byte(verb))) }

// Options are the runtime limits in force for the request (docs/spec/javascript.md, Limits).
func (a *App) Options(c *frontend.Context) api.Options { return a.loadOptions(c.Tx()) }

func (a *App) loadOptions(tx *kv.Tx) api.Options {
	m := tx.Map(a.cfg.Tables.Options)
	version, known := readTableVersion(tx, m)
	if cached := a.options.Load(); known && cached != nil && cached.version == version {
		return cached.options
	}
	o, err := readOptions(m)
	if err != nil {
		a.logScriptLine(slog.LevelWarn, "app",
			a.cfg.Tables.Options+" cannot be read, and the defaults are in force until it is set again: "+err.Error())
	}
	if known {
		a.options.Store(&optionCache{version, o})
	}
	return o
}

func readOptions(m *kv.Map) (api.Options, error) {
	if row, ok := m.Get(tables.Z8); ok {
		return ParseOptions(row)
	}
	return api.DefaultOptions(), nil
}

// deployedModules is the deployed application as one transaction sees it.
type deployedModules struct {
	tx  *kv.Tx
	app *App
}

// appVersion identifies a deployed application, and has the text for it.
type appVersion struct {
	view             ledger.View
	changed, flushed ledger.Seqno
	text             string
}

// Version implements api.ModuleSource. It names the newest write to the modules, or to the table
// that each deployment writes to mark interpreters as stale. The view tells apart two writes that
// an election put at the same seqno.
func (m deployedModules) Version() string {
	tx, t := m.tx, &m.app.cfg.Tables
	changed, known := tx.Map(t.Modules).Modified()
	flushed, flushKnown := tx.Map(t.Flush).Modified()
	if !known || !flushKnown {
		// The transaction itself deploys: its version is used once.
		changed, flushed = tx.Snapshot(), tx.Snapshot()+1
	}
	view := tx.SnapshotID().View
	if v := m.app.version.Load(); v != nil && v.view == view && v.changed == changed &&
		v.flushed == flushed {
		return v.text
	}
	b := make([]byte, 0, 3*20)
	for _, n := range []uint64{view, changed, flushed} {
		b = append(strconv.AppendUint(b, n, 10), '/')
	}
	m.app.version.Store(&appVersion{view, changed, flushed, string(b)})
	return string(b)
}

// Module implements api.ModuleSource.
func (m deployedModules) Module(name string) ([]byte, bool) {
	return m.tx.Map(m.app.cfg.Tables.Modules).Get([]byte(name))
}
