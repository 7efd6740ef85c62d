package governance_test

import (
	"slices"
	"testing"

	"concordat/governance/features"
	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestMembersVoteForAnOrganisationsAuthority(t *testing.T) {
	w, root := openThree(t, 2), pki.CA(t, "root", nil)
	set := func(name string) string {
		return actionJSON("set_organisation_authority", object{"name": name, "certs": string(root.PEM)})
	}
	remove := actionJSON("remove_organisation_authority", object{"name": "north"})
	fixture.Contains(t, w.previewNow(set("north"), set("south")).Failure, "each needs its own root")
	w.acceptActions(set("north"), actionJSON("set_member_data",
		object{"member_id": w.id("carol"), "member_data": object{"name": "north"}}))
	fixture.Contains(t, w.previewNow(set("south")).Failure, "organisation north has the key")

	leave := actionJSON("remove_member", object{"member_id": w.id("carol")})
	fixture.Equal(t, slices.Contains(warningCodes(w.previewNow(leave)), "CallersStay"), true)
	both := w.previewNow(leave, remove)
	fixture.Equal(t, slices.Contains(warningCodes(both), "CallersStay"), false)
	w.acceptActions(remove, set("south"))
}

func TestANewNameGetsANamingThatAllSeatsHave(t *testing.T) {
	w := openThree(t, 2)
	set := func(name string) string {
		return actionJSON("set_organisation_authority",
			object{"name": name, "certs": string(pki.CA(t, name, nil).PEM)})
	}
	w.engine.Node.Releases = &features.Releases{}
	released := features.Own("0.5.0")
	released.Features = slices.DeleteFunc(released.Features,
		func(name string) bool { return features.Since(name) == "0.6.0" })
	seats := map[string]features.Support{"old": released, "new": features.Own("0.6.0")}
	for _, name := range []string{"old", "new"} {
		w.put(func(tx *kv.Tx) {
			for id, row := range features.Seats(tx) {
				row.CertificateSigningRequest = seats[name].Declare([]byte("request\n"))
				fixture.Check(t, tables.Nodes.Put(tx, id, *row))
			}
		})
		warnings := warningCodes(w.previewNow(set(name)))
		fixture.Equal(t, slices.Contains(warnings, "SharedAccounts"), name == "old", name)
		w.acceptActions(set(name))
		tx := w.store.Begin()
		fixture.Equal(t, orgcert.UsesAlternativeNames(tx, name), name == "new", name)
		tx.Release()
	}
}
