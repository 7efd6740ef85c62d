package custom

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/js-apps/bundle"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/ledger/kv"
	"concordat/node/app"
	"concordat/node/app/interior"
	"concordat/node/serve/http/frontend"
)

// Bundle is an installed bundle, in the form of request and answer.
type Bundle struct {
	Metadata Metadata        `json:"metadata"`
	Modules  []bundle.Module `json:"modules"`
}

// Metadata is the table of endpoints: by path and verb, an endpoint's properties as in app.json.
type Metadata struct {
	Endpoints map[string]map[string]json.RawMessage `json:"endpoints"`
}

// Install replaces the endpoints by those of a bundle, in the request's transaction. An error in
// the bundle is a 400 that names the endpoint and its property, or the module.
func (r *Registry) Install(c *app.Ctx, body []byte) error {
	b, err := parseBundle(body)
	if err != nil {
		return err
	}
	if err := r.checkPathConflicts(c, b); err != nil {
		return err
	}
	sources := map[string][]byte{}
	for _, m := range b.Modules {
		sources[m.Name] = []byte(m.Module)
	}
	code, err := api.Compile(c.Context(), sources, r.jsApp.Options(interior.Request(c)).Limits)
	if err != nil {
		if c.Context().Err() != nil {
			return err
		}
		return invalidInputError("%s", err)
	}
	r.storeBundle(interior.Request(c).Tx(), b, code)
	return nil
}

func (r *Registry) storeBundle(tx *kv.Tx, b *Bundle, code map[string][]byte) {
	endpoints, modules, bytecode := tx.Map(r.tables.Endpoints), tx.Map(r.tables.Modules),
		tx.Map(r.tables.Bytecode)
	endpoints.Clear()
	for path, verbs := range b.Metadata.Endpoints {
		for verb, properties := range verbs {
			endpoints.Put([]byte(verb+" "+path), properties)
		}
	}
	modules.Clear()
	bytecode.Clear()
	order := tx.Map(r.moduleOrderTable)
	order.Clear()
	for k, m := range b.Modules {
		order.Put([]byte(m.Name), binary.BigEndian.AppendUint32(nil, uint32(k)))
		modules.Put([]byte(m.Name), []byte(m.Module))
		bytecode.Put([]byte(m.Name), code[m.Name])
	}
	tx.Map(r.tables.Engine).Put(tables.Z8, []byte(api.EngineVersion))
	tx.Map(r.tables.Flush).Put(tables.Z8, []byte("true"))
}

// checkPathConflicts refuses endpoints that could never answer, because the program has its own
// endpoint on every path that they match.
func (r *Registry) checkPathConflicts(c *app.Ctx, b *Bundle) error {
	for _, own := range compiledEndpoints(interior.Request(c)) {
		t, err := frontend.CompileTemplate(own.Path)
		if err != nil {
			return err
		}
		for _, path := range slices.Sorted(maps.Keys(b.Metadata.Endpoints)) {
			taken := path == own.Path
			if t != nil && !taken {
				_, taken = t.Match(path) // a parameter in the bundle's path matches any text
			}
			if _, has := b.Metadata.Endpoints[path][own.Verb]; has && taken {
				return invalidInputError("metadata: endpoint %s %q: the application has an endpoint of its own there: choose another path", own.Verb, path)
			}
		}
	}
	return nil
}

// spreadWebGlobals gives the endpoints what the top level of the metadata in body has chosen.
func (b *Bundle) spreadWebGlobals(body []byte) error {
	var raw struct{ Metadata json.RawMessage }
	if err := json.Unmarshal(body, &raw); err != nil {
		return err
	}
	return json.Unmarshal(bundle.SpreadSettings(raw.Metadata), &b.Metadata)
}

