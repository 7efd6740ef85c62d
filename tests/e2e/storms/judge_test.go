package storms

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/client"
	"concordat/tests/fixture"
)

// The replay accepts a correct account of a proposal, and none with a single fault.
func TestTheJudgeSeesWhatIsWrong(t *testing.T) {
	a, b, p := "a", "b", "p"
	v := &voting{world: &world{members: []*client.Member{{ID: a}, {ID: b}, {ID: p}}}}
	at := func(s uint64) ledger.TxID { return ledger.TxID{View: 2, Seqno: s} }
	info := func(state tables.ProposalState, voters ...string) tables.ProposalInfo {
		i := tables.ProposalInfo{ProposerID: p, State: state, Ballots: map[string]string{}}
		for _, who := range voters {
			i.Ballots[who] = yes
		}
		if state == tables.Accepted {
			i.FinalVotes, i.VoteFailures = map[string]bool{}, map[string]tables.ScriptFailure{}
			for _, who := range voters {
				i.FinalVotes[who] = true
			}
		}
		return i
	}
	good := func() (*round, *fate) {
		f := &fate{created: 1, effects: []ledger.TxID{at(3)}, totals: []string{"1"},
			purged: at(9), steps: []step{
				{at(1), info(tables.Open), []string{p}}, {at(2), info(tables.Open, b), []string{b}}, {at(3), info(tables.Accepted, a, b), []string{a}},
			}}
		r := &round{cast: [2]byte{'y', 'y'}, verdict: majority, answers: [3]answer{
			{state: "Accepted", ballots: 2, id: at(3)}, {state: "Open", ballots: 1, id: at(2)}, {code: "NoContent", err: client.ErrNoProposal},
		}}
		return r, f
	}
	if r, f := good(); v.explain(r, f) != nil {
		t.Fatal(v.explain(r, f))
	}
	for what, spoil := range map[string]func(*round, *fate){
		"two texts": func(_ *round, f *fate) { f.created = 2 },
		"closed twice": func(_ *round, f *fate) {
			f.steps = append(f.steps, f.steps[2])
		},
		"never closed":          func(_ *round, f *fate) { f.steps = f.steps[:2] },
		"carried out twice":     func(_ *round, f *fate) { f.effects = append(f.effects, at(4)) },
		"counted twice":         func(_ *round, f *fate) { f.totals[0] = "2" },
		"never carried out":     func(_ *round, f *fate) { f.effects = nil },
		"carried out elsewhere": func(_ *round, f *fate) { f.effects[0] = at(4) },
		"a ballot lost":         func(_ *round, f *fate) { delete(f.steps[2].info.Ballots, b) },
		"a ballot not counted": func(_ *round, f *fate) {
			delete(f.steps[2].info.FinalVotes, b)
		},
		"a ballot counted wrong": func(_ *round, f *fate) {
			f.steps[2].info.FinalVotes[b] = false
		},
		"another ballot": func(r *round, _ *fate) { r.cast[0] = 'n' },
		"accepted by one": func(_ *round, f *fate) {
			f.steps = slices.Delete(f.steps, 1, 2)
		},
		"no request":         func(_ *round, f *fate) { f.steps[2].signed = nil },
		"another's request":  func(_ *round, f *fate) { f.steps[2].signed = []string{p} },
		"told another state": func(r *round, _ *fate) { r.answers[1].state = "Accepted" },
		"told another count": func(r *round, _ *fate) { r.answers[1].ballots = 2 },
		"told another place": func(r *round, _ *fate) { r.answers[0].id = at(2) },
		"told that it was closed": func(r *round, _ *fate) {
			r.answers[1] = answer{code: "ProposalNotOpen", err: client.ErrNoProposal}
		},
		"told that it was gone": func(_ *round, f *fate) { f.purged = ledger.TxID{} },
		"no answer":             func(r *round, _ *fate) { r.answers[2].code = "" },
	} {
		r, f := good()
		spoil(r, f)
		if v.explain(r, f) == nil {
			t.Errorf("%s: nothing is found", what)
		}
	}
}

// A chain of secrets that lacks one does not open.
func TestABookWithoutASecret(t *testing.T) {
	sealed := fixture.Must(base64.StdEncoding.DecodeString(strings.Repeat("A", 4*20)))(t)
	b := &book{
		starts: []ledger.Seqno{1, 9}, links: []link{{
			5, tables.PreviousSecret{Version: 1, EncryptedData: sealed},
		}},
	}
	fixture.Fails(t, b.open(nil, nil), "", "no share opens a chain")
	if _, err := b.private(&ledger.Entry{Seqno: 3}); err == nil {
		t.Error("an entry opens without its secret")
	}
}
