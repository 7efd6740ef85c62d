package follow

import (
	"fmt"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// Each restart of a node leaves a retired row for a day. A follower asks for the addresses many
// times a second.
func TestAddressesAreParsedOnlyAfterAChange(t *testing.T) {
	const retired = 100
	s, o := followed(t)
	rowAt := func(address string) tables.NodeInfo {
		s.interfaces = map[string]jsondoc.Opaque{"main": jsondoc.Opaque(fmt.Sprintf(
			`{"published_address":%q,"enabled_operator_features":["LedgerChunkRead"]}`, address))}
		return s.nodeRow(listedHost)
	}
	o.Sources = []Source{s}
	f := fixture.Must(Open(t.Context(), o))(t)
	defer f.Close()
	commit := func(write func(*kv.Tx) error, want ...string) {
		t.Helper()
		s.commit(write)
		fixture.Check(t, f.CatchUp(t.Context()))
		fixture.SlicesEqual(t, f.readSeatURLs(), want)
	}
	const first, second, vacant = "https://127.0.0.1:1", "https://127.0.0.1:2", "https://127.0.0.1:3"
	commit(func(tx *kv.Tx) error {
		row := rowAt("127.0.0.1:1")
		row.Status, row.RetiredCommitted = tables.NodeRetired, true
		for i := range retired {
			fixture.Check(t, tables.Nodes.Put(tx, fmt.Sprint("old", i), row))
		}
		return tables.Nodes.Put(tx, s.Node.ID(), rowAt("127.0.0.1:1"))
	}, first)
	allocations := testing.AllocsPerRun(10, func() {
		f.isAtRetiredAddress(f.sources[0])
		f.readSeatURLs()[0] = "a caller may change its list"
	})
	if allocations >= retired {
		t.Errorf("asking again takes %.0f allocations, with %d retired nodes", allocations, retired)
	}
	fixture.SlicesEqual(t, f.readSeatURLs(), []string{first})

	commit(func(tx *kv.Tx) error {
		return tables.Nodes.Put(tx, s.Node.ID(), rowAt("127.0.0.1:2"))
	}, second)
	commit(func(tx *kv.Tx) error {
		row := rowAt("127.0.0.1:3")
		row.NodeToNodeInterface = jsondoc.Opaque(`{"published_address":"127.0.0.1:4"}`)
		return tables.VacantSeats.Put(tx, "vacant", tables.VacantSeat{Node: &row})
	}, second, vacant)
}
