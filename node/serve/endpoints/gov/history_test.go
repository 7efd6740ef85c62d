package gov_test

import (
	"context"
	"errors"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/node/serve/endpoints/gov"
	"concordat/tests/fixture"
)

// storedWrites is a ledger that has these entries.
type storedWrites map[ledger.Seqno]ledger.WriteSet

func (l storedWrites) Stored(_ context.Context, seqno ledger.Seqno) (ledger.WriteSet, error) {
	return l[seqno], nil
}

func (storedWrites) FindRoot(context.Context, ledger.Seqno,
	func(ledger.Digest) bool) (ledger.Digest, error) {
	return ledger.Digest{}, errors.ErrUnsupported
}

func TestABallotKeepsItsTimeWhenItsMemberSignsAgain(t *testing.T) {
	voters := []string{"member0", "member1"}
	s, stored := newService(t, voters...), storedWrites{}
	h := gov.New(s.engine, nil)
	h.SetStoredLedger(stored)
	s.serve(h.Endpoints())
	s.submitted = func(writes ledger.WriteSet) { stored[s.last.Seqno+1] = writes }
	var made struct{ ProposalID string }
	const create = "/gov/members/proposals:create"
	s.decode(s.signed(create, "member0", cose.TypeProposal, "", setUserData), &made)
	base := "/gov/members/proposals/" + made.ProposalID
	for _, name := range voters {
		s.expect(s.signed(base+"/ballots/"+s.people[name].id+":submit", name, cose.TypeBallot,
			made.ProposalID, `{"ballot":"export function vote() { return true }"}`), 200)
	}
	before := string(s.get(base + "/history" + version).Body)
	for _, name := range voters {
		s.expect(s.signed(create, name, cose.TypeProposal, "", setUserData+" "), 200)
	}
	fixture.Contains(t, before, `"voted"`)
	fixture.Equal(t, string(s.get(base+"/history"+version).Body), before)
}
