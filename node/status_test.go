package node

import (
	"testing"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/node/serve/admission"
	"concordat/node/serve/historical"
	"concordat/tests/fixture"
)

// TestKeysDependOnWhatTheGroupCommitted and not on what clients are told. After an election a group
// may need the vote of a new node before it can tell clients anything, and without the keys that
// node cannot vote.
func TestKeysDependOnWhatTheGroupCommitted(t *testing.T) {
	f := newRenewalFixture(t)
	f.endorse(9)
	f.state.Commit(1)
	f.id.service = &serviceIdentity{key: f.service.Key}
	f.replica.Store(&consensus.Replica{}) // it has told clients nothing
	if got := (operatorView{f.Node, f.cluster, f.recovery}).Service().Committed; got != 1 {
		t.Errorf("a new node gets the keys if its trust is committed up to %d, not 1", got)
	}
}

// The hooks of the state run when the group has committed, which a loss of power can take back.
func TestClientsAreNotToldOfWhatOnlyTheGroupCommitted(t *testing.T) {
	f := newRenewalFixture(t)
	f.history, f.writes = historical.New(historical.Config{}), admission.NewGate(1)
	f.onSignatureCommitted(ledger.TxID{View: 2, Seqno: 7}, ledger.MapWrites{})
	fixture.Equal(t, operatorView{f.Node, f.cluster, f.recovery}.LastSigned(), 0)
}
