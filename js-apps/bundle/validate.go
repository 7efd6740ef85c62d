package bundle

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/padding"
)

// Allowed values of properties.
var (
	modes        = []string{"readwrite", "readonly", "historical"}
	forwardings  = []string{"sometimes", "always", "never"}
	redirections = []string{"none", "to_primary", "to_backup"}
	// verbs are those that the dispatcher can serve. CCF accepts others at deployment, and then
	// fails every request of the application.
	verbs = []string{"DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT"}
	// policies that app.json may name.
	policies = []string{
		"any_cert", "jwt", "member_cert", "no_auth", "org_cert", "scheduler", "user_cert",
		"user_cose_sign1",
	}
)

func validateBundle(b *Bundle) error {
	names, err := validateModules(b.Modules)
	if err != nil {
		return err
	}
	var metadata struct {
		Endpoints  map[string]map[string]json.RawMessage `json:"endpoints"`
		WebGlobals json.RawMessage                       `json:"web_globals"`
		Await      json.RawMessage                       `json:"await_promise"`
		Decode     json.RawMessage                       `json:"decode_query"`
		Audience   json.RawMessage                       `json:"audience"`
	}
	if err := json.Unmarshal(b.Metadata, &metadata); err != nil {
		return withFileName(metadataFile, withJSONPosition(b.Metadata, err))
	}
	if metadata.Endpoints == nil {
		return fmt.Errorf(`%s has no "endpoints"`, metadataFile)
	}
	if metadata.WebGlobals != nil && !isBool(metadata.WebGlobals) {
		return fmt.Errorf("%s: web_globals must be true or false", metadataFile)
	}
	if metadata.Await != nil && !isBool(metadata.Await) {
		return fmt.Errorf("%s: await_promise must be true or false", metadataFile)
	}
	if metadata.Decode != nil && !isBool(metadata.Decode) {
		return fmt.Errorf("%s: decode_query must be true or false", metadataFile)
	}
	sizes, err := padding.Read(b.Metadata)
	if _, bad := ParseAudience(metadata.Audience); bad != nil {
		err = bad
	}
	if err != nil {
		return withFileName(metadataFile, err)
	}
	if name := findDuplicateMember(b.Metadata); name != "" {
		return fmt.Errorf("%s: %s appears twice in one object: only the last would count",
			metadataFile, name)
	}
	shapes := map[string]string{}
	for _, route := range slices.Sorted(maps.Keys(metadata.Endpoints)) {
		if err := validateRoute(route); err != nil {
			return fmt.Errorf("%s: endpoint %q: %w", metadataFile, route, err)
		}
		seen := map[string]bool{}
		for _, verb := range slices.Sorted(maps.Keys(metadata.Endpoints[route])) {
			where := fmt.Sprintf("%s: endpoint %s %q", metadataFile, strings.ToUpper(verb), route)
			if err := validateVerb(verb, seen); err != nil {
				return fmt.Errorf("%s: %w", where, err)
			}
			if err := checkTemplateUnique(shapes, strings.ToUpper(verb), route); err != nil {
				return fmt.Errorf("%s: %w", where, err)
			}
			if _, err := ServesEvents(verb, metadata.Endpoints[route][verb]); err != nil {
				return fmt.Errorf("%s: %w", where, err)
			}
			if _, err := ParseRecurring(verb, route, metadata.Endpoints[route][verb]); err != nil {
				return fmt.Errorf("%s: %w", where, err)
			}
			if err := validatePadding(metadata.Endpoints[route][verb], sizes); err != nil {
				return fmt.Errorf("%s: %w", where, err)
			}
			if err := validateEndpoint(metadata.Endpoints[route][verb], names); err != nil {
				return fmt.Errorf("%s: %w", where, err)
			}
		}
	}
	return nil
}

// validatePadding refuses an endpoint that would be an exception from the application's setting.
func validatePadding(endpoint json.RawMessage, ofApp padding.Sizes) error {
	own, err := padding.Read(endpoint)
	doc, _ := jsondoc.Parse(endpoint) // it was read from JSON
	if _, has := doc.Lookup(padding.Property); err == nil && has && ofApp.IsSet() && own != ofApp {
		return errors.New("confidential holds for the whole app: remove it from this endpoint")
	}
	return err
}

