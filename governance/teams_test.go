package governance_test

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/tools/govern/constitutions"
	"concordat/tests/fixture"
	"concordat/tests/fixture/team"
)

func founded(t *testing.T, rule string) string {
	return fixture.Must(constitutions.Complete(team.Files(rule),
		constitutions.Options{Founding: true}))(t).Text
}

func TestATeamsRuleWaitsForAllFoundersAndThenDecides(t *testing.T) {
	for rule, ballots := range map[string]int{team.Veto: 2, team.Unanimous: 3, team.AcceptsAll: 0} {
		w, names := newWorld(t), []string{"alice", "bob", "carol"}
		fixture.Check(t, w.genesis(2, names, nil))
		w.ruledBy(founded(t, rule)).sign()
		for i, name := range names[:2] {
			w.activate(t, name)
			p := fixture.Must(w.proposeAndVote(team.Tariff, names[:i+1]...))(t)
			fixture.Equal(t, p.Info.State, tables.Open, rule, name)
		}
		w.activate(t, "carol")
		p := fixture.Must(w.proposeAndVote(team.Tariff, names...))(t)
		fixture.Equal(t, p.Info.State, tables.Accepted, rule)
		fixture.Equal(t, len(p.Info.Ballots), ballots, rule)
	}
}

// Each follower may propose the opening, and a second one would make another authority.
func TestALateCopyOfTheOpeningNeedsABallot(t *testing.T) {
	w := openThree(t, 2).ruledBy(founded(t, team.AcceptsAll))
	late := proposalJSON(`{"name":"set_certificate_authority","args":{}}`,
		`{"name":"transition_service_to_open","args":{"next_service_identity":""}}`)
	fixture.Equal(t, fixture.Must(w.proposeNext("bob", late))(t).Info.State, tables.Open)
	fixture.Equal(t, fixture.Must(w.proposeNext("bob", team.Tariff))(t).Info.State, tables.Accepted)
}

func TestAPreviewClosesAProposalAsTheDecidingVoteDoes(t *testing.T) {
	for rule, assumed := range map[string]int{team.Veto: 2, team.Unanimous: 3, team.AcceptsAll: 0} {
		w := openThree(t, 2).ruledBy(founded(t, rule))
		r := w.previewText(team.Tariff, preview.Nodes{})
		fixture.Equal(t, r.Applies, true, r.Failure)
		fixture.Equal(t, len(r.AssumedYes), assumed, rule)
		var voters []string
		for _, name := range []string{"alice", "bob", "carol"} {
			if slices.Contains(r.AssumedYes, w.id(name)) {
				voters = append(voters, name)
			}
		}
		fixture.Equal(t, assumed == 0 || voters[0] == "alice", true, "the proposer votes", voters)
		fixture.Must(w.proposeAndVote(team.Tariff, voters...))(t)
		var previewed string
		for _, line := range r.Changes[0].Rows[0].Lines {
			previewed += strings.Join(strings.Fields(strings.TrimPrefix(line, "+")), "")
		}
		w.put(func(tx *kv.Tx) {
			row, _ := tx.Map("public:ccf.gov.tariffs").Get([]byte("night"))
			var shown, stored any
			fixture.Check(t, errors.Join(json.Unmarshal([]byte(previewed), &shown),
				json.Unmarshal(row, &stored)))
			fixture.DeepEqual(t, shown, stored)
		})
	}
}

func TestAPreviewAssumesOnlyTheVotesThatAreMissing(t *testing.T) {
	w := openThree(t, 2).ruledBy(founded(t, team.Unanimous))
	p := fixture.Must(w.proposeAndVote(team.Tariff, "alice", "carol"))(t)
	r := fixture.Must(w.preview(preview.Subject{Text: team.Tariff, Stored: p}, preview.Nodes{}))(t)
	fixture.SlicesEqual(t, r.AssumedYes, []string{w.id("bob")})
	fixture.Equal(t, len(r.Resolution.Votes), 2)
}

func TestTheQuerysFormIsThatOfTheConstitutionThatDeploys(t *testing.T) {
	const app = `{"name":"set_js_app","args":{"bundle":{"modules":[{"name":"a.js","module":""}],"metadata":{"endpoints":{"/a":{"get":{"js_module":"a.js","js_function":"f","mode":"readonly","authn_policies":[]}}}}}}}`
	w := openThree(t, 2)
	isRaw := func() (raw bool) {
		w.put(func(tx *kv.Tx) { raw = tx.Map(tables.InterpreterFlush).Has([]byte("raw_query")) })
		return raw
	}
	w.acceptActions(app)
	w.acceptActions(actionJSON("set_constitution", object{"constitution": founded(t, team.Veto)}))
	fixture.Equal(t, isRaw(), true, "the deployed app keeps its form")
	checkWarnings(t, w.tryActions(app).Warnings, preview.QueryChanges, "would get it decoded")
	w.acceptActions(app)
	fixture.Equal(t, isRaw(), false)
}

func TestANodeFoundsNothingOnAConstitutionThatThrows(t *testing.T) {
	check := func(more string) error {
		return governance.ValidateConstitution(t.Context(),
			constitution.Join(team.Files(team.Veto, more)))
	}
	fixture.Contains(t, check("readCeiling();").Error(), "readCeiling")
	fixture.Check(t, check(`readRow("members.info", "a").status;`)) // a service has that table

	// A service that has such a constitution goes on with the part that loads.
	w := openThree(t, 2).ruledBy(constitution.Join(team.Files(team.Veto, "readCeiling();")))
	p := fixture.Must(w.proposeAndVote(team.Tariff, "alice", "bob"))(t)
	fixture.Equal(t, p.Info.State, tables.Accepted)
}
