// Package apptest runs an application folder on the real engine and store, without a node. It takes
// requests, returns responses, and applies or drops writes by the service's rule. It is for tests
// of applications.
//
// It keeps working, and gets nothing new: it has no recurring jobs and no concordat.jobs. New tests
// use `concordat app test`, which has a node's own routing, authentication and jobs.
package apptest

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/url"
	"sort"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/bundle"
	"concordat/js-apps/jobs"
	"concordat/ledger"
	"concordat/ledger/kv"
)

const view = 2

// App is a deployed application. It is used by one goroutine.
type App struct {
	t       testing.TB
	store   *kv.Store
	apps    *api.Apps
	version string
	modules map[string]string
	routes  []endpointSpec
	models  map[string]loadedModel
	head    ledger.TxID
	clock   time.Time // zero for that of the machine
	// Consensus and Historical serve ccf.consensus and ccf.historical.
	Consensus  api.ConsensusView
	Historical api.HistoricalView
	// Index serves concordat.index at endpoints with indexed_maps. If nil, they lack it.
	Index api.IndexView
	// SNP serves snp_attestation.verifySnpAttestation. If nil, that function throws.
	SNP api.SNPVerifier
}

// endpointSpec is one endpoint of app.json.
type endpointSpec struct {
	Verb, Path string
	Module     string                `json:"js_module"`
	Function   string                `json:"js_function"`
	Mode       string                `json:"mode"`
	Await      bool                  `json:"await_promise"`
	WebGlobals bool                  `json:"web_globals"`
	Reuse      *struct{ Key string } `json:"interpreter_reuse"`
	Models     []string              `json:"models"`
	Indexed    []string              `json:"indexed_maps"`
	Policies   []any                 `json:"authn_policies"`
}

// Request is one call. The application sees the path and the query of Target as they are, and the
// decoded parameters of the query in searchParams.
type Request struct {
	Method, Target string
	Body           string
	Headers        map[string]string
	Caller         *api.Caller
	// Past is the historical state of a historical endpoint.
	Past *api.State
}

// Response is the handler's response, and the id of the newest transaction after it.
type Response struct {
	*api.Response
	ID ledger.TxID
}

// Text returns the body, or the text of the failure.
func (r *Response) Text() string {
	if r.Error != nil {
		return r.Error.HTTPMessage
	}
	return string(r.Body)
}

// New deploys an application on an empty store.
func New(t testing.TB, app fs.FS) *App {
	t.Helper()
	b, err := bundle.Read(app)
	if err != nil {
		t.Fatal(err)
	}
	for _, warning := range bundle.CheckProperties(b.Metadata) {
		t.Log("warning:", warning)
	}
	a := &App{
		t: t, store: kv.NewMemory(), apps: api.NewApps(), version: b.Hash(),
		modules: map[string]string{}, models: map[string]loadedModel{},
	}
	t.Cleanup(a.apps.Close)
	for _, m := range b.Modules {
		a.modules["/"+m.Name] = m.Module
	}
	var metadata struct {
		Endpoints map[string]map[string]endpointSpec
	}
	if err := json.Unmarshal(b.Metadata, &metadata); err != nil {
		t.Fatal(err)
	}
	for path, verbs := range metadata.Endpoints {
		for verb, r := range verbs {
			r.Verb, r.Path = strings.ToUpper(verb), path
			a.routes = append(a.routes, r)
		}
	}
	return a
}

// Version implements api.ModuleSource.
func (a *App) Version() string { return a.version }

// Module returns the source of a module by its stored name.
func (a *App) Module(name string) ([]byte, bool) {
	source, ok := a.modules[name]
	return []byte(source), ok
}

// Put writes a row without the application, as governance would.
func (a *App) Put(table, key, value string) {
	tx := a.store.Begin()
	defer tx.Release()
	tx.Map(table).Put([]byte(key), []byte(value))
	a.commitWrites(tx)
}

// Begin opens a transaction on the present state, for checks and for historical states. The caller
// releases it.
func (a *App) Begin() *kv.Tx { return a.store.Begin() }

// Head returns the id of the last transaction that wrote something.
func (a *App) Head() ledger.TxID { return a.head }

func (a *App) commitWrites(tx *kv.Tx) {
	a.head = ledger.TxID{View: view, Seqno: a.head.Seqno + 1}
	a.store.Apply(a.head, tx.WriteSet())
}

// Do runs one request.
func (a *App) Do(r Request) *Response {
	a.t.Helper()
	return a.runRequest(r, nil)
}