func validateModules(modules []Module) (map[string]bool, error) {
	if len(modules) > MaxModules {
		return nil, fmt.Errorf("%d modules are over the limit of %d", len(modules), MaxModules)
	}
	names, total := make(map[string]bool, len(modules)), 0
	for _, m := range modules {
		switch {
		case m.Name == "":
			return nil, fmt.Errorf("a module has no name")
		case names[m.Name]:
			return nil, fmt.Errorf("module %q appears twice", m.Name)
		}
		total += len(stripSourceMaps(m.Module))
		if total > MaxTotalBytes {
			return nil, totalSizeError(fmt.Sprintf("module %q", m.Name))
		}
		names[m.Name] = true
	}
	return names, nil
}

// totalSizeError returns an error that names the module with which the limit is exceeded, and says
// what to do.
func totalSizeError(module string) error {
	return fmt.Errorf("%s: with it the modules are over the limit of %d bytes together: leave out what no endpoint imports, and minify the rest", module, MaxTotalBytes)
}

// validateRoute refuses templates that the dispatcher cannot compile. One such route would break
// every templated path of the same verb.
func validateRoute(route string) error {
	if !strings.HasPrefix(route, "/") {
		return fmt.Errorf("the path must begin with a slash")
	}
	previous := ""
	for rest := route; ; {
		_, after, found := strings.Cut(rest, "{")
		if !found {
			return nil
		}
		name, tail, closed := strings.Cut(after, "}")
		switch {
		case !closed:
			return fmt.Errorf("the template lacks a closing brace")
		case name == "":
			return fmt.Errorf("the template has a parameter without name")
		case name == previous:
			return fmt.Errorf("the parameter {%s} appears twice", name)
		}
		previous, rest = name, tail
	}
}

func validateVerb(verb string, seen map[string]bool) error {
	upper := strings.ToUpper(verb)
	if !slices.Contains(verbs, upper) {
		return fmt.Errorf("unknown method %q (one of %s)", verb, strings.Join(verbs, ", "))
	}
	if seen[upper] {
		return fmt.Errorf("the method appears twice, in different case")
	}
	seen[upper] = true
	return nil
}

// parameterPattern is one parameter of a template.
var parameterPattern = regexp.MustCompile(`\{[^}]*\}`)

// checkTemplateUnique refuses two templates that differ only in the names of parameters. Every path
// that fits one fits both, and the dispatcher then serves neither.
func checkTemplateUnique(shapes map[string]string, verb, route string) error {
	shape := verb + " " + parameterPattern.ReplaceAllString(route, "{}")
	if other, ok := shapes[shape]; ok {
		return fmt.Errorf("the template is the same as %q, but for the names of parameters", other)
	}
	shapes[shape] = route
	return nil
}

// findDuplicateMember returns the path of a member that appears twice in one object of valid JSON.
func findDuplicateMember(text []byte) string {
	d := jsontext.NewDecoder(bytes.NewReader(text), jsontext.AllowInvalidUTF8(true))
	_, err := d.ReadValue()
	var path []string
	if at, ok := errors.AsType[*jsontext.SyntacticError](err); ok &&
		errors.Is(err, jsontext.ErrDuplicateName) {
		for name := range at.JSONPointer.Tokens() {
			path = append(path, strconv.Quote(name))
		}
	}
	return strings.Join(path, " ")
}

// propertyRule validates one property of an endpoint. Unknown properties are accepted, as in
// CCF.
type propertyRule struct {
	name     string
	optional bool
	// expected is the end of the sentence "NAME must be …".
	expected string
	isValid  func(value json.RawMessage) bool
}

var propertyRules = []propertyRule{
	{"js_module", false, "a text", isString},
	{"js_function", false, "a text", isString},
	{"authn_policies", false, "a list (an empty one leaves the endpoint open to everyone)", isList},
	{"mode", false, "one of " + strings.Join(modes, ", "), oneOf(modes)},
	{"forwarding_required", true, "one of " + strings.Join(forwardings, ", "), oneOf(forwardings)},
	{"redirection_strategy", true, "one of " + strings.Join(redirections, ", "), oneOf(redirections)},
	{"openapi", true, "an object", isObjectOrNothing},
	{"openapi_hidden", true, "true or false", isBool},
	{"interpreter_reuse", true, `{"key": "a text"}`, isReuse},
	{"web_globals", true, "true or false", isBool},
	{"serve_events", true, `true or false, or "organisation"`, isEventsSwitch},
	{"signed_target", true, "true or false", isBool},
	{"audience", true, audienceForms, isAudience},
	{"await_promise", true, "true or false", isBool},
	{"decode_query", true, "true or false", isBool},
}

