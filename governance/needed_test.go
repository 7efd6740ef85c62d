package governance_test

import (
	"fmt"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/tests/fixture"
)

// A number is given only if it does not matter who casts the missing votes.
func TestVotesNeededAreThoseOfTheConstitution(t *testing.T) {
	const count = `const said = votes.filter((v) => v.vote).map((v) => v.member_id);
		const all = []; ccf.kv["public:ccf.gov.members.info"].forEach((_, id) => all.push(ccf.bufToStr(id)));
		all.sort();`
	type testCase struct {
		rule    string   // "" for the default constitution
		ballots []string // of alice and bob
		want    int
	}
	cases := map[string]testCase{
		"a majority":            {want: 2},
		"after a yes and a no":  {ballots: []string{yes, no}, want: 2},
		"when it cannot pass":   {ballots: []string{no, no}},
		"another count":         {rule: count + `return said.length === 3 ? "Accepted" : "Open";`, want: 3},
		"a no that costs a yes": {rule: count + `return 2 * said.length > votes.length ? "Accepted" : "Open";`, ballots: []string{no}, want: 2},
	}
	for i := range 3 {
		cases[fmt.Sprint("member ", i, " is enough")] = testCase{
			rule: count + fmt.Sprintf(`if (said.includes(all[%d])) return "Accepted";`, i),
		}
		cases[fmt.Sprint("member ", i, " must agree")] = testCase{
			rule: count + fmt.Sprintf(`if (!said.includes(all[%d])) return "Open";`, i),
		}
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			w := threeActive(t, 2)
			if c.rule != "" {
				w.acceptActions(
					actionJSON("set_constitution", object{"constitution": withResolve("{" + c.rule + "}")}))
			}
			const text = `{"title":"A snapshot","reason":"Why not","actions":[{"name":"trigger_snapshot"}]}`
			p := fixture.Must(w.proposeNext("alice", text))(t)
			for i, ballot := range c.ballots {
				p = fixture.Must(w.vote([]string{"alice", "bob"}[i], p.ID, ballot))(t)
			}
			r := fixture.Must(w.preview(preview.Subject{Text: text, Stored: p}, preview.Nodes{}))(t)
			fixture.Equal(t, r.VotesNeeded, c.want)
			fixture.Equal(t, len(r.Changes), 0, "pretended ballots are shown as changes")
		})
	}
}

// The text of the default rule may be in a constitution in which another rule decides.
func TestVotesNeededOfARuleThatOnlyQuotesTheDefault(t *testing.T) {
	fixture.Equal(t, constitution.HasMajorityRule(constitution.Development()), true)
	old := constitution.Files()[2].Text
	w := threeActive(t, 2)
	w.acceptActions(actionJSON("set_constitution", object{
		"constitution": strings.Replace(constitution.Development(), old, "/*"+old+`*/
			export function resolve(proposal, proposerId, votes) {
				return votes.some((v) => v.vote && v.member_id === proposerId) ? "Accepted" : "Open";
			}`, 1),
	}))
	const text = `{"actions":[{"name":"trigger_snapshot"}]}`
	p := fixture.Must(w.proposeNext("alice", text))(t)
	r := fixture.Must(w.preview(preview.Subject{Text: text, Stored: p}, preview.Nodes{}))(t)
	fixture.Equal(t, r.VotesNeeded, 0)
}
