package frontend

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"regexp"
	"slices"
	"strings"

	"concordat/ledger/padding"
)

// Template is a compiled path template. CCF turns templates into regular expressions without
// escaping the text between parameters, and applications can observe it ("." matches any byte).
// Templates without such bytes take a direct path with the same results.
type Template struct {
	parts []templatePart // alternating literal and parameter, for the direct path
	re    *regexp.Regexp // set when the text has bytes with a meaning in regular expressions
	names []string
}

type templatePart struct {
	literal string
	param   bool
	stop    int // a parameter ends before this byte and before "/"; noStop for none
}

const noStop = -1

const regexBytes = `\.+*?()|[]^$`

// CompileTemplate compiles a path with {name} parameters; it returns nil for a path without any.
func CompileTemplate(path string) (*Template, error) {
	if !strings.Contains(path, "{") {
		return nil, nil
	}
	t := &Template{}
	direct := true
	var expr strings.Builder
	for rest := path; rest != ""; {
		literal, after, found := strings.Cut(rest, "{")
		expr.WriteString(literal)
		t.parts = append(t.parts, templatePart{literal: literal})
		direct = direct && !strings.ContainsAny(literal, regexBytes)
		if !found {
			break
		}
		name, next, closed := strings.Cut(after, "}")
		if !closed {
			// CCF's text
			return nil, fmt.Errorf("Invalid templated path - missing closing curly bracket: %s",
				path)
		}
		if slices.Contains(t.names, name) {
			// as above
			return nil, fmt.Errorf("Invalid templated path - duplicate component name %s: %s",
				name, path)
		}
		t.names = append(t.names, name)
		p := templatePart{param: true, stop: noStop}
		if next != "" && next[0] != '/' {
			p.stop = int(next[0])
			direct = direct && next[0] != '{'
		}
		t.parts = append(t.parts, p)
		expr.WriteString(p.regexpGroup())
		rest = next
	}
	if direct {
		return t, nil
	}
	re, err := regexp.Compile("^(?s:" + expr.String() + ")$")
	if err != nil {
		return nil, fmt.Errorf("Invalid templated path - %w: %s", err, path) // as above
	}
	t.re = re
	return t, nil
}

func (p templatePart) regexpGroup() string {
	if p.stop == noStop {
		return "([^/]+)"
	}
	return "([^/" + regexp.QuoteMeta(string(rune(p.stop))) + "]+)"
}

// Match matches a whole path and returns the parameters in the template's order.
func (t *Template) Match(path string) ([]Param, bool) {
	if t.re != nil {
		return t.matchRegexp(path)
	}
	if first := t.parts[0]; !first.param && !strings.HasPrefix(path, first.literal) {
		return nil, false // the usual case in a lookup
	}
	params := make([]Param, 0, len(t.names))
	for _, p := range t.parts {
		if !p.param {
			if !strings.HasPrefix(path, p.literal) {
				return nil, false
			}
			path = path[len(p.literal):]
			continue
		}
		n := 0
		for n < len(path) && path[n] != '/' && int(path[n]) != p.stop {
			n++
		}
		if n == 0 {
			return nil, false
		}
		params = append(params, Param{t.names[len(params)], path[:n]})
		path = path[n:]
	}
	if path != "" {
		return nil, false
	}
	return params, true
}

func (t *Template) matchRegexp(path string) ([]Param, bool) {
	m := t.re.FindStringSubmatch(path)
	if len(m) != 1+len(t.names) { // a parenthesis in the text would shift the groups
		return nil, false
	}
	params := make([]Param, len(t.names))
	for i, name := range t.names {
		params[i] = Param{name, m[1+i]}
	}
	return params, true
}

// Routes is a compiled set of endpoints.
type Routes struct {
	exact     map[string][]*Endpoint // by path
	templates []*templatedRoute
	all       []Endpoint
	err       error
	fallback  *Routes
	style     *Style        // the first that an endpoint has
	padding   padding.Sizes // the largest that an endpoint has
	digest    uint64        // see fingerprint
	// provesEvents is true if an endpoint that serves events is provable.
	provesEvents bool
}

// Hides lists the endpoints of the set below that these routes replace, as "GET /path".
func (r *Routes) Hides(below []Endpoint) (list []string) {
	for i := range below {
		e := &below[i]
		found, _, err := r.findEndpoint(e.Verb, paramPattern.ReplaceAllString(e.Path, "-"))
		if found != nil && err == nil {
			list = append(list, e.Verb+" "+e.Path)
		}
	}
	return list
}

// paramPattern matches the parameters of a path.
var paramPattern = regexp.MustCompile(`{[^}]*}`)

// Over returns routes that look in r first and then in below.
func (r *Routes) Over(below *Routes) *Routes {
	over := *r
	over.fallback = below
	return &over
}

type templatedRoute struct {
	endpoint *Endpoint
	template *Template
	err      error
}

