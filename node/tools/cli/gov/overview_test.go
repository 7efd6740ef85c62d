package gov_test

import (
	"strings"
	"testing"

	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// A node of an earlier release has no overview, and no text of a node can add a line.
func TestOverviewOfAnEarlierRelease(t *testing.T) {
	f := serviceWithParticipants()
	f.answers["/gov/service/constitution"] = "export function resolve() {}"
	f.answers["/gov/service/info"] = `{"status":"Recovering","creationTransactionId":"4.58",
		"configuration":{"recoveryThreshold":2}}`
	f.answers["/gov/service/nodes"] = `{"value":[{"nodeId":"n","status":"Trusted\nMembers:",
		"operator":"` + paddedID("0b") + `","code":"` + paddedID("c0de") + `",
		"quoteInfo":{"format":"OE_SGX_v1"},"rpcInterfaces":{"a":{"publishedAddress":"a\u001b:1"}}}]}`
	got := startService(t, f)[:4].gov(t, "activate", "--dry-run").Exits(cmdutil.ExitOK).Prints(
		"Recovery threshold: 2\n", "(not this program's default)\n", "User 77000000…, data",
		`  n of operator 0b000000… at "a\x1b:1" (SGX, code c0de0000…): Trusted\nMembers:`+"\n",
		"keeps the transactions up to 2.57", "cannot list what else was decided")
	fixture.Equal(t, strings.Contains(strings.Join(f.asked, " "), "POST"), false, got)
}

// Scripts go on where an interface does not serve the lists, and the member is told.
func TestActivationWithoutAnOverview(t *testing.T) {
	f := &cannedService{answers: map[string]string{}}
	got := startService(t, f).gov(t, "activate").
		PrintsStderr("the state of the service cannot be shown")
	fixture.Contains(t, strings.Join(f.asked, "\n"), "POST /gov/members/state-digests/")
	got.PrintsOnly("")
}