// runRequest runs the request of a client, or of a job.
func (a *App) runRequest(r Request, job *jobs.Job) *Response {
	a.t.Helper()
	path, query, _ := strings.Cut(r.Target, "?")
	e, params := a.findEndpoint(r.Method, path)
	tx := a.store.Begin()
	defer tx.Release()
	clock := &requestTime{app: a, tx: tx}
	host := &api.Host{
		Tx: tx, Access: api.AppRO, Consensus: a.Consensus, Historical: a.Historical,
		HistoricalState: r.Past, Time: clock, WebGlobals: e.WebGlobals, SNP: a.SNP,
	}
	if e.Mode == "readwrite" {
		host.Access = api.AppRW
	}
	if e.Indexed != nil {
		host.Index = a.Index
	}
	if e.Models != nil {
		host.Models = modelsView{e.Models, a.models}
	}
	endpoint := api.Endpoint{
		Module: "/" + e.Module, Function: e.Function, Method: r.Method, Route: "/app" + e.Path,
		Await: e.Await,
	}
	if e.Reuse != nil {
		endpoint.ReuseKey = &e.Reuse.Key
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, err := a.apps.Call(ctx, endpoint, a, api.DefaultOptions(),
		a.buildRequest(r, e, path, query, params), host)
	if err != nil {
		a.t.Fatalf("%s %s: %v", r.Method, r.Target, err)
	}
	if job != nil {
		job.Remove(tx)
	}
	if appliesWrites(out) && tx.Wrote() {
		clock.record()
		a.commitWrites(tx)
	}
	return &Response{Response: out, ID: a.head}
}

func (a *App) buildRequest(r Request, e endpointSpec, path, query string,
	params []api.Param) *api.Request {
	full := "/app" + path
	if query != "" {
		full += "?" + query
	}
	headers := []api.Header{}
	for name, value := range r.Headers {
		headers = append(headers, api.Header{Name: name, Value: value})
	}
	sort.Slice(headers, func(i, j int) bool { return headers[i].Name < headers[j].Name })
	return &api.Request{
		Method: r.Method, Path: "/app" + path, Route: "/app" + e.Path, URL: full, Query: query,
		Headers: headers, Params: params, Body: []byte(r.Body), Caller: r.Caller,
		SearchParams: a.searchParams(query),
	}
}

func (a *App) searchParams(query string) (list []api.Param) {
	for part := range strings.FieldsFuncSeq(query, func(c rune) bool { return c == '&' }) {
		one, err := url.ParseQuery(part)
		if err != nil {
			a.t.Fatalf("query %q: %v", query, err)
		}
		for name := range one {
			list = append(list, api.Param{Name: name, Value: one.Get(name)})
		}
	}
	return list
}

// appliesWrites reports whether writes are applied: for a 2xx, or as the handler chose.
func appliesWrites(r *api.Response) bool {
	switch {
	case r.Error != nil && r.Error.DropWrites:
		return false
	case r.ApplyWrites != nil:
		return *r.ApplyWrites
	}
	return r.Error == nil && r.Status >= 200 && r.Status <= 299
}

// findEndpoint finds the endpoint: the exact path first, then templates segment by segment. Sample
// applications use no other ones.
func (a *App) findEndpoint(verb, path string) (endpointSpec, []api.Param) {
	a.t.Helper()
	e, params, ok := a.lookupEndpoint(verb, path)
	if !ok {
		a.t.Fatal(fmt.Errorf("no endpoint %s %s", verb, path))
	}
	return e, params
}

func (a *App) lookupEndpoint(verb, path string) (endpointSpec, []api.Param, bool) {
	for _, r := range a.routes {
		if r.Verb == verb && r.Path == path {
			return r, nil, true
		}
	}
	for _, r := range a.routes {
		if params, ok := matchTemplate(r.Path, path); ok && r.Verb == verb {
			return r, params, true
		}
	}
	return endpointSpec{}, nil, false
}

func matchTemplate(template, path string) ([]api.Param, bool) {
	want, got := strings.Split(template, "/"), strings.Split(path, "/")
	if len(want) != len(got) {
		return nil, false
	}
	var params []api.Param
	for i, w := range want {
		switch {
		case strings.HasPrefix(w, "{"):
			params = append(params, api.Param{Name: strings.Trim(w, "{}"), Value: got[i]})
		case w != got[i]:
			return nil, false
		}
	}
	sort.Slice(params, func(i, j int) bool { return params[i].Name < params[j].Name })
	return params, true
}