// NewRoutes compiles endpoints of an application. Errors in them do not fail here: as in CCF, they
// fail the lookups that reach them. A path with parameters also matches literally, since CCF looks
// the requested path up in the table first.
func NewRoutes(actorName string, endpoints []Endpoint) *Routes {
	return newRoutes(actorName, endpoints, true)
}

func newRoutes(actorName string, endpoints []Endpoint, dynamic bool) *Routes {
	r := &Routes{exact: map[string][]*Endpoint{}, all: slices.Clone(endpoints)}
	for i := range r.all {
		e := &r.all[i]
		e.fullPath = "/" + actorName + e.Path
		r.provesEvents = r.provesEvents || e.servesEvents && e.ProvenApp != nil
		r.style = cmp.Or(r.style, e.Style)
		r.padding = r.padding.Max(e.Padding)
		r.digest += e.digestRoute()
		if verbOrder(e.Verb) < 0 && r.err == nil {
			r.err = fmt.Errorf("Unknown HTTP method '%s'", e.Verb) // CCF's text
		}
		t, err := CompileTemplate(e.Path)
		if t != nil || err != nil {
			r.templates = append(r.templates, &templatedRoute{e, t, err})
		}
		if dynamic || t == nil && err == nil {
			r.exact[e.Path] = append(r.exact[e.Path], e)
		}
	}
	return r
}

// fingerprint changes when a path may be served under another template or other policies, which
// are part of stored idempotency keys. It holds within one process, and routes may be nil.
func (r *Routes) fingerprint() (sum uint64) {
	for ; r != nil; r = r.fallback {
		sum = 31*sum + r.digest
	}
	return sum
}

var routeSeed = maphash.MakeSeed()

func (e *Endpoint) digestRoute() uint64 {
	b := appendTexts(nil, e.Verb, e.fullPath)
	for _, p := range e.Auth {
		b = appendBytes(b, p.Name())
	}
	return maphash.Bytes(routeSeed, b)
}

// firstError returns the first error of the endpoints.
func (r *Routes) firstError() error {
	for _, t := range r.templates {
		if r.err == nil && t.err != nil {
			return t.err
		}
	}
	return r.err
}

// findEndpoint finds the endpoint for a verb and path. An error is an exception during lookup.
func (r *Routes) findEndpoint(verb, path string) (*Endpoint, []Param, error) {
	if r.err != nil {
		return nil, nil, r.err
	}
	for _, e := range r.exact[path] {
		if e.Verb == verb {
			return e, nil, nil
		}
	}
	var found *Endpoint
	var params []Param
	var ambiguous []string
	for _, t := range r.templates {
		if t.endpoint.Verb != verb {
			continue
		}
		if t.err != nil {
			return nil, nil, t.err
		}
		p, ok := t.template.Match(path)
		if !ok {
			continue
		}
		if found == nil {
			found, params = t.endpoint, p
		}
		ambiguous = append(ambiguous, t.endpoint.Path)
	}
	if found == nil && r.fallback != nil {
		return r.fallback.findEndpoint(verb, path)
	}
	if len(ambiguous) > 1 {
		slices.Sort(ambiguous)
		// CCF's text
		return nil, nil, fmt.Errorf("Multiple potential matches for path: %s\n  %s", path,
			strings.Join(ambiguous, "\n  "))
	}
	return found, params, nil
}

// collectVerbs adds the verbs that the path has.
func (r *Routes) collectVerbs(path string, set map[string]bool) error {
	if r.err != nil {
		return r.err
	}
	for _, e := range r.exact[path] {
		set[e.Verb] = true
	}
	for _, t := range r.templates {
		if t.err != nil {
			return t.err
		}
		if _, ok := t.template.Match(path); ok {
			set[t.endpoint.Verb] = true
		}
	}
	if r.fallback != nil {
		return r.fallback.collectVerbs(path, set)
	}
	return nil
}

// verbList has llhttp's order, which is the order of the allow header.
var verbList = [...]string{
	"DELETE", "GET", "HEAD", "POST", "PUT", "CONNECT", "OPTIONS", "TRACE", "COPY", "LOCK", "MKCOL",
	"MOVE", "PROPFIND", "PROPPATCH", "SEARCH", "UNLOCK",
	"BIND", "REBIND", "UNBIND", "ACL", "REPORT", "MKACTIVITY", "CHECKOUT", "MERGE", "M-SEARCH",
	"NOTIFY", "SUBSCRIBE", "UNSUBSCRIBE", "PATCH", "PURGE",
	"MKCALENDAR", "LINK", "UNLINK", "SOURCE",
}

func verbOrder(verb string) int { return slices.Index(verbList[:], verb) }

// allowHeader lists verbs as CCF does: OPTIONS first, although it may come again when the path has
// an endpoint for it.
func allowHeader(set map[string]bool) string {
	list := make([]string, 0, len(set))
	for v := range set {
		list = append(list, v)
	}
	slices.SortFunc(list, func(a, b string) int { return verbOrder(a) - verbOrder(b) })
	return strings.Join(append([]string{"OPTIONS"}, list...), ", ")
}
