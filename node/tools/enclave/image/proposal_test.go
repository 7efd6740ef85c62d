package image

import (
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// enact lets a constitution validate and apply the proposal of a manifest.
func enact(t *testing.T, source string, m Manifest) *kv.Tx {
	t.Helper()
	scripts, tx := api.NewScripts(), memory.Store(t).Begin()
	t.Cleanup(scripts.Close)
	t.Cleanup(tx.Release)
	run := func(export string, access api.Access) api.Value {
		s := api.Script{Name: "c", Source: source, Export: export, Fields: []string{"valid"}}
		return fixture.Must(scripts.Run(t.Context(), s, []any{string(m.Proposal()), "id"},
			&api.Host{Tx: tx, Access: access}, api.DefaultLimits))(t)
	}
	fixture.Equal(t, run("validate", api.GovRO).Fields["valid"].Truthy, true)
	run("apply", api.GovRW)
	return tx
}

func expectListed(t *testing.T, tx *kv.Tx, table string, want ...string) {
	t.Helper()
	fixture.SlicesEqual(t, tables.Bytes{Name: table}.Keys(tx), want, table)
}

func expectSNPIsListed(t *testing.T, source string) {
	tx := enact(t, source, Manifest{For: SNP, Measurement: "aa"})
	expectListed(t, tx, tables.NodesSNPMeasurements, "aa")
	expectListed(t, tx, tables.NodesSNPHostData, strings.Repeat("00", 32))

	tx = enact(t, source, Manifest{For: Azure, HostData: "cc"})
	expectListed(t, tx, tables.NodesSNPHostData, "cc")
	// It would replace the lowest version that members have voted, and bring back a removed family.
	expectListed(t, tx, tables.NodesSNPUVM)
}

func TestTheDefaultConstitutionListsImages(t *testing.T) {
	expectSNPIsListed(t, constitution.Default())
	expectListed(t, enact(t, constitution.Default(), Manifest{For: TDX, Measurement: "dd"}),
		tables.NodesCodeIDs, "dd")
}

func TestTheConstitutionOfCCFListsImages(t *testing.T) {
	var source string
	d := fixture.Must(chunk.OpenDir(fixture.Dir(t, "ccf-services/solo_js/ledger")))(t)
	fixture.Check(t, d.Entries(func(_ ledger.Seqno, raw []byte) error {
		m, _ := fixture.Must(ledger.ParseEntry(raw))(t).Public.Writes.Map(tables.Constitution)
		if source == "" && len(m.Writes) > 0 {
			fixture.Decode(t, m.Writes[0].Value, &source)
		}
		return nil
	}))
	expectSNPIsListed(t, source)
}
