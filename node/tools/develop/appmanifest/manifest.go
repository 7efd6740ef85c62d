// Package appmanifest asks an app that uses the library what it declares: endpoints, tables and
// jobs. It compares two versions, to refuse one that would misread stored rows, and to say in words
// what changes. A manifest comes from the app's own code, so it is no more trusted than that.
package appmanifest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"concordat/js-apps/api"
	"concordat/js-apps/bundle"
	"concordat/js-apps/library"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/escape"
	"concordat/ledger/kv"
)

// Manifest is what the function `manifest` of an app returns.
type Manifest struct {
	// App and RawSchema are the contents of app.json and schema.json.
	App       json.RawMessage `json:"app"`
	RawSchema json.RawMessage `json:"schema"`
	// Stacks has the stack of each route's declaration, by a text like `GET "/notes"`.
	Stacks map[string]string `json:"stacks"`

	Schema Schema `json:"-"`
}

// Schema has the tables of an app, and the type of each job's input.
type Schema struct {
	Tables map[string]Table `json:"tables"`
	Jobs   map[string]Type  `json:"jobs"`
}

// Table is the declaration of one.
type Table struct {
	Columns Type             `json:"columns"`
	Key     []KeyColumn      `json:"key"`
	Indexes map[string]Index `json:"indexes"`
	Subject string           `json:"subject"`
	// Upgrades has the names of the columns that each upgrade changes.
	Upgrades [][]string `json:"upgrades"`
}

// KeyColumn is a column of a key, and the form in which the key has it.
type KeyColumn struct {
	Column string `json:"column"`
	As     string `json:"as"`
}

// Index is the declaration of one.
type Index struct {
	Columns  []KeyColumn `json:"columns"`
	IsUnique bool        `json:"unique"`
}

const (
	// askingModule stands beside the app's modules. Its import fails with the exception of their
	// top level, which a node would only log.
	askingModule = "/concordat:manifest"
	askingSource = `export async function ask({ path }) {
		const { manifest } = await import("/" + path);
		if (typeof manifest === "function") return { body: manifest(path) };
		throw new TypeError(path + " must end with: export const { handle, manifest } = app;");
	}`
	maxManifestBytes = 2 * bundle.MaxMetadataBytes
)

// moduleSet has sources by their names without the leading slash.
type moduleSet map[string]string

// Version implements api.ModuleSource.
func (moduleSet) Version() string { return "" }

// Module implements api.ModuleSource.
func (m moduleSet) Module(name string) ([]byte, bool) {
	if name == askingModule {
		return []byte(askingSource), true
	}
	source, ok := m[strings.TrimPrefix(name, "/")]
	return []byte(source), ok
}

// Load runs a module on empty tables, with a request's limits, and calls its function `manifest`.
// The error of a wrong declaration has its place in the app's own modules.
func Load(ctx context.Context, modules map[string]string, entry string) (*Manifest, error) {
	if runtime.Refuses(askingSource) {
		return nil, runtime.ErrForeign
	}
	apps, store := api.NewApps(), kv.NewMemory()
	host := &api.Host{
		Tx: store.Begin(), Access: api.AppRO, WebGlobals: true, OmitRequestLines: true,
	}
	defer func() {
		apps.Close()
		host.Tx.Release()
		_ = store.Close() // in memory
	}()
	out, err := apps.Call(ctx, api.Endpoint{Module: askingModule, Function: "ask", Await: true},
		moduleSet(modules), api.DefaultOptions(), &api.Request{Path: entry}, host)
	switch {
	case err != nil:
		return nil, err
	case out.Error != nil:
		return nil, describeFailure(out.Error)
	case len(out.Body) > maxManifestBytes:
		return nil, fmt.Errorf("the manifest of %s has more than %d bytes", entry, maxManifestBytes)
	}
	m := new(Manifest)
	if json.Unmarshal(out.Body, m) != nil || json.Unmarshal(m.RawSchema, &m.Schema) != nil {
		return nil, fmt.Errorf("the manifest of %s has a form that this program does not know: upgrade it", entry)
	}
	return m, nil
}

func describeFailure(f *api.Failure) error {
	if f.Details == nil {
		return errors.New(f.HTTPMessage)
	}
	reason := escape.Line(escape.Truncate(f.Details.Reason, maxLineBytes))
	if f.Details.Trace != nil {
		if place := FindPlace(*f.Details.Trace); place != "" {
			return fmt.Errorf("%s: %s", place, reason)
		}
	}
	return errors.New(reason)
}

var framePlace = regexp.MustCompile(`(?m)([^\s()]+:\d+:\d+)\)?$`)

// FindPlace returns the first module, line and column of a stack that is in the app's own code.
func FindPlace(stack string) string {
	for _, match := range framePlace.FindAllStringSubmatch(stack, -1) {
		if !library.Has(match[1]) && !strings.HasPrefix(match[1], askingModule) {
			return escape.Line(match[1])
		}
	}
	return ""
}

// App is one version of an app, as a service stores it.
type App struct {
	// Modules are by their names without the leading slash, and Endpoints by "VERB path".
	Modules, Endpoints map[string]string
}

// FromBundle returns the app of a bundle, which may be nil.
func FromBundle(b *bundle.Bundle) App {
	if b == nil {
		return App{}
	}
	var metadata struct {
		Endpoints map[string]map[string]json.RawMessage
	}
	_ = json.Unmarshal(b.Metadata, &metadata) // a bundle is valid
	a := App{b.Sources(), map[string]string{}}
	for path, verbs := range metadata.Endpoints {
		for verb, row := range verbs {
			a.Endpoints[strings.ToUpper(verb)+" "+path] = string(row)
		}
	}
	return a
}

// endpoint is the part of an entry in app.json that tells a route of the library.
type endpoint struct {
	Module  string `json:"js_module"`
	Callers string `json:"x-callers"`
}

func parseEndpoint(row string) (e endpoint) {
	_ = json.Unmarshal([]byte(row), &e) // any other row is none of the library
	return e
}

// Entry returns the module of the library's routes, "" for an app without the library.
func (a App) Entry() string {
	for _, key := range slices.Sorted(maps.Keys(a.Endpoints)) {
		if e := parseEndpoint(a.Endpoints[key]); e.Callers != "" {
			return strings.TrimPrefix(e.Module, "/")
		}
	}
	return ""
}

// Load returns an empty manifest for an app without the library.
func (a App) Load(ctx context.Context) (*Manifest, error) {
	if a.Entry() == "" {
		return &Manifest{}, nil
	}
	return Load(ctx, a.Modules, a.Entry())
}
