package governance_test

import (
	"context"
	"testing"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/share"
	"concordat/tests/fixture"
)

const rekeyProposal = `{"actions":[{"name":"trigger_ledger_rekey"}]}`

// newOpenWorld is an open service of alice and bob, who need each other. carol is registered and
// not active yet. Its store calls no hooks for applied transactions: the test does that at the
// right moment.
func newOpenWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.engine.Scripts = api.NewScripts()
	w.store = kv.NewMemory()
	t.Cleanup(func() { _ = w.store.Close() })
	w.foundService(2, []string{"alice", "bob"})
	w.addPerson("carol", true)
	for _, text := range []string{openProposal(w.cert, ""), w.registrationProposal("carol", "")} {
		fixture.Check(t, w.decide(t, text))
	}
	return w
}

// inForce does the work of the store's hook for the newest transaction.
func (w *world) inForce(t *testing.T) {
	t.Helper()
	last := w.ledger[len(w.ledger)-1]
	for _, m := range last.writes {
		if m.Name == tables.EncryptedSecretsTable {
			w.engine.Node.Rekeys.Applied(last.id, m)
			return
		}
	}
	t.Fatal("the newest transaction announces no secret")
}

// recoverSecret returns the secret that two members recover from the shares on the ledger.
func (w *world) recoverSecret(t *testing.T) *secret.Secret {
	t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	row := rowOf(t, tx, tables.Shares.Get)
	key := fixture.Must(share.Combine([][]byte{w.plainShare(t, "alice"), w.plainShare(t, "bob")},
		2))(t)
	return fixture.Must(share.Unwrap(key, row.WrappedLatestLedgerSecret))(t)
}

// A member becomes active while the ledger is rekeyed. Both deal new shares. The later one must
// deal those of the new secret.
func TestActivationDuringARekey(t *testing.T) {
	w := newOpenWorld(t)
	digest := fixture.Must(w.update("carol"))(t)
	payload := field(t, "stateDigest", digest)
	activate := func(tx *kv.Tx) error {
		req, err := w.signAndAuthenticate(tx, "carol", cose.TypeAck, w.clock, "", payload)
		if err != nil {
			return err
		}
		return w.engine.Ack(tx, req)
	}
	tx := w.store.Begin()
	defer tx.Release()
	fixture.Check(t, activate(tx))
	fixture.Check(t, w.decide(t, rekeyProposal))
	w.inForce(t)
	if !w.store.Conflicts(tx) {
		t.Error("carol's activation deals shares of a secret that is not in force any more")
	}
	if err := w.commit(activate); err != nil { // as the frontend does after a conflict
		t.Fatal(err)
	}
	if !w.recoverSecret(t).Equal(w.latestSecret()) {
		t.Error("the shares open another secret than the one in force")
	}
}

// A transaction becomes visible a moment before the store's hooks have run. A transaction that
// begins in that moment sees the announcement of a secret that the chain lacks, and nothing
// conflicts with it later.
func TestBetweenAnnouncedAndInForce(t *testing.T) {
	for _, second := range []string{
		rekeyProposal, `{"actions":[{"name":"trigger_recovery_shares_refresh"}]}`,
	} {
		w := newOpenWorld(t)
		fixture.Check(t, w.decide(t, rekeyProposal))
		announced, announcement := w.ledger[len(w.ledger)-1], len(w.ledger)
		p := fixture.Must(w.proposeNext("alice", second))(t)
		fixture.Must(w.vote("alice", p.ID, yes))(t)
		tx := w.store.Begin()
		defer tx.Release()
		w.voteIn(t, tx, "bob", p)
		newest := w.ledger
		w.ledger = w.ledger[:announcement:announcement]
		w.inForce(t)
		w.ledger = newest
		if w.store.Conflicts(tx) {
			t.Fatal("this test needs a transaction without a conflict")
		}
		w.append(tx.WriteSet())
		rekeyed := second == rekeyProposal
		if rekeyed {
			w.inForce(t)
		}
		w.checkChain(t, announced.id.Seqno, rekeyed)
	}
}

// voteIn casts the deciding ballot, in the caller's transaction.
func (w *world) voteIn(t *testing.T, tx *kv.Tx, name string, p *governance.Proposal) {
	t.Helper()
	payload := field(t, "ballot", yes)
	req, err := w.signAndAuthenticate(tx, name, cose.TypeBallot, w.clock, p.ID, payload)
	if err == nil {
		p, err = w.engine.Vote(context.Background(), tx, req, p.ID, &w.flags)
	}
	if err != nil || p.Info.State != tables.Accepted {
		t.Fatalf("%+v, %v", p, err)
	}
}

// checkChain recovers all secrets from the shares alone: the first one, the one valid after entry
// first, and with a second rekey the one after that.
func (w *world) checkChain(t *testing.T, first ledger.Seqno, second bool) {
	t.Helper()
	got := w.recoverSecret(t)
	if !got.Equal(w.latestSecret()) {
		t.Fatal("the shares open another secret than the one in force")
	}
	if !second {
		return
	}
	tx := w.store.Begin()
	defer tx.Release()
	row := rowOf(t, tx, tables.Historical.Get)
	want, _ := w.chain.At(first + 1)
	plain := fixture.Must(secret.OpenBlob(got.Bytes(), row.PreviousLedgerSecret.EncryptedData))(t)
	before, err := secret.FromBytes(plain)
	if err != nil || !before.Equal(want) || row.PreviousLedgerSecret.Version != first+1 {
		t.Errorf("the second rekey keeps the secret from %d, not the one from %d: %v",
			row.PreviousLedgerSecret.Version, first+1, err)
	}
}
