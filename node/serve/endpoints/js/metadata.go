package js

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"concordat/js-apps/bundle"
	"concordat/js-apps/jobs"
	"concordat/node/serve/http/frontend"
)

// endpointMetadata is one row of the endpoints table: what app.json says of one verb on one path,
// as governance stored it (docs/spec/javascript.md, app.json).
type endpointMetadata struct {
	// reuse is the key in Reuse when that has the documented shape.
	reuse *string

	Module     string            `json:"js_module"`
	Function   string            `json:"js_function"`
	Forwarding string            `json:"forwarding_required"`
	Redirect   *string           `json:"redirection_strategy"`
	Policies   []json.RawMessage `json:"authn_policies"`
	Mode       string            `json:"mode"`
	OpenAPI    json.RawMessage   `json:"openapi"`
	Hidden     bool              `json:"openapi_hidden"`
	Reuse      json.RawMessage   `json:"interpreter_reuse"`
	respondAfterProperties
	// Await, Indexed and Models are Concordat's own. CCF stores and ignores them.
	Await   json.RawMessage `json:"await_promise"`
	Indexed json.RawMessage `json:"indexed_maps"`
	indexed []string        // parsed Indexed
	Models  json.RawMessage `json:"models"`
	models  []string        // parsed Models
	// WebGlobals is Concordat's own too. Any value except true has no effect.
	WebGlobals json.RawMessage `json:"web_globals"`
	// DecodeQuery is Concordat's own too. It overrides the default of the deployment.
	DecodeQuery  json.RawMessage `json:"decode_query"`
	decodesQuery bool            // the choice in force
	// The following are Concordat's own too.
	IdempotencyKey json.RawMessage `json:"idempotency_key"`
	Provable       json.RawMessage `json:"provable"`
	Events         json.RawMessage `json:"serve_events"`
	SignedTarget   json.RawMessage `json:"signed_target"`
	Audience       json.RawMessage `json:"audience"`
}

// parseMetadata reads a row. The constitution validates rows, but a custom one may have let
// anything pass.
func parseMetadata(row []byte) (*endpointMetadata, error) {
	var m endpointMetadata
	if err := json.Unmarshal(row, &m); err != nil {
		return nil, fmt.Errorf("endpoint metadata: %w", err)
	}
	// app.json may leave the slash out; the table of modules has it
	if m.Module != "" && m.Module[0] != '/' {
		m.Module = "/" + m.Module
	}
	if m.Forwarding == "" {
		m.Forwarding = bundle.DefaultForwarding(m.Redirect)
	}
	var reuse struct{ Key *string }
	if json.Unmarshal(m.Reuse, &reuse) == nil {
		m.reuse = reuse.Key
	}
	return &m, nil
}

// modes maps the words of app.json; an absent mode is readwrite.
var modes = map[string]frontend.Mode{
	"": frontend.ReadWrite, "readwrite": frontend.ReadWrite,
	"readonly": frontend.ReadOnly, "historical": frontend.Historical,
}

var forwardings = map[string]frontend.Forwarding{
	"always": frontend.ForwardAlways, "sometimes": frontend.ForwardSometimes,
	"never": frontend.ForwardNever,
}

// redirects has no entry for an absent strategy, which means to_primary whatever the forwarding
// mode says.
var redirects = map[string]frontend.Redirect{
	"none": frontend.RedirectNone, "to_primary": frontend.RedirectToPrimary,
	"to_backup": frontend.RedirectToBackup,
}

func (m *endpointMetadata) redirectStrategy() frontend.Redirect {
	if m.Redirect == nil {
		return frontend.RedirectToPrimary
	}
	return redirects[*m.Redirect]
}

// reuseKey returns the key of interpreter_reuse. Other shapes are stored and have no effect.
func (m *endpointMetadata) reuseKey() *string { return m.reuse }

// awaitsPromise reports whether the node waits for promises. Any value except true has no effect,
// as if the property were unknown.
func (m *endpointMetadata) awaitsPromise() bool {
	return string(bytes.TrimSpace(m.Await)) == "true"
}

func (m *endpointMetadata) hasWebGlobals() bool { return string(m.WebGlobals) == "true" }

// demandsSignedTarget takes any value except false for a demand, so that a mistake opens nothing.
func (m *endpointMetadata) demandsSignedTarget() bool {
	return m.SignedTarget != nil && string(m.SignedTarget) != "false"
}

// rawQueryKey is a row of the table Flush. The default constitution writes it with each deployment,
// and the handlers then get the query as sent, as since CCF 7.0.10. Applications that were deployed
// without it were written for a query that is decoded as a whole.
var rawQueryKey = []byte("raw_query")

// chooseQueryForm decides in which form the handler gets the query.
func (m *endpointMetadata) chooseQueryForm(rawByDefault bool) {
	choice := string(bytes.TrimSpace(m.DecodeQuery))
	m.decodesQuery = choice == "true" || choice != "false" && !rawByDefault
}

