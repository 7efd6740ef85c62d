package review

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"concordat/governance/action"
)

// Whatever a text is, the code that is read from it is among its arguments, and these are in the
// order of their actions.
func FuzzProposal(f *testing.F) {
	f.Add(`{"actions":[{"name":"set_constitution","args":{"constitution":"a\nb"}},7],"x":1}`)
	f.Add(`{"actions":[{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{"/a":{"get":{"js_module":"m"}}}},"modules":[{"name":"m","module":"s"}]}}}]}`)
	f.Add(`{"actions":"\ud800"}`)
	f.Fuzz(func(t *testing.T, text string) {
		code, steps := ParseCode([]byte(text)), action.Describe([]byte(text))
		arguments := UndescribedArguments([]byte(text), steps)
		if !slices.IsSortedFunc(arguments, func(a, b Argument) int { return a.Action - b.Action }) {
			t.Errorf("out of order: %+v", arguments)
		}
		var sources []string
		if code.Constitution != nil {
			sources = append(sources, *code.Constitution)
		}
		if code.App != nil {
			sources = slices.AppendSeq(sources, maps.Values(code.App.Modules))
		}
		if code.Unreadable {
			sources = append(sources, text)
		}
		for _, source := range sources {
			if !slices.ContainsFunc(arguments, func(a Argument) bool { return a.Text == source }) {
				t.Errorf("%q is not in %+v", source, arguments)
			}
		}
	})
}

// A value that occurs in a sentence for another reason is not said by it.
func TestArgumentsThatASentenceHasByChance(t *testing.T) {
	id, filler := strings.Repeat("91", 32), strings.Repeat("true 1 ", 50)
	for _, c := range []struct{ action, args, want string }{
		{"transition_node_to_trusted", `"node_id":"` + id + `","validity_period_days":9`,
			"validity_period_days"},
		{"set_jwt_issuer",
			`"issuer":"https://true.example","auto_refresh":true,"ca_cert_bundle_name":"example"`,
			"auto_refresh ca_cert_bundle_name"},
		{"set_js_runtime_options", `"a":"` + filler + `","return_exception_details":true`,
			"a return_exception_details"},
		{"set_service_configuration", `"a":"` + filler + `","recovery_threshold":1`,
			"a recovery_threshold"},
		{"set_service_configuration", `"recovery_threshold":1`, ""},
		{"set_user_data", `"user_id":"` + id + `","user_data":{"a":1}`, ""},
	} {
		text := []byte(`{"actions":[{"name":"` + c.action + `","args":{` + c.args + `}}]}`)
		var names []string
		for _, a := range UndescribedArguments(text, action.Describe(text)) {
			names = append(names, a.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.action, got, c.want)
		}
	}
}
