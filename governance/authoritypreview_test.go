package governance_test

import (
	"strings"
	"testing"

	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func TestPreviewsOfTheCertificateAuthority(t *testing.T) {
	w := openThree(t, 2)
	set := actionJSON("set_certificate_authority", object{})
	leave := actionJSON("remove_member", object{"member_id": w.id("carol")})
	code := func(verb, data string) string {
		return actionJSON(verb+"_virtual_host_data", object{"host_data": data})
	}
	warnings := func(actions ...string) []preview.Warning {
		r := w.previewText(proposalJSON(actions...), preview.Nodes{})
		fixture.Equal(t, r.Applies, true, r.Refusal, r.Failure)
		return r.Warnings
	}
	w.acceptActions(code("add", "aa"), code("add", "bb"))
	checkWarnings(t, warnings(leave, code("remove", "aa")), "")
	checkWarnings(t, warnings(set), "")
	w.acceptActions(set)
	checkWarnings(t, warnings(leave), "AuthorityExposed", "removed members can still open it")
	checkWarnings(t, warnings(code("remove", "aa")), "AuthorityExposed", "the removed code")
	checkWarnings(t, warnings(code("remove", "cc")), "DoesNothing")
	checkWarnings(t, warnings(leave, code("remove", "aa"), set), "AuthorityEnds AuthorityExposed",
		"would replace", "under the old ledger secret")
	checkWarnings(t, warnings(leave, actionJSON("remove_certificate_authority", nil)),
		"AuthorityEnds", "would be removed")
}

func TestRemovingAVacantSeatDoesSomething(t *testing.T) {
	w, seat := openThree(t, 2), strings.Repeat("5", 64)
	text := proposalJSON(actionJSON("remove_node", object{"node_id": seat}))
	checkWarnings(t, w.previewText(text, preview.Nodes{}).Warnings, "DoesNothing")
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.VacantSeats.Put(tx, seat, tables.VacantSeat{
			Node: &tables.NodeInfo{Status: tables.NodeTrusted},
		}))
	})
	checkWarnings(t, w.previewText(text, preview.Nodes{}).Warnings, "")
}