// handlerQuery returns request.query.
func (m *endpointMetadata) handlerQuery(q *frontend.Query) string {
	if m.decodesQuery {
		return q.Text
	}
	return q.Raw
}

// parseEndpoint turns a row into a route. A row that names unknown policies answers 500 whenever it
// is called. Other rows are not affected.
func (a *App) parseEndpoint(key string, row []byte) (frontend.Endpoint, bool) {
	verb, path, ok := strings.Cut(key, " ")
	if !ok || verb == "" {
		return frontend.Endpoint{}, false
	}
	m, err := parseMetadata(row)
	if err != nil {
		return frontend.Endpoint{Verb: verb, Path: path, Broken: err}, true
	}
	e := frontend.Endpoint{
		Verb: verb, Path: path, Mode: modes[m.Mode], Forwarding: forwardings[m.Forwarding],
		Redirect: m.redirectStrategy(),
		Hidden:   m.Hidden, Data: m, Handler: a.handleRequest,
		SignedTarget: m.demandsSignedTarget(), App: a.identifyApp,
	}
	if e.Mode == frontend.Historical {
		e.Handler = a.handleHistorical
	}
	serves, err := bundle.ServesEvents(verb, row)
	if serves && a.cfg.Restrict != nil {
		err = errors.New("a custom endpoint cannot serve events: remove serve_events")
	}
	if err != nil {
		return frontend.Endpoint{Verb: verb, Path: path, Broken: err}, true
	}
	if serves {
		m.Await = []byte("true") // otherwise the promise of a refusal would admit the reader
		if bundle.IsForOrganisation(m.Events) {
			e.ServeOrganisationEvents()
		} else {
			e.ServeEvents()
		}
	}
	if e.Auth, e.Broken = a.resolvePolicies(m.Policies); e.Broken == nil {
		m.indexed, e.Broken = bundle.ParseIndexedMaps(m.Indexed)
	}
	if m.models = bundle.ParseModels(m.Models); m.models != nil && a.cfg.Models != nil {
		e.Slow = a.cfg.Models.Slow
	}
	if e.Broken == nil {
		e.Broken = m.respondAfterProperties.applyTo(&e, m.Mode)
	}
	if e.Broken == nil {
		e.Idempotency, e.Broken = m.parseIdempotency()
	}
	if e.Broken == nil {
		e.Audience, e.Broken = bundle.ParseAudience(m.Audience)
	}
	if e.Broken == nil {
		e.Recurs, e.Broken = a.parseRecurring(verb, path, row)
	}
	provable, err := bundle.ParseProvable(m.Provable, m.After, m.Mode)
	if provable {
		e.ProvenApp = a.identifyApp
	}
	if e.Broken == nil {
		e.Broken = err
	}
	return e, true
}

// parseRecurring returns nil for an endpoint that does not recur.
func (a *App) parseRecurring(verb, path string, row []byte) (*jobs.Recurrence, error) {
	r, err := bundle.ParseRecurring(verb, path, row)
	if r != nil && a.cfg.Restrict != nil {
		return nil, errors.New("a custom endpoint cannot schedule: remove recurring")
	}
	return r, err
}

// parseIdempotency returns nil for an endpoint that runs repeated requests again.
func (m *endpointMetadata) parseIdempotency() (*frontend.Idempotency, error) {
	honoured, requestIDs, err := bundle.ParseIdempotencyKey(m.IdempotencyKey, m.Mode)
	if !honoured {
		return nil, err
	}
	return &frontend.Idempotency{RequestIDs: requestIDs}, nil
}

// resolvePolicies resolves authn_policies. The texts are CCF's, as recorded.
func (a *App) resolvePolicies(descriptors []json.RawMessage) ([]frontend.Policy, error) {
	var list []frontend.Policy
	for _, d := range descriptors {
		p, err := a.resolvePolicy(d)
		if err != nil {
			return nil, err
		}
		list = append(list, p)
	}
	return list, nil
}

func (a *App) resolvePolicy(descriptor json.RawMessage) (frontend.Policy, error) {
	var name string
	if json.Unmarshal(descriptor, &name) == nil {
		return a.lookupPolicy(name)
	}
	var all struct {
		AllOf []string `json:"all_of"`
	}
	if json.Unmarshal(descriptor, &all) != nil || len(all.AllOf) == 0 {
		return nil, fmt.Errorf("Unsupported auth policy. Policies must be either a string, or an object containing an \"all_of\" key with list-of-strings value. Unsupported value: %s", descriptor)
	}
	var parts []frontend.Policy
	for _, name := range all.AllOf {
		p, err := a.lookupPolicy(name)
		if err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	return a.cfg.AllOf(parts)
}

func (a *App) lookupPolicy(name string) (frontend.Policy, error) {
	if p, ok := a.cfg.Policies[name]; ok {
		return p, nil
	}
	return nil, fmt.Errorf("Unknown auth policy: %s", name)
}