// parseBundle reads a bundle and converts names to their stored form: methods in capitals, modules
// with a leading slash. It runs the checks of `concordat app proposal`. An endpoint's own js_module
// stays unchanged, since clients compare it with what they installed.
func parseBundle(body []byte) (*Bundle, error) {
	body, err := textfile.Decode(body)
	if err != nil {
		return nil, invalidInputError("The bundle is not UTF-8 text: %v.", err)
	}
	var b Bundle
	switch err := json.Unmarshal(body, &b); {
	case err != nil:
		return nil, frontend.InvalidInput(body, err)
	case b.Metadata.Endpoints == nil:
		return nil, invalidInputError(`A bundle needs "metadata" with "endpoints".`)
	case b.Modules == nil:
		return nil, invalidInputError(`A bundle needs "modules", a list that may be empty.`)
	}
	if err := b.spreadWebGlobals(body); err != nil {
		return nil, frontend.InvalidInput(body, err)
	}
	for k := range b.Modules {
		b.Modules[k].Name = strings.TrimPrefix(b.Modules[k].Name, "/")
	}
	for path, verbs := range b.Metadata.Endpoints {
		normal := map[string]json.RawMessage{}
		for _, verb := range slices.Sorted(maps.Keys(verbs)) {
			upper := strings.ToUpper(verb)
			if _, twice := normal[upper]; twice {
				return nil, invalidInputError("metadata: endpoint %s %q: the method appears twice, in different case", upper, path)
			}
			properties, err := normalizeProperties(verbs[verb], func(name string) string {
				return name
			})
			if err != nil {
				return nil, invalidInputError("metadata: endpoint %s %q: %s", upper, path, err)
			}
			normal[upper] = properties
		}
		b.Metadata.Endpoints[path] = normal
	}
	if err := validateBundle(&b); err != nil {
		return nil, invalidInputError("%s", err)
	}
	for k := range b.Modules {
		b.Modules[k].Name = "/" + b.Modules[k].Name
	}
	return &b, nil
}

// validateBundle runs the checks of bundles for governance, in which names have no slash.
func validateBundle(b *Bundle) error {
	bare := Bundle{Metadata{map[string]map[string]json.RawMessage{}}, b.Modules}
	for path, verbs := range b.Metadata.Endpoints {
		bare.Metadata.Endpoints[path] = map[string]json.RawMessage{}
		for verb, properties := range verbs {
			p, err := normalizeProperties(properties, func(name string) string {
				return strings.TrimPrefix(name, "/")
			})
			if err != nil {
				return err
			}
			bare.Metadata.Endpoints[path][verb] = p
		}
	}
	text, err := jsondoc.MarshalInOrder(bare)
	if err != nil {
		return err
	}
	_, err = bundle.Parse(bytes.NewReader(text))
	if err != nil {
		return fmt.Errorf("%s", strings.Replace(err.Error(), "app.json: ", "metadata: ", 1))
	}
	return nil
}

// normalizeProperties changes the module's name in an endpoint's properties, and sorts their
// members by name. An absent mode becomes readwrite, as in CCF, where only the constitution
// requires one.
func normalizeProperties(properties json.RawMessage,
	change func(string) string) (json.RawMessage, error) {
	var p map[string]json.RawMessage
	if err := json.Unmarshal(properties, &p); err != nil || p == nil {
		return nil, fmt.Errorf("its properties must be an object")
	}
	var name string
	if raw, ok := p["js_module"]; ok {
		if err := json.Unmarshal(raw, &name); err != nil {
			return nil, fmt.Errorf("js_module must be a string")
		}
		text, err := jsondoc.MarshalInOrder(change(name))
		if err != nil {
			return nil, err
		}
		p["js_module"] = text
	}
	if _, ok := p["mode"]; !ok {
		p["mode"] = json.RawMessage(`"readwrite"`)
	}
	return jsondoc.MarshalInOrder(p)
}

// Installed returns the present bundle, with the modules in their order; empty if there is none.
func (r *Registry) Installed(c *app.Ctx) (*Bundle, error) {
	b := &Bundle{
		Metadata: Metadata{map[string]map[string]json.RawMessage{}}, Modules: []bundle.Module{},
	}
	tx := interior.Request(c).Tx()
	tx.Map(r.tables.Endpoints).ForEach(func(k, v []byte) bool {
		verb, path, _ := strings.Cut(string(k), " ")
		if b.Metadata.Endpoints[path] == nil {
			b.Metadata.Endpoints[path] = map[string]json.RawMessage{}
		}
		b.Metadata.Endpoints[path][verb] = bytes.Clone(v)
		return true
	})
	tx.Map(r.tables.Modules).ForEach(func(k, v []byte) bool {
		b.Modules = append(b.Modules, bundle.Module{Name: string(k), Module: string(v)})
		return true
	})
	order := tx.Map(r.moduleOrderTable) // empty after an installation by an earlier release
	slices.SortFunc(b.Modules, func(x, y bundle.Module) int {
		first, _ := order.Get([]byte(x.Name))
		second, _ := order.Get([]byte(y.Name))
		return cmp.Or(bytes.Compare(first, second), strings.Compare(x.Name, y.Name))
	})
	return b, nil
}

// Module returns the source of an installed module. Its name may have the leading slash or not.
func (r *Registry) Module(c *app.Ctx, name string) (source string, ok bool) {
	text, ok := interior.Request(c).Tx().Map(r.tables.Modules).Get([]byte("/" +
		strings.TrimPrefix(name, "/")))
	return string(text), ok
}
