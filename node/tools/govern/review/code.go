package review

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"concordat/governance/action"
	"concordat/ledger/answer"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/jsondoc"
)

// Code is the code that a proposal leaves in force, as the default constitution reads its text.
type Code struct {
	Constitution *string // nil if the proposal sets none
	App          *App    // nil if it neither sets nor removes the application
	// Others names the actions that set no code.
	Others []string
	// Unclear lists code that a later part of the proposal replaces, or that has an unknown form.
	Unclear []string
	// Unreadable: the text is not a list of actions. A constitution may still accept it, since
	// JavaScript reads JSON that is refused here, such as half of a surrogate pair.
	Unreadable bool
}

// App is an application. One that is removed has nothing.
type App struct {
	Metadata  jsondoc.Value     // app.json
	Modules   map[string]string // by name, which is the key of the row without its first slash
	Endpoints map[string]string // as indented JSON, by the key of the row
}

// ParseCode reads the text of a proposal.
func ParseCode(text []byte) *Code {
	p, err := action.ParseProposal(text)
	c := &Code{Unreadable: err != nil || !p.HasActionList}
	for i, a := range p.Actions {
		name, _ := a.Name()
		args, replaces, known := a.Args(), false, true
		switch name {
		case "set_constitution":
			var script string
			if script, known = args.Get("constitution").Str(); known {
				replaces, c.Constitution = c.Constitution != nil, &script
			}
		case "set_js_app":
			if known = isBundle(args.Get("bundle")); known {
				replaces = c.App != nil
				c.App = c.readApp(args.Get("bundle"))
			}
		case "remove_js_app":
			replaces, c.App = c.App != nil, &App{}
		default:
			c.Others = append(c.Others, name)
		}
		if replaces {
			c.addUnclear("action %d replaces the code of an earlier action", i+1)
		}
		if !known {
			c.addUnclear("action %d has code in an unknown form", i+1)
		}
	}
	return c
}

func (c *Code) addUnclear(format string, args ...any) {
	c.Unclear = append(c.Unclear, fmt.Sprintf(format, args...))
}

// isBundle reports whether a value has the form of an application.
func isBundle(bundle jsondoc.Value) bool {
	modules, paths := bundle.Get("modules"), bundle.Get("metadata").Get("endpoints")
	ok := modules.Kind() == jsondoc.Array && paths.Kind() == jsondoc.Object
	for _, m := range modules.Items() {
		ok = ok && m.Get("name").Kind() == jsondoc.String && m.Get("module").Kind() == jsondoc.String
	}
	for _, path := range paths.Members() {
		ok = ok && path.Value.Kind() == jsondoc.Object
	}
	return ok
}

// readApp reads a bundle. Of two modules or endpoints with one name, the last one counts.
func (c *Code) readApp(bundle jsondoc.Value) *App {
	a := &App{bundle.Get("metadata"), map[string]string{}, map[string]string{}}
	put := func(rows map[string]string, what, key, text string) {
		if _, twice := rows[key]; twice {
			c.addUnclear("%s %q is given twice", what, diff.TruncateName(key))
		}
		rows[key] = text
	}
	for _, m := range bundle.Get("modules").Items() {
		name, _ := m.Get("name").Str()
		source, _ := m.Get("module").Str()
		put(a.Modules, "module", name, source)
	}
	for _, path := range a.Metadata.Get("endpoints").Members() {
		for _, verb := range path.Value.Members() {
			put(a.Endpoints, "endpoint", strings.ToUpper(verb.Name)+" "+path.Name,
				normalizeJSON(answer.EndpointRow(verb.Value)))
		}
	}
	return a
}

// normalizeJSON returns a document as indented lines, in one form for all spellings that the
// default constitution stores as the same value. A text that is not JSON stays as it is.
func normalizeJSON(text []byte) string {
	var value any
	d := json.NewDecoder(bytes.NewReader(text))
	if d.UseNumber(); !json.Valid(text) || d.Decode(&value) != nil {
		return string(text)
	}
	sorted, _ := json.Marshal(normalizeNumbers(value)) // it was JSON
	doc, err := jsondoc.Parse(sorted)
	if err != nil {
		return string(text)
	}
	return indentJSON(doc)
}

// normalizeNumbers turns the numbers in a decoded document into float64, except integers that this
// would round.
func normalizeNumbers(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name := range v {
			v[name] = normalizeNumbers(v[name])
		}
	case []any:
		for i := range v {
			v[i] = normalizeNumbers(v[i])
		}
	case json.Number:
		f, err := v.Float64()
		if err == nil && f == 0 {
			return 0 // also for -0, as JSON.stringify writes it
		}
		if err == nil && (math.Abs(f) < 1<<53 || strings.ContainsAny(string(v), ".eE")) {
			return f
		}
	}
	return value
}

func indentJSON(doc jsondoc.Value) string { return strings.Join(diff.JSON(doc), "\n") + "\n" }