// EndpointProperties returns the names of all properties that a node reads of an endpoint.
func EndpointProperties() []string {
	names := []string{
		"idempotency_key", "indexed_maps", "models", "provable", "receipt_format", "respond_after",
		"recurring", padding.Property,
	}
	for _, rule := range propertyRules {
		names = append(names, rule.name)
	}
	return names
}

// DefaultForwarding returns forwarding_required for an endpoint that leaves it out, from its
// redirection_strategy, which is nil if that is left out too.
func DefaultForwarding(redirection *string) string {
	if redirection != nil && (*redirection == "none" || *redirection == "to_backup") {
		return "never"
	}
	return "always"
}

func decodeAs[T any](value json.RawMessage) (*T, bool) {
	var v *T
	return v, json.Unmarshal(value, &v) == nil && v != nil
}

func isString(value json.RawMessage) bool { _, ok := decodeAs[string](value); return ok }

func isBool(value json.RawMessage) bool { _, ok := decodeAs[bool](value); return ok }

func isList(value json.RawMessage) bool { _, ok := decodeAs[[]json.RawMessage](value); return ok }

// isObjectOrNothing also accepts an empty list, as CCF does: there are applications with one.
func isObjectOrNothing(value json.RawMessage) bool {
	list, ok := decodeAs[[]any](value)
	_, object := decodeAs[map[string]any](value)
	return object || ok && len(*list) == 0 || string(value) == "null"
}

func isReuse(value json.RawMessage) bool {
	v, ok := decodeAs[struct{ Key *string }](value)
	return ok && v.Key != nil
}

func oneOf(values []string) func(json.RawMessage) bool {
	return func(value json.RawMessage) bool {
		v, ok := decodeAs[string](value)
		return ok && slices.Contains(values, *v)
	}
}

func validateEndpoint(raw json.RawMessage, modules map[string]bool) error {
	e, ok := decodeAs[map[string]json.RawMessage](raw)
	if !ok {
		return errors.New("its properties must be an object")
	}
	for _, p := range propertyRules {
		value, given := (*e)[p.name]
		switch {
		case !given && p.optional:
		case !given:
			return fmt.Errorf("%s is missing; it must be %s", p.name, p.expected)
		case !p.isValid(value):
			return fmt.Errorf("%s must be %s", p.name, p.expected)
		}
	}
	if module, _ := decodeAs[string]((*e)["js_module"]); !modules[*module] {
		return fmt.Errorf("js_module %q is not among the modules below %s", *module, sourceFolder)
	}
	if _, err := ParseIndexedMaps((*e)["indexed_maps"]); err != nil {
		return err
	}
	mode, _ := decodeAs[string]((*e)["mode"])
	if _, err := ParseRespondAfter((*e)["respond_after"], (*e)["receipt_format"], *mode); err !=
		nil {
		return err
	}
	if _, _, err := ParseIdempotencyKey((*e)["idempotency_key"], *mode); err != nil {
		return err
	}
	if _, err := ParseProvable((*e)["provable"], (*e)["respond_after"], *mode); err != nil {
		return err
	}
	list, _ := decodeAs[[]json.RawMessage]((*e)["authn_policies"])
	for _, policy := range *list {
		if err := validatePolicy(policy); err != nil {
			return fmt.Errorf("authn_policies: %w", err)
		}
	}
	return nil
}

// validatePolicy accepts a policy's name or {"all_of": [names]}.
func validatePolicy(raw json.RawMessage) error {
	var name string
	if json.Unmarshal(raw, &name) == nil {
		if !slices.Contains(policies, name) {
			return fmt.Errorf("unknown authentication policy %q (one of %s)", name,
				strings.Join(policies, ", "))
		}
		return nil
	}
	var all struct {
		Of []string `json:"all_of"`
	}
	if err := json.Unmarshal(raw, &all); err != nil || len(all.Of) == 0 {
		return fmt.Errorf(`it holds %s, which is neither a name nor {"all_of": [names]}`, raw)
	}
	seen := map[string]bool{}
	for _, name := range all.Of {
		if !slices.Contains(policies, name) {
			return fmt.Errorf("unknown authentication policy %q in all_of", name)
		}
		if name == "scheduler" {
			return fmt.Errorf("a job has no credentials: take %q out of all_of", name)
		}
		if seen[name] {
			return fmt.Errorf("authentication policy %q appears twice in all_of", name)
		}
		seen[name] = true
	}
	return nil
}
