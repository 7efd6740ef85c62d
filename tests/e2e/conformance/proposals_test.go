//go:build integration

package conformance

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/constitution"
	"concordat/ledger/cose"
	"concordat/tests/fixture"
)

var unknownID = strings.Repeat("0123456789abcdef", 4)

func openView(id string, proposer *member, voters ...*member) string {
	return fmt.Sprintf(`{%s,"proposalId":%q,"proposalState":"Open","proposerId":%q}`,
		ballotsJSON(voters...), id, proposer.id)
}

// ballotsJSON returns the members of a proposal's JSON that tell who voted.
func ballotsJSON(voters ...*member) string {
	var ids []string
	for _, m := range voters {
		ids = append(ids, `"`+m.id+`"`)
	}
	slices.Sort(ids)
	return fmt.Sprintf(`"ballotCount":%d,"ballotSubmitters":[%s]`, len(ids), strings.Join(ids, ","))
}

var proposalChecks = []check{
	{16, "body_not_json", func(t *tester) {
		t.expectUnchanged(func() {
			t.propose(t.members[0], "{ not valid json").Refused(500,
				"InternalError", "Failed to execute validation: SyntaxError")
		})
	}},
	{17, "unknown_action", func(t *tester) { t.expectInvalid("no such action", action{Name: "no_such"}) }},
	{18, "malformed_user_id", func(t *tester) {
		for _, id := range []any{42, "short", strings.Repeat("a", 65), strings.Repeat("z", 64)} {
			t.expectInvalid("remove_user at position 0 failed validation",
				action{"remove_user", args{"user_id": id}})
		}
	}},
	{19, "unknown_user_removed", func(t *tester) {
		before := t.getGov("/gov/service/users").Must(200)
		t.passProposal(action{"remove_user", args{"user_id": unknownID}})
		t.getGov("/gov/service/users").Text(before.Body)
	}},
	{20, "answer_to_a_proposal", func(t *tester) {
		r := t.propose(t.members[1], noopProposal()).Must(200)
		r.IsJSON(openView(r.Str("proposalId"), t.members[1]))
	}},
	{21, "proposal_and_actions_read_back", func(t *tester) {
		text := " {\t\"actions\": [ {\"name\":\"remove_user\",\"args\":{\"user_id\":\"" +
			unknownID + "\"}} ], \"note\":\"\u00fc \\u0041\"}\n"
		r := t.propose(t.members[0], text).Must(200)
		id := r.Str("proposalId")
		for range t.peers {
			t.getGov("/gov/members/proposals/" + id).Must(200).Text(r.Body)
			t.getGov("/gov/members/proposals/" + id + "/actions").Must(200).Text(text)
		}
	}},
	{22, "unknown_proposal", func(t *tester) {
		t.getGov("/gov/members/proposals/"+unknownID).Refused(404, "ProposalNotFound")
		t.getGov("/gov/members/proposals/"+unknownID+"/actions").Refused(404, "ProposalNotFound")
		t.getGov(ballotPath(unknownID, t.members[0].id)).Refused(404, "ProposalNotFound")
		t.vote(t.members[0], unknownID, yes).Refused(404, "ProposalNotFound")
	}},
	{23, "withdrawals", func(t *tester) {
		t.withdraw(t.members[0], unknownID).Must(204).Text("")
		id := t.openProposal()
		t.withdraw(t.members[1], id).Refused(403, "AuthorizationFailed")
		for range 2 {
			r := t.withdraw(t.members[0], id).Must(200)
			r.IsJSON(strings.Replace(openView(id, t.members[0]), "Open", "Withdrawn", 1))
		}
		t.vote(t.members[0], id, yes).Refused(400, "ProposalNotOpen")
	}},
	{24, "withdrawing_what_is_accepted", func(t *tester) {
		t.withdraw(t.members[0], t.passProposal()).Refused(400, "ProposalNotOpen")
	}},
	{25, "ballot_without_a_ballot", func(t *tester) {
		id, m := t.openProposal(), t.members[0]
		for _, payload := range []string{"{}", `{"ballot":5}`, `[]`, `{bad`, ""} {
			t.postSigned(m, ballotPath(id, m.id)+":submit",
				cose.RequestHeader{Type: cose.TypeBallot, ProposalID: id},
				[]byte(payload)).Refused(400, "InvalidInput")
		}
		t.getGov("/gov/members/proposals/" + id).IsJSON(openView(id, t.members[0]))
	}},
	{26, "the_same_ballot_again", func(t *tester) {
		id := t.openProposal()
		for range 2 {
			t.vote(t.members[1], id, yes).Must(200).IsJSON(openView(id, t.members[0], t.members[1]))
		}
		t.vote(t.members[1], id, no).Refused(400, "VoteAlreadyExists")
	}},
	{27, "ballots_read_back", func(t *tester) {
		id := t.openProposal()
		source := "// for the record: \u00e9\n" + yes + "\n"
		t.vote(t.members[0], id, source).Must(200)
		r := t.getGov(ballotPath(id, t.members[0].id)).Must(200).Text(source)
		r.HasHeader("Content-Type", "text/javascript")
		t.getGov(ballotPath(id, t.members[1].id)).Refused(404, "VoteNotFound")
	}},
	{29, "ballot_on_what_is_accepted", func(t *tester) {
		t.vote(t.members[2], t.passProposal(), no).Refused(400, "ProposalNotOpen")
	}},
	{30, "ballot_that_throws", checkBallotThrows},
	{31, "ballot_without_vote", func(t *tester) {
		id := t.openProposal()
		for _, ballot := range []string{
			"export function veto() {}", "no module {", "", "export const vote = true;",
		} {
			t.vote(t.members[0], id, ballot).Refused(500, "InternalError")
		}
		t.getGov("/gov/members/proposals/" + id).IsJSON(openView(id, t.members[0]))
	}},
	{32, "majority_of_the_default_constitution", func(t *tester) {
		id := t.openProposal()
		t.vote(t.members[0], id, no).Must(200)
		t.vote(t.members[1], id, no).Must(200)
		t.vote(t.members[2], id, yes).Must(200).IsJSON(openView(id, t.members[0],
			t.members[:3]...))
		id = t.openProposal()
		t.vote(t.members[0], id, yes).Must(200)
		r := t.expectAccepted(t.vote(t.members[1], id, yes))
		r.IsJSON(fmt.Sprintf(`{%s,"finalVotes":{%q:true,%q:true},"proposalId":%q,"proposalState":"Accepted","proposerId":%q,"voteFailures":{}}`,
			ballotsJSON(t.members[:2]...), t.members[0].id, t.members[1].id, id, t.members[0].id))
	}},
	{37, "second_action_throws", func(t *tester) {
		u := unregisteredIdentity(t, "user of a failed proposal")
		before := t.getGov("/gov/service/users").Must(200)
		t.expectApplyFails("Failed to apply(): Error: ", action{
			"set_user", args{"cert": string(u.cert)},
		},
			action{"remove_snp_minimum_tcb_version", args{"cpuid": "00a00f11"}})
		t.getGov("/gov/service/users/"+u.id).Refused(404, "ResourceNotFound")
		t.getGov("/gov/service/users").Text(before.Body)
	}},
	{40, "closing_purges", func(t *tester) {
		first, open := t.passProposal(), t.openProposal()
		withdrawn := t.openProposal()
		t.withdraw(t.members[0], withdrawn).Must(200)
		t.getGov("/gov/members/proposals/"+first).Refused(404, "ProposalNotFound")
		last := t.passProposal()
		list := t.getGov("/gov/members/proposals").Must(200).Contains(open, last)
		for _, gone := range []string{first, withdrawn} {
			if strings.Contains(list.Body, gone) {
				t.Errorf("%s is still listed: %s", gone, list.Body)
			}
		}
	}},
	{41, "new_constitution_drops_proposals", func(t *tester) {
		id := t.openProposal()
		t.vote(t.members[0], id, yes).Must(200)
		t.passProposal(action{"set_constitution", args{"constitution": constitution.Development()}})
		t.getGov("/gov/members/proposals/" + id).IsJSON(strings.Replace(
			openView(id, t.members[0], t.members[0]), "Open", "Dropped", 1))
		t.vote(t.members[1], id, yes).Refused(400, "ProposalNotOpen", "dropped")
	}},
	{42, "constitutions_that_are_none", checkBadConstitutions},
	{43, "created_at_too_large", func(t *tester) {
		t.expectUnchanged(func() {
			t.postSigned(t.members[0], createPath, cose.RequestHeader{
				Type: cose.TypeProposal, CreatedAt: 10_000_000_000,
			}, []byte(noopProposal())).
				Refused(400, "InvalidCreatedAt")
		})
	}},
	{44, "replay", func(t *tester) {
		m := t.members[0]
		body := t.signWithHeader(m, t.completeHeader(m, cose.ES384), []byte(noopProposal()))
		id := t.postEnvelope(createPath, body).Must(200).Str("proposalId")
		for range t.peers {
			t.postEnvelope(createPath, body).Refused(400, "ProposalReplay", id)
		}
	}},
	{47, "same_body_by_two_members", func(t *tester) {
		at := t.nextCreatedAt()
		var ids []string
		for _, m := range t.members[:2] {
			r := t.postSigned(m, createPath, cose.RequestHeader{
				Type: cose.TypeProposal, CreatedAt: at,
			},
				[]byte(noopProposal())).Must(200)
			ids = append(ids, r.Str("proposalId"))
		}
		if ids[0] == ids[1] {
			t.Errorf("both are %s", ids[0])
		}
	}},
}

