package readers

import (
	"slices"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// A member can name the key of a newcomer for its follower while the admission is open.
func TestAMembersOwnKeyIsNeverAnothersFollower(t *testing.T) {
	id := func(i *pki.Identity) string { return keys.CertID(i.Cert.Raw) }
	pair := []*pki.Identity{pki.Client(t, "a", nil), pki.Client(t, "b", nil)}
	slices.SortFunc(pair, func(a, b *pki.Identity) int { return strings.Compare(id(a), id(b)) })
	rival, newcomer, store := pair[0], pair[1], kv.NewMemory()
	admit := func(i *pki.Identity) func(*kv.Tx) {
		return func(tx *kv.Tx) { tx.Map(tables.MembersCerts).Put([]byte(id(i)), i.PEM) }
	}
	nameKey := func(tx *kv.Tx) {
		tx.Map(tables.FollowerKeyRuleTable).Put(tables.Z8, []byte("{}"))
		key := tables.FollowerKey{Cert: string(newcomer.PEM)}
		fixture.Check(t, tables.FollowerKeys.Put(tx, id(rival), key))
	}
	for i, write := range []func(*kv.Tx){admit(rival), nameKey, admit(newcomer)} {
		tx := store.Begin()
		write(tx)
		store.Apply(ledger.TxID{View: 2, Seqno: ledger.Seqno(i + 1)}, tx.WriteSet())
		tx.Release()
	}
	tx := store.Begin()
	defer tx.Release()
	fixture.Equal(t, MemberOf(tx, newcomer.Cert), id(newcomer))
}
