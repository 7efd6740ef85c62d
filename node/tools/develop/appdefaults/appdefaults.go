// Package appdefaults gives an app the safe settings that its app.json leaves out, and tells voters
// which of them a proposed app lacks. The settings go onto the ledger with each endpoint, so a node
// has no defaults of its own, and a deployed app never changes. The package is pure.
package appdefaults

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/padding"
)

// Form says whether an app gets the safe settings.
type Form int

// The forms.
const (
	Safe Form = iota
	// AsWritten is for an app that was written for CCF.
	AsWritten
	// ByContent is AsWritten for an app that uses nothing of Concordat's, and else Safe.
	ByContent
)

var (
	yes, _ = jsondoc.Parse([]byte("true"))
	no, _  = jsondoc.Parse([]byte("false"))
)

func isEqual(a, b jsondoc.Value) bool { return string(a.Append(nil)) == string(b.Append(nil)) }

// listEndpoints yields each endpoint of an app.json, with its name for messages.
func listEndpoints(metadata jsondoc.Value) iter.Seq2[string, *jsondoc.Value] {
	return func(yield func(string, *jsondoc.Value) bool) {
		for _, route := range metadata.Get("endpoints").Members() {
			verbs := route.Value.Members()
			for i := range verbs {
				name := fmt.Sprintf("%.16s %.200q", strings.ToUpper(verbs[i].Name), route.Name)
				if !yield(escape.Line(name), &verbs[i].Value) {
					return
				}
			}
		}
	}
}

func has(object jsondoc.Value, name string) bool {
	_, found := object.Lookup(name)
	return found
}

// countPolicy returns how many of an endpoint's ways to authenticate need a policy, and how many
// ways there are.
func countPolicy(endpoint jsondoc.Value, policy string) (needing, all int) {
	isPolicy := func(v jsondoc.Value) bool { return isEqual(v, jsondoc.NewString(policy)) }
	ways := endpoint.Get("authn_policies").Items()
	for _, way := range ways {
		if isPolicy(way) || slices.ContainsFunc(way.Get("all_of").Items(), isPolicy) {
			needing++
		}
	}
	return needing, len(ways)
}

// setting is a property that is safe if it is not false.
type setting struct {
	name     string
	safe     jsondoc.Value
	concerns func(endpoint jsondoc.Value) bool
	// without says what an endpoint does that lacks it.
	without string
}

var settings = []setting{
	{"await_promise", yes, func(jsondoc.Value) bool { return true },
		"half of an async handler could commit"},
	{"idempotency_key", yes, takesWrites, "a retry would write again"},
	{"signed_target", yes, takesSignatures, "a message that was signed for another request would pass"},
	{"audience", jsondoc.NewArray(), leavesAudienceToNode,
		"tokens that were made for other applications would pass, unless the handler checks that"},
}

// takesWrites is false for an endpoint that only the app's own jobs call.
func takesWrites(e jsondoc.Value) bool {
	mode, _ := e.Get("mode").Str()
	jobs, all := countPolicy(e, "scheduler")
	return mode != "readonly" && mode != "historical" && (jobs == 0 || jobs < all)
}

func takesSignatures(e jsondoc.Value) bool {
	n, _ := countPolicy(e, "user_cose_sign1")
	return n > 0
}

// leavesAudienceToNode is false for a route of the app library, which checks it itself.
func leavesAudienceToNode(e jsondoc.Value) bool {
	n, _ := countPolicy(e, "jwt")
	return n > 0 && !has(e, "x-callers")
}

// isConfidential asks as a node does: one endpoint with the setting gives it to all.
func isConfidential(metadata jsondoc.Value) bool {
	for _, e := range listEndpoints(metadata) {
		if sizes, _ := padding.Read(e.Append(nil)); sizes.IsSet() {
			return true
		}
	}
	return false
}

// IsForCCF reports whether an app uses nothing that only Concordat has.
func IsForCCF(b *bundle.Bundle) bool {
	metadata, _ := jsondoc.Parse(b.Metadata) // a bundle is valid
	isOwn := func(m jsondoc.Member) bool { return isOwnProperty(m.Name) }
	for _, e := range listEndpoints(metadata) {
		if slices.ContainsFunc(e.Members(), isOwn) {
			return false
		}
	}
	return !slices.ContainsFunc(b.Modules,
		func(m bundle.Module) bool { return strings.Contains(m.Module, "concordat.") })
}