func checkBallotThrows(t *tester) {
	id := t.openProposal()
	m := t.members
	t.vote(m[0], id,
		`export function vote() { throw new Error("not my day"); }`).Must(200).IsJSON(openView(id,
		m[0], m[0]))
	t.vote(m[1], id, yes).Must(200).IsJSON(openView(id, m[0], m[0], m[1]))
	r := t.expectAccepted(t.vote(m[2], id, yes))
	r.HasValue("Error: not my day", "voteFailures", m[0].id, "reason")
	votes := fixture.Encode(t, r.Value("finalVotes"))
	want, err := json.Marshal(map[string]bool{m[1].id: true, m[2].id: true})
	if err != nil || string(votes) != string(want) {
		t.Errorf("final votes %s, want %s", votes, want)
	}
}

func checkBadConstitutions(t *tester) {
	const rest = "export function apply(a, b) {} export function validate(a) {} "
	for _, c := range []struct {
		text any
		want string
	}{
		{rest + "export function resolve(a) {}", "exports function resolve with 1 arg, expected between 3 and 4 args"},
		{"export function apply(a, b) {} export function validate(a, b, c) {} export function resolve(a, b, c) {}", "exports function validate with 3 args, expected 1 arg"},
		{"export function validate(a) {} export function resolve(a, b, c) {}", "Failed to find export 'apply'"},
		{"export function apply(a, b) {} export function resolve(a, b, c) {}", "Failed to find export 'validate'"},
		{"this is no module", "Failed to compile"},
		{"", "constitution is empty"},
		{5, "constitution"},
		{nil, "constitution"},
	} {
		t.expectInvalid(c.want, action{"set_constitution", args{"constitution": c.text}})
	}
}
