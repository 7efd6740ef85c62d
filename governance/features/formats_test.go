package features

import (
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func TestAFormatIsWrittenOnlyWhileAllCanReadIt(t *testing.T) {
	store := memory.Store(t)
	isReadByAll := WatchFormat(store.Begin, CompactResponses)
	own, sixth := newNode(current), newNode(tooOld)
	sixth.NodeToNodeInterface = []byte(`{"bind_address":"other:1"}`)
	seat := func(id string, n *tables.NodeInfo) func(*kv.Tx) error {
		return func(tx *kv.Tx) error { return tables.Nodes.Put(tx, id, *n) }
	}
	trial := func(names ...string) func(*kv.Tx) error {
		return func(tx *kv.Tx) error {
			since, _ := tx.Map(tables.CodeUpgradeTable).Version(tables.Z8)
			return tables.Trial.Put(tx, tables.UpgradeTrial{Upgrade: since, Features: names})
		}
	}
	for _, step := range []struct {
		name  string
		write func(*kv.Tx) error
		want  bool
	}{
		{"a node of this version", seat("a", own), true},
		{"one that declares nothing", seat("b", newNode(undeclared)), false},
		{"one of 0.6.0", seat("b", sixth), false},
		{"its successor", seat("b", own), true},
		{"an upgrade", func(tx *kv.Tx) error { return tables.Upgrading.Put(tx, tables.CodeUpgrade{}) }, false},
		{"from code that lacks the format", trial("confidential"), false},
		{"from code that has it", trial(CompactResponses), true},
		{"a vacant seat of 0.6.0", func(tx *kv.Tx) error {
			return tables.VacantSeats.Put(tx, "c", tables.VacantSeat{Node: sixth})
		}, false},
	} {
		memory.Write(store, func(tx *kv.Tx) { fixture.Check(t, step.write(tx)) })
		for range 2 { // the second time from memory
			fixture.Equal(t, isReadByAll(), step.want, step.name)
		}
	}
}
