//go:build integration

package conformance

import (
	"fmt"
	"strings"

	"concordat/ledger/cose"
	"concordat/tests/fixture"
)

// proposeScript proposes as the first member.
func (t *tester) proposeScript(p map[string]any) *reply {
	t.Helper()
	b := fixture.Encode(t, p)
	return t.propose(t.members[0], string(b))
}

// expectScriptRefused expects a 500 for a proposal, and that nothing is stored.
func (t *tester) expectScriptRefused(p map[string]any, texts ...string) {
	t.Helper()
	t.expectUnchanged(func() { t.proposeScript(p).Refused(500, "InternalError", texts...) })
}

const (
	resolveAtOnce   = `"Accepted"`
	resolveAfterTwo = `votes.length >= 2 ? "Accepted" : "Open"`
	table           = `ccf.kv["public:ccf.gov.conformance"]`
	aKey            = `ccf.strToBuf("k")`
)

var scriptedChecks = []check{
	{28, "accepted_at_once", func(t *tester) {
		r := t.proposeScript(scriptedProposal(resolveAtOnce, "", "")).Must(200)
		r.IsJSON(fmt.Sprintf(`{"ballotCount":0,"ballotSubmitters":[],"finalVotes":{},"proposalId":%q,"proposalState":"Accepted","proposerId":%q,"voteFailures":{}}`,
			r.Str("proposalId"), t.members[0].id))
	}},
	{33, "veto", func(t *tester) {
		r := t.proposeScript(scriptedProposal(`votes.some((v) => !v.vote) ? "Rejected" : "Open"`,
			"", "")).Must(200)
		id := r.Str("proposalId")
		t.vote(t.members[0], id, yes).Must(200).IsJSON(openView(id, t.members[0], t.members[0]))
		r = t.vote(t.members[1], id, no).Must(200)
		if r.Str("proposalState") != "Rejected" ||
			fmt.Sprint(r.Value("finalVotes", t.members[1].id)) != "false" {
			t.Errorf("%s", r.Body)
		}
		t.vote(t.members[2], id, yes).Refused(400, "ProposalNotOpen")
	}},
	{34, "apply_throws_on_the_second_vote", func(t *tester) {
		id := t.proposeScript(scriptedProposal(resolveAfterTwo,
			"", `throw new Error("no way")`)).Must(200).Str("proposalId")
		t.vote(t.members[0], id, yes).Must(200)
		r := t.vote(t.members[1], id, yes).Refused(500,
			"InternalError", "Failed to apply(): Error: no way\nTrace: ")
		t.getGov("/gov/members/proposals/" + id).IsJSON(openView(id, t.members[0], t.members[0]))
		t.getGov(ballotPath(id, t.members[1].id)).Refused(404, "VoteNotFound")
		_ = r
	}},
	{35, "resolve_throws_at_once", func(t *tester) {
		t.expectScriptRefused(scriptedProposal(`(() => { throw new Error("cannot decide") })()`, "",
			""),
			"Failed to resolve(): Error: cannot decide")
	}},
	{36, "resolve_answers_nonsense", func(t *tester) {
		t.expectScriptRefused(scriptedProposal(`"Maybe"`, "", ""),
			`resolve() returned invalid status value: "Maybe"`)
		for _, v := range []string{`"Failed"`, `"Dropped"`, `5`, `null`} {
			t.expectScriptRefused(scriptedProposal(v, "", ""),
				"resolve() returned invalid status value: \""+strings.Trim(v, `"`)+`"`)
		}
	}},
	{38, "resolve_reads_the_text", func(t *tester) {
		own := `ccf.bufToStr(ccf.kv["public:ccf.gov.proposals"].get(ccf.strToBuf(proposalId))) === proposal ? "Accepted" : "Open"`
		t.expectAccepted(t.proposeScript(scriptedProposal(own, "", "")))
	}},
	{39, "apply_reads_its_own_row", func(t *tester) {
		own := `const row = ccf.bufToJsonCompatible(ccf.kv["public:ccf.gov.proposals_info"].get(ccf.strToBuf(proposalId)));
if (row.state !== "Accepted" || row.final_votes === undefined) { throw new Error(JSON.stringify(row)); }`
		t.expectAccepted(t.proposeScript(scriptedProposal(resolveAtOnce, "", own)))
	}},
	{45, "window_of_recent_proposals", checkReplayWindow},
	{46, "smaller_window", checkSmallReplayWindow},
	{48, "validate_writes", func(t *tester) {
		t.proposeScript(scriptedProposal("", table+`.set(`+aKey+`, `+aKey+`)`, "")).
			Refused(400, "ProposalFailedToValidate",
				`Cannot call "set" on table named public:ccf.gov.conformance`, "read-only")
	}},
	{49, "apply_and_application_tables", func(t *tester) {
		app := `ccf.kv["public:conformance"]`
		t.expectAccepted(t.proposeScript(scriptedProposal(resolveAtOnce, "",
			app+`.set(`+aKey+`, `+aKey+`)`)))
		for _, call := range []string{
			".get(" + aKey + ")", ".has(" + aKey + ")", ".size", ".forEach(() => {})",
		} {
			t.expectScriptRefused(scriptedProposal(resolveAtOnce, "", app+call),
				"Failed to apply(): ")
		}
	}},
	{50, "private_tables_are_inaccessible", func(t *tester) {
		for _, name := range []string{
			"conformance", "ccf.gov.conformance", "ccf.internal.conformance",
		} {
			call := `ccf.kv["` + name + `"].get(` + aKey + `)`
			t.expectScriptRefused(scriptedProposal(resolveAtOnce, "", call), "inaccessible")
			t.proposeScript(scriptedProposal("", call, "")).Refused(400,
				"ProposalFailedToValidate", "inaccessible")
			t.expectScriptRefused(scriptedProposal(call, "", ""), "Failed to resolve(): ",
				"inaccessible")
		}
	}},
	{51, "apply_writes_internal_tables", func(t *tester) {
		t.expectScriptRefused(scriptedProposal(resolveAtOnce,
			"", `ccf.kv["public:ccf.internal.conformance"].set(`+aKey+`, `+aKey+`)`),
			"Failed to apply(): ", "public:ccf.internal.conformance")
	}},
	{52, "set_with_one_argument", func(t *tester) {
		t.expectScriptRefused(scriptedProposal(resolveAtOnce, "", table+`.set(`+aKey+`)`),
			"TypeError: Passed 1 arguments, but expected 2")
	}},
	{53, "ballot_that_never_ends", checkEndlessBallot},
	{54, "runtime_options_and_governance", checkShortAppTimeout},
	{55, "no_ccf_node_in_validate", func(t *tester) {
		t.expectAccepted(t.proposeScript(scriptedProposal(resolveAtOnce,
			`if (ccf.node !== undefined || ccf.network !== undefined || ccf.consensus !== undefined) { throw new Error("there") }`,
			`if (ccf.node === undefined || ccf.consensus !== undefined) { throw new Error("not as it should be") }`)))
	}},
}

