package governance_test

import (
	"slices"
	"testing"

	"concordat/governance/orgcert"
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

func TestANewNameGoesByAlternativeNames(t *testing.T) {
	w := openThree(t, 2)
	w.acceptActions(actionJSON("set_organisation_authority",
		object{"name": "north", "certs": string(pki.CA(t, "north", nil).PEM)}))
	w.put(func(tx *kv.Tx) { fixture.Equal(t, orgcert.UsesAlternativeNames(tx, "north"), true) })
}
