package governance_test

import (
	"strings"
	"testing"

	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/firmware"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func TestMembersAreWarnedOfFirmwareOnly(t *testing.T) {
	const google = "14195fde36852b69f2ac17166ebf3223351b1c34814f110339412652819073e061ed7c47e6e00d02a817aeb4992ce20d"
	w := openThree(t, 2)
	// pending adds a node with this second half of report data, and returns the actions for it.
	pending := func(digit string, mark [32]byte) (trust, list string) {
		id, measurement := strings.Repeat(digit, 64), strings.Repeat(digit, 96)
		report := make([]byte, 1184)
		copy(report[0x70:], mark[:])
		w.put(func(tx *kv.Tx) {
			fixture.Check(t, tables.Nodes.Put(tx, id, tables.NodeInfo{
				Status: tables.NodePending, CodeDigest: measurement,
				QuoteInfo: tables.QuoteInfo{Format: tables.QuoteSNP, Quote: report},
			}))
		})
		return actionJSON("transition_node_to_trusted", object{"node_id": id, "valid_from": "2026-01-01"}),
			actionJSON("add_snp_measurement", object{"measurement": measurement})
	}
	trustMarked, listMarked := pending("5", firmware.Mark())
	trustOther, listOther := pending("6", [32]byte{})
	for actions, text := range map[string]string{
		trustMarked: "The evidence of node 55555555… covers only a cloud's firmware",
		listMarked:  "The measurement 55555555… covers only",
		actionJSON("add_snp_measurement", object{"measurement": google}): "14195fde… covers only",
		trustOther: "", listOther: "",
	} {
		r := w.previewText(proposalJSON(actions), preview.Nodes{})
		fixture.Equal(t, r.Applies, true, actions)
		if text == "" {
			checkWarnings(t, r.Warnings, "")
		} else {
			checkWarnings(t, r.Warnings, preview.WeakPlatform, text)
		}
	}
}

func TestMembersAreWarnedOfAnOlderParavisor(t *testing.T) {
	w := openThree(t, 2)
	w.put(func(tx *kv.Tx) {
		fixture.Check(t, tables.SNPUVM.Put(tx, "did", map[string]tables.UVMFeed{"own": {SVN: "12"}}))
	})
	warnings := func(feed, svn string) []preview.Warning {
		list := actionJSON("add_snp_uvm_endorsement", object{"did": "did", "feed": feed, "svn": svn})
		return w.previewText(proposalJSON(list), preview.Nodes{}).Warnings
	}
	checkWarnings(t, warnings("own", "9"), preview.WeakPlatform, "an older paravisor")
	checkWarnings(t, warnings("own", "100"), "")
	checkWarnings(t, warnings("other", "9"), "")
}
