package recovery

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"concordat/governance"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// What a node has of the ledger, and what it can give to a joining node, before, while and after it
// gets the old ledger secrets.
func TestASecretIsHandedOver(t *testing.T) {
	const last = 10
	key := fixture.Must(keys.GenerateEncryptionKey(rand.Reader))(t)
	old, fresh := fixture.Must(secret.Generate(rand.Reader))(t),
		fixture.Must(secret.Generate(rand.Reader))(t)
	chain := &secret.Chain{}
	fixture.Check(t, chain.Add(last+1, fresh, nil))
	r := New(Config{NodeID: "me", Encryption: key, Gov: &governance.Node{Secrets: chain},
		Fatal: func(err error) {
			t.Error(err)
		}})
	state := memory.Store(t)
	r.RegisterHooks(state)
	for s := range ledger.Seqno(last) {
		state.Apply(ledger.TxID{View: 2, Seqno: s + 1}, nil)
	}
	type standing struct{ under, publicOnly, closed, handed bool }
	wants := func(when string, want standing) {
		t.Helper()
		ended, end := context.WithCancel(t.Context())
		if end(); r.phase.Load() == phaseReadingPrivate {
			ended = t.Context()
		}
		fixture.Equal(t, standing{
			r.InProgress(), r.PublicOnly(), r.RefusesJoins(), r.AwaitSecrets(ended),
		},
			want, when)
	}
	wants("a node like any other", standing{})
	r.EnterPublicOnly(last)
	wants("with the public side", standing{under: true, publicOnly: true})
	tx := state.Begin()
	defer tx.Release()
	pem := fixture.Must(key.PublicPEM())(t)
	fixture.Check(t, tables.Nodes.Put(tx, "me", tables.NodeInfo{
		Status: tables.NodeTrusted, EncryptionPubKey: string(pem),
	}))
	fixture.Check(t, recoverytx.DistributeSecrets(tx, []secret.Link{{Start: 1, Secret: old}},
		rand.Reader))
	state.Apply(ledger.TxID{View: 2, Seqno: last + 1}, tx.WriteSet())
	wants("handed out, not committed", standing{under: true, publicOnly: true, closed: true})
	state.Commit(last + 1)
	wants("committed", standing{under: true, handed: true})
	if got, ok := chain.At(last); !ok || !got.Equal(old) {
		t.Error("the secret of before is not known")
	}
}

// With a mistyped ledger directory and good snapshots, no recovery without the ledger begins.
func TestALedgerThatIsNotThere(t *testing.T) {
	dir := t.TempDir()
	b := New(Config{}).Begin(Inputs{Dir: filepath.Join(dir, "ledegr")})
	fixture.Fails(t, b.makeLedgerDir(), "name the folder of the ledger")
	b.Archives = []string{filepath.Join(dir, "old")}
	for _, name := range []string{"old/ledger_1-2.committed", "empty"} {
		fixture.Check(t, os.MkdirAll(filepath.Join(dir, name), 0o755))
	}
	b.Dir = filepath.Join(dir, "empty")
	fixture.NoError(t, b.makeLedgerDir())
}
