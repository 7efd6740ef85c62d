package review

import (
	"maps"
	"slices"
	"testing"

	"concordat/governance/motion"
)

// Whatever a text is, the code that is read from it is among its arguments, and these are in the
// order of their actions.
func FuzzProposal(f *testing.F) {
	f.Add(`{"actions":[{"name":"set_constitution","args":{"constitution":"a\nb"}},7],"x":1}`)
	f.Add(`{"actions":[{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{"/a":{"get":{"js_module":"m"}}}},"modules":[{"name":"m","module":"s"}]}}}]}`)
	f.Add(`{"actions":"\ud800"}`)
	f.Fuzz(func(t *testing.T, text string) {
		code, steps := CodeOf([]byte(text)), motion.Read([]byte(text))
		arguments := Arguments([]byte(text), steps)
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