// checkReplayWindow: the window holds a hundred proposals, and a proposal older than their median
// is refused.
func checkReplayWindow(t *tester) {
	const window = 100
	first := t.clock + 1
	for range window {
		t.expectAccepted(t.proposeScript(scriptedProposal(resolveAtOnce, "", "")))
	}
	at := func(created uint64) *reply {
		return t.postSigned(t.members[0], createPath,
			cose.RequestHeader{Type: cose.TypeProposal, CreatedAt: created}, []byte(noopProposal()))
	}
	t.expectUnchanged(func() { at(first+window/2-1).Refused(400, "ProposalCreatedTooLongAgo") })
	at(first + window/2).Must(200)
}

// checkSmallReplayWindow: with a window of one, a proposal must be at least as new as the newest
// one.
func checkSmallReplayWindow(t *tester) {
	resize := func(size int) {
		t.passProposal(action{
			"set_service_configuration", args{"recent_cose_proposals_window_size": size},
		})
	}
	resize(1)
	defer resize(100)
	t.openProposal()
	newest := t.clock
	for created, want := range map[uint64]int{newest - 1: 400, newest: 200, newest + 5: 200} {
		if want == 200 && created < t.clock {
			continue // in the order of the map a newer one came first
		}
		r := t.postSigned(t.members[0], createPath,
			cose.RequestHeader{Type: cose.TypeProposal, CreatedAt: created}, []byte(noopProposal()))
		if want == 200 {
			r.Must(200)
			t.clock = max(t.clock, created)
			continue
		}
		r.Refused(400, "ProposalCreatedTooLongAgo")
	}
}

// checkEndlessBallot: a loop in vote(), or at the top level of its module, counts as a failure of
// that ballot, on any node. The next voter waits less than the ballot's own voter did: a backup has
// the response in time.
func checkEndlessBallot(t *tester) {
	id := t.proposeScript(scriptedProposal(`votes.length >= 1 ? "Accepted" : "Open"`,
		"", "")).Must(200).Str("proposalId")
	m := t.members
	t.setNextPeer(t.primary())
	t.vote(m[0], id,
		"export function vote() { for (;;) {} }").Must(200).IsJSON(openView(id, m[0], m[0]))
	t.setNextPeer(t.backup())
	r := t.vote(m[1], id, yes).Must(200)
	if reason := r.Str("voteFailures", m[0].id, "reason"); r.Str("proposalState") != "Accepted" ||
		reason != "Operation took too long to complete." {
		t.Errorf("reason %q in %s", reason, r.Body)
	}
}

// setNextPeer makes a node the one that gets the next request.
func (t *tester) setNextPeer(p *peer) {
	for t.peers[(t.rotation+1)%len(t.peers)] != p {
		t.rotation++
	}
}

// checkShortAppTimeout: limits that stop applications do not stop governance.
func checkShortAppTimeout(t *tester) {
	options := func(ms int) action {
		return action{
			"set_js_runtime_options", args{
				"max_heap_bytes": 100 << 20, "max_stack_bytes": 1 << 20,
				"max_execution_time_ms": ms,
			},
		}
	}
	t.passProposal(options(1))
	busy := `const end = Date.now() + 200; while (Date.now() < end) {}`
	t.expectAccepted(t.proposeScript(scriptedProposal(resolveAtOnce, "", busy)))
	t.waitCommitted()
	t.get("/app/extra/spin").Refused(500, "InternalError", "Operation took too long to complete.")
	t.passProposal(options(5000))
}
