//go:build integration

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
func TestReplayDetectsEachFault(t *testing.T) {
	a, b, p := "a", "b", "p"
	v := &voteStorm{testService: &testService{members: []*client.Member{{ID: a}, {ID: b}, {ID: p}}}}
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
	good := func() (*voteRound, *proposalHistory) {
		f := &proposalHistory{created: 1, effects: []ledger.TxID{at(3)}, totals: []string{"1"},
			purged: at(9), steps: []proposalStep{
				{at(1), info(tables.Open), []string{p}}, {at(2), info(tables.Open, b), []string{b}}, {at(3), info(tables.Accepted, a, b), []string{a}},
			}}
		r := &voteRound{cast: [2]byte{'y', 'y'}, verdict: majorityVerdict,
			responses: [3]voteResponse{
				{state: "Accepted", ballots: 2, id: at(3)}, {state: "Open", ballots: 1, id: at(2)}, {code: "NoContent", err: client.ErrNoProposal},
			}}
		return r, f
	}
	if r, f := good(); v.checkProposal(r, f) != nil {
		t.Fatal(v.checkProposal(r, f))
	}
	for what, spoil := range map[string]func(*voteRound, *proposalHistory){
		"two texts": func(_ *voteRound, f *proposalHistory) { f.created = 2 },
		"closed twice": func(_ *voteRound, f *proposalHistory) {
			f.steps = append(f.steps, f.steps[2])
		},
		"never closed": func(_ *voteRound, f *proposalHistory) { f.steps = f.steps[:2] },
		"carried out twice": func(_ *voteRound, f *proposalHistory) {
			f.effects = append(f.effects, at(4))
		},
		"counted twice":         func(_ *voteRound, f *proposalHistory) { f.totals[0] = "2" },
		"never carried out":     func(_ *voteRound, f *proposalHistory) { f.effects = nil },
		"carried out elsewhere": func(_ *voteRound, f *proposalHistory) { f.effects[0] = at(4) },
		"a ballot lost": func(_ *voteRound, f *proposalHistory) {
			delete(f.steps[2].info.Ballots, b)
		},
		"a ballot not counted": func(_ *voteRound, f *proposalHistory) {
			delete(f.steps[2].info.FinalVotes, b)
		},
		"a ballot counted wrong": func(_ *voteRound, f *proposalHistory) {
			f.steps[2].info.FinalVotes[b] = false
		},
		"another ballot": func(r *voteRound, _ *proposalHistory) { r.cast[0] = 'n' },
		"accepted by one": func(_ *voteRound, f *proposalHistory) {
			f.steps = slices.Delete(f.steps, 1, 2)
		},
		"no request": func(_ *voteRound, f *proposalHistory) { f.steps[2].signed = nil },
		"another's request": func(_ *voteRound, f *proposalHistory) {
			f.steps[2].signed = []string{p}
		},
		"told another state": func(r *voteRound, _ *proposalHistory) {
			r.responses[1].state = "Accepted"
		},
		"told another count": func(r *voteRound, _ *proposalHistory) { r.responses[1].ballots = 2 },
		"told another place": func(r *voteRound, _ *proposalHistory) { r.responses[0].id = at(2) },
		"told that it was closed": func(r *voteRound, _ *proposalHistory) {
			r.responses[1] = voteResponse{code: "ProposalNotOpen", err: client.ErrNoProposal}
		},
		"told that it was gone": func(_ *voteRound, f *proposalHistory) {
			f.purged = ledger.TxID{}
		},
		"no answer": func(r *voteRound, _ *proposalHistory) {
			r.responses[2].code = ""
		},
	} {
		r, f := good()
		spoil(r, f)
		if v.checkProposal(r, f) == nil {
			t.Errorf("%s: nothing is found", what)
		}
	}
}

// A chain of secrets that lacks one does not open.
func TestSecretChainWithAGapDoesNotOpen(t *testing.T) {
	sealed := fixture.Must(base64.StdEncoding.DecodeString(strings.Repeat("A", 4*20)))(t)
	b := &offlineLedger{
		starts: []ledger.Seqno{1, 9}, links: []sealedSecret{{
			5, tables.PreviousSecret{Version: 1, EncryptedData: sealed},
		}},
	}
	fixture.Fails(t, b.recoverSecrets(nil, nil), "", "no share opens a chain")
	if _, err := b.decryptEntry(&ledger.Entry{Seqno: 3}); err == nil {
		t.Error("an entry opens without its secret")
	}
}