// Apply returns an app in a form. It refuses unknown properties.
func Apply(b *bundle.Bundle, form Form) (_ *bundle.Bundle, warnings []string, _ error) {
	metadata, _ := jsondoc.Parse(b.Metadata) // a bundle is valid
	isForCCF := form == AsWritten || form == ByContent && IsForCCF(b)
	if err := CheckProperties(metadata, isForCCF); err != nil || isForCCF {
		return b, nil, err
	}
	before, closedToTokens := metadata.Append(nil), ""
	if err := addConfidentiality(metadata); err != nil {
		return nil, nil, err
	}
	for name, e := range listEndpoints(metadata) {
		if leavesAudienceToNode(*e) && !has(*e, "audience") {
			if tokens, all := countPolicy(*e, "jwt"); tokens == all {
				return nil, nil, fmt.Errorf("app.json: endpoint %s admits only tokens, and %s", name, needsAudience)
			}
			closedToTokens = name
		}
		for _, s := range settings {
			if s.concerns(*e) {
				addProperty(e, s.name, s.safe)
			}
		}
	}
	if closedToTokens != "" {
		warnings = []string{fmt.Sprintf("app.json: endpoint %s admits no token, since it %s", closedToTokens, needsAudience)}
	}
	if after := metadata.Append(nil); string(after) != string(before) {
		b = &bundle.Bundle{Metadata: after, Modules: b.Modules}
	}
	return b, warnings, nil
}

const needsAudience = `names no audience: add "audience": "NAME" at the top, with the claim aud of your tokens; or give --ccf for an app that was written for CCF`

// addConfidentiality makes an app confidential unless it declines that. Its responses then still
// wait for the commit.
func addConfidentiality(metadata jsondoc.Value) error {
	if isConfidential(metadata) {
		return nil
	}
	declining, all := 0, 0
	for _, e := range listEndpoints(metadata) {
		if all++; has(*e, padding.Property) {
			declining++
			addProperty(e, "respond_after", jsondoc.NewString("commit"))
		}
		addProperty(e, padding.Property, yes)
	}
	if declining != 0 && declining != all {
		return fmt.Errorf("app.json: %s holds for the whole app: move it from the endpoints to the top", padding.Property)
	}
	return nil
}

// addProperty leaves an object as it is if it has the property.
func addProperty(object *jsondoc.Value, name string, value jsondoc.Value) {
	if !has(*object, name) {
		*object = jsondoc.NewObject(append(slices.Clone(object.Members()),
			jsondoc.Member{Name: name, Value: value})...)
	}
}

const notConfidential = "it is not confidential, so sizes, logs and metrics tell each host what others ask and how they are answered"

// Weaknesses says in clauses which safe settings the app.json of a proposal lacks.
func Weaknesses(metadata jsondoc.Value) (list []string) {
	if len(metadata.Get("endpoints").Members()) > 0 && !isConfidential(metadata) {
		list = []string{notConfidential}
	}
	for _, s := range settings {
		var lacking []string
		for name, e := range listEndpoints(metadata) {
			if s.concerns(*e) && !s.holds(*e) {
				lacking = append(lacking, name)
			}
		}
		if len(lacking) > 1 {
			lacking[0] += fmt.Sprint(" and ", len(lacking)-1, " more")
		}
		if len(lacking) > 0 {
			list = append(list, fmt.Sprintf("without %s at %s, %s", s.name, lacking[0], s.without))
		}
	}
	return list
}

// holds is false also if the name comes again in another case, since a node reads the last of
// those.
func (s setting) holds(endpoint jsondoc.Value) bool {
	isWeak := func(m jsondoc.Member) bool {
		return strings.EqualFold(m.Name, s.name) && (m.Value.IsNull() || isEqual(m.Value, no))
	}
	return has(endpoint, s.name) && !slices.ContainsFunc(endpoint.Members(), isWeak)
}
