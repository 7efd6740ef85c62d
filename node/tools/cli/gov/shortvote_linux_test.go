package gov_test

import (
	"slices"
	"strings"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

func TestVoteWithAShortID(t *testing.T) {
	n := newSignedNode(t)
	n.propose(harmless)
	list := func(ids ...string) {
		var proposals []object
		for _, id := range ids {
			proposals = append(proposals, object{"proposalId": id})
		}
		n.put("/gov/members/proposals", object{"value": proposals})
	}
	expect := func(got fixture.CommandResult, signed bool) fixture.CommandResult {
		t.Helper()
		fixture.Equal(t, slices.ContainsFunc(n.asked, func(request string) bool {
			return strings.HasPrefix(request, "POST "+n.path("/ballots/"))
		}), signed, got)
		n.asked = nil
		return got
	}
	short := n.id[:8] + "…"
	line := append([]string{"gov", "vote", short}, n.flags...)
	list(n.id)
	expect(atTerminal(t, "y", line...), true).PrintsStderr(n.id, "  1. ", "[y/N]")
	expect(atTerminal(t, "", line...), false)
	expect(n.flags.gov(t, "vote", short), false).Exits(cmdutil.ExitUsage).PrintsStderr(n.id, "--yes")
	expect(n.flags.gov(t, "vote", short, "--yes"), true)
	expect(n.flags.gov(t, "vote", short, "--no"), true)

	twin := paddedID(n.id[:8])
	list(n.id, twin)
	expect(n.flags.gov(t, "vote", short, "--yes"), false).PrintsStderr(n.id, twin)

	list(n.id)
	n.answers[n.path("/actions")] = `{"actions":[]}`
	expect(n.flags.gov(t, "vote", short, "--yes"), false).Exits(cmdutil.ExitRefused)
}
