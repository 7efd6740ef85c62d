package governance

import (
	"crypto/rand"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// secretHolder is one node's chain of ledger secrets.
func secretHolder(t *testing.T, id string) *Rekeys {
	t.Helper()
	key := fixture.Must(keys.GenerateEncryptionKeyWithSize(rand.Reader, 2048))(t)
	return &Rekeys{Secrets: &secret.Chain{}, NodeID: id, Key: key}
}

func newSecret(t *testing.T) *secret.Secret {
	t.Helper()
	return fixture.Must(secret.Generate(rand.Reader))(t)
}

// sealedFor returns a row that announces a secret to nodes, as transactions have it.
func sealedFor(t *testing.T, version *uint64, to map[*Rekeys]*secret.Secret) ledger.WriteSet {
	t.Helper()
	row := map[string][]tables.NodeSecret{}
	for r, s := range to {
		pem := fixture.Must(r.Key.PublicPEM())(t)
		sealed := fixture.Must(keys.EncryptTo(rand.Reader, pem, s.Bytes()))(t)
		row[r.NodeID] = append(row[r.NodeID],
			tables.NodeSecret{EncryptedSecret: sealed, Version: version})
	}
	text := fixture.Encode(t, row)
	return announce(text)
}

func announce(row []byte) ledger.WriteSet {
	return ledger.WriteSet{
		{Name: "public:app"},
		{Name: tables.EncryptedSecretsTable, Writes: []ledger.Write{{Key: tables.Z8, Value: row}}},
	}
}

var at = ledger.TxID{View: 2, Seqno: 10}

// TestBackupsLearnOfARekey: a backup opens its part when it checks the entry after the transaction.
// It keeps the secret once the transaction is applied.
func TestBackupsLearnOfARekey(t *testing.T) {
	backup, other, s := secretHolder(t, "b"), secretHolder(t, "o"), newSecret(t)
	ws := sealedFor(t, nil, map[*Rekeys]*secret.Secret{backup: s, other: s})
	for range 2 { // asking changes nothing
		got, ok := backup.Announced(at, ws)
		if !ok || !got.Equal(s) {
			t.Fatalf("announced: %v", ok)
		}
		if len(backup.Secrets.Links()) != 0 {
			t.Fatal("the secret is in force before the transaction is applied")
		}
	}
	backup.Applied(at, ws[1])
	link, ok := backup.Secrets.Latest()
	if !ok || link.Start != at.Seqno+1 || !link.Secret.Equal(s) ||
		*link.PreviousStored != at.Seqno {
		t.Fatalf("in force: %v from %d", ok, link.Start)
	}
	// Rolled back and applied again, at another seqno.
	backup.Secrets.Rollback(at.Seqno - 1)
	backup.Applied(ledger.TxID{View: 3, Seqno: 10}, ws[1])
	if link, _ := backup.Secrets.Latest(); link.Start != 11 || !link.Secret.Equal(s) {
		t.Errorf("after the second time: from %d", link.Start)
	}
	// as on a joining node, which got the secret with the answer
	backup.Applied(ledger.TxID{View: 3, Seqno: 10}, ws[1])
	fixture.Equal(t, len(backup.Secrets.Links()), 1, "secrets")
}

// TestNothingIsAnnounced: rows that have nothing for this node, or nonsense.
func TestNothingIsAnnounced(t *testing.T) {
	me, other := secretHolder(t, "me"), secretHolder(t, "other")
	later := uint64(99)
	pem := fixture.Must(me.Key.PublicPEM())(t)
	short := fixture.Must(keys.EncryptTo(rand.Reader, pem, []byte("too short")))(t)
	wrongSize := fixture.Encode(t, map[string][]tables.NodeSecret{"me": {{EncryptedSecret: short}}})
	for name, ws := range map[string]ledger.WriteSet{
		"for others":       sealedFor(t, nil, map[*Rekeys]*secret.Secret{other: newSecret(t)}),
		"of a recovery":    sealedFor(t, &later, map[*Rekeys]*secret.Secret{me: newSecret(t)}),
		"no JSON":          announce([]byte("{")),
		"another type":     announce([]byte(`{"me":7}`)),
		"null":             announce([]byte("null")),
		"not encrypted":    announce([]byte(`{"me":[{"encrypted_secret":"AAAA","version":null}]}`)),
		"wrong size":       announce(wrongSize),
		"a removal":        {{Name: tables.EncryptedSecretsTable, Removes: [][]byte{tables.Z8}}},
		"nothing relevant": {{Name: "public:app"}},
		"nothing":          nil,
	} {
		if _, ok := me.Announced(at, ws); ok {
			t.Errorf("%s: announced", name)
		}
		if len(ws) == 2 {
			me.Applied(at, ws[1])
		}
	}
	if len(me.Secrets.Links()) != 0 {
		t.Error("a secret is in force")
	}
	keyless := &Rekeys{Secrets: &secret.Chain{}, NodeID: "me"}
	if _, ok := keyless.Announced(at, sealedFor(t, nil,
		map[*Rekeys]*secret.Secret{me: newSecret(t)})); ok {
		t.Error("announced without a key to open it")
	}
}

// Transactions that are never sequenced leave only a few secrets.
func TestStagedSecretsAreBounded(t *testing.T) {
	r := &Rekeys{Secrets: &secret.Chain{}}
	for i := range 10 * maxStaged {
		r.stageSecret([]byte{byte(i), byte(i >> 8)}, newSecret(t))
	}
	fixture.Equal(t, len(r.staged), maxStaged, "staged")
	last := 10*maxStaged - 1
	if _, ok := r.Announced(at, announce([]byte{byte(last), byte(last >> 8)})); !ok {
		t.Error("the newest one is gone")
	}
}
