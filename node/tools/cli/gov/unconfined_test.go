package gov_test

import (
	"slices"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/js-apps/runtime"
	"concordat/node/tools/cli"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// Each text throws at its top level, which only a program that has run it can tell.
func TestAnUnconfinedProgramVotesWithoutRunningTheProposal(t *testing.T) {
	const throws = `throw new Error("it " + "ran");`
	endpoints := object{"/f": object{"get": object{
		"js_module": "m.js", "js_function": "f", "mode": "readonly", "authn_policies": []string{},
		"x-callers": "anybody", // as in an app with the library
	}}}
	for name, action := range map[string]object{
		"app":          setApp(endpoints, "m.js", "export function f() {}\n"+throws),
		"constitution": setConstitution(constitution.Default() + "\n" + throws),
	} {
		n := newSignedNode(t)
		n.propose(encodeProposal(t, action))
		vote := func() (got fixture.CommandResult, signed bool) {
			n.asked = nil
			got = n.flags.gov(t, "vote", n.id, "--accept", "PreviewDiffers,WeakApp")
			return got, slices.ContainsFunc(n.asked,
				func(request string) bool { return strings.HasSuffix(request, ":submit") })
		}
		restore := runtime.Restrict(cli.IsOwnScript)
		diff := n.run("diff")
		got, signed := vote()
		restore()
		diff.Prints("NotRun")
		got.PrintsStderr("was not run here")
		fixture.Equal(t, signed, true, name, got)
		fixture.Equal(t, strings.Contains(diff.Out+diff.Errs+got.Errs, "it ran"), false, name, diff)

		got, signed = vote()
		got.Exits(cmdutil.ExitError).PrintsStderr("it ran")
		fixture.Equal(t, signed, false, name)
	}
}
