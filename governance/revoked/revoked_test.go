package revoked

import (
	"testing"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func TestAnOverrideRevivesOnlyTheUsersThatItSets(t *testing.T) {
	former := organisation.Former{MemberID: "bob", AllowedBy: "a proposal"}
	store := kv.NewMemory()
	for i, user := range []string{"earlier", "with the override"} {
		tx := store.Begin()
		tx.Map(tables.UsersCerts).Put([]byte(user), []byte("a certificate"))
		fixture.Check(t, tables.FormerMembers.Put(tx, former.MemberID, former))
		store.Apply(ledger.TxID{View: 2, Seqno: ledger.Seqno(i + 1)}, tx.WriteSet())
		tx.Release()
	}
	tx := store.Begin()
	defer tx.Release()
	fixture.Equal(t, isAllowedAgain(tx, &former, "earlier"), false)
	fixture.Equal(t, isAllowedAgain(tx, &former, "with the override"), true)
}
