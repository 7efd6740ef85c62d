//go:build integration

package conformance

import (
	"strings"
	"testing"

	"concordat/governance/constitution"
)

// scriptedConstitution is the default constitution with an addition: a proposal may contain the
// JavaScript that validates, decides and applies it, in its members "validate" and "resolve", and
// in the arguments of the action "script".
func scriptedConstitution(t testing.TB) string {
	t.Helper()
	text := constitution.Development()
	for _, name := range []string{"validate", "resolve"} {
		export := "export function " + name + "("
		if strings.Count(text, export) != 1 {
			t.Fatalf("the default constitution does not have one %q", export)
		}
		text = strings.Replace(text, export, "function standard_"+name+"(", 1)
	}
	return text + `
export function validate(input) {
  let own;
  try { own = JSON.parse(input).validate; } catch { own = undefined; }
  return own === undefined ? standard_validate(input) : eval(own);
}
export function resolve(proposal, proposerId, votes, proposalId) {
  const own = JSON.parse(proposal).resolve;
  return own === undefined ? standard_resolve(proposal, proposerId, votes, proposalId) : eval(own);
}
actions.set("script", {
  validate(args) { eval(args.validate ?? ""); },
  apply(args, proposalId) { eval(args.apply ?? ""); },
});
`
}

// adoptConstitution makes members accept the constitution that a group needs.
func (s *testService) adoptConstitution(tt *testing.T, rules constitutionName) {
	tt.Helper()
	if rules == anyRules || rules == s.rules {
		return
	}
	text := constitution.Development()
	if rules == scripted {
		text = scriptedConstitution(tt)
	}
	t := &tester{tt, s}
	t.passProposal(action{"set_constitution", args{"constitution": text}})
	s.rules = rules
}

// scriptedProposal returns a proposal with steps of its own; "" leaves one out.
func scriptedProposal(resolve, validate, apply string) map[string]any {
	a := args{}
	if validate != "" {
		a["validate"] = validate
	}
	if apply != "" {
		a["apply"] = apply
	}
	p := map[string]any{"actions": []action{{"script", a}}}
	if resolve != "" {
		p["resolve"] = resolve
	}
	return p
}
