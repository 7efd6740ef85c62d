package governance_test

import (
	"slices"
	"testing"

	"concordat/governance/features"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// setCompactApp deploys an app that uses features.CompactResponses.
const setCompactApp = `{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{"/a":{"get":{
	"js_module":"a.js","js_function":"f","mode":"readonly","authn_policies":[],"openapi":{},
	"forwarding_required":"never","confidential":{"stored_bytes":1024}}}}},
	"modules":[{"name":"a.js","module":"export function f() {}"}]}}}`

func TestAVoteWaitsUntilAllSeatsHaveItsFeatures(t *testing.T) {
	w := openThree(t, 2)
	w.engine.Node.ChecksFeatures = true
	fixture.Fails(t, w.tryAll(setCompactApp), "lacks compact_responses")
	w.put(func(tx *kv.Tx) {
		for id, row := range features.Seats(tx) {
			row.CertificateSigningRequest = features.Own("9").Declare([]byte("request\n"))
			fixture.Check(t, tables.Nodes.Put(tx, id, *row))
		}
	})
	w.acceptActions(setCompactApp)
}

func TestThePreviewWarnsOfAFeatureThatEndsTheTrial(t *testing.T) {
	w := openThree(t, 2)
	w.put(func(tx *kv.Tx) {
		tables.VirtualHosts.Put(tx, "old", tables.Z8)
		fixture.Check(t, tables.Upgrading.Put(tx, tables.CodeUpgrade{
			Format: tables.QuoteVirtual, HostData: "new", OldHostData: []string{"old"},
		}))
	})
	for _, oldCodeHas := range [][]string{nil, {features.CompactResponses}} {
		w.put(func(tx *kv.Tx) {
			since, _ := tx.Map(tables.CodeUpgradeTable).Version(tables.Z8)
			fixture.Check(t, tables.Trial.Put(tx,
				tables.UpgradeTrial{Upgrade: since, Features: oldCodeHas}))
		})
		warnings := warningCodes(w.previewNow(setCompactApp))
		fixture.Equal(t, slices.Contains(warnings, preview.EndsTrial), oldCodeHas == nil, warnings)
	}
}
