package tables_test

import (
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

func nodeAt(address string, status tables.NodeStatus) tables.NodeInfo {
	return tables.NodeInfo{
		NodeToNodeInterface: jsondoc.Opaque(`{"bind_address":"` + address + `"}`), Status: status,
		QuoteInfo: tables.QuoteInfo{Format: tables.QuoteVirtual, Quote: []byte("evidence")},
	}
}

func TestInheritedSeats(t *testing.T) {
	store := memory.Store(t)
	memory.Write(store, func(tx *kv.Tx) {
		fixture.Check(t, tables.Service.Put(tx, tables.ServiceInfo{Status: tables.ServiceOpening}))
		for id, n := range map[string]tables.NodeInfo{
			"trusted": nodeAt("a:1", tables.NodeTrusted), "older": nodeAt("b:1", tables.NodeTrusted),
			"dead": nodeAt("b:1", tables.NodeTrusted), "pending": nodeAt("c:1", tables.NodePending),
			"retired": nodeAt("d:1", tables.NodeRetired),
		} {
			fixture.Check(t, tables.Nodes.Put(tx, id, n))
		}
		for id, address := range map[string]string{"vacant": "c:1", "ended": "A:1"} {
			n := nodeAt(address, tables.NodeTrusted)
			fixture.Check(t, tables.VacantSeats.Put(tx, id, tables.VacantSeat{
				Node: &n, Voting: true,
			}))
		}
		fixture.Check(t, tables.VacantSeats.Put(tx, "founder", tables.VacantSeat{Operator: "o"}))
	})
	memory.Write(store, func(tx *kv.Tx) {
		fixture.Check(t, tables.Nodes.Put(tx, "newer", nodeAt("b:1", tables.NodeTrusted)))
	})
	tx := store.Begin()
	defer tx.Release()
	voting := map[string]bool{}
	seats := fixture.Must(tables.InheritedSeats(tx))(t)
	for id, s := range seats {
		voting[id] = s.Voting
	}
	fixture.DeepEqual(t, voting, map[string]bool{"trusted": true, "newer": true, "vacant": false})
	fixture.Equal(t, len(seats["trusted"].Node.QuoteInfo.Quote), 0, "a seat has no evidence")

	first := nodeAt("c:1", tables.NodeTrusted)
	fixture.Check(t, seats.Begin(tx, "first", &first))
	record, _, _ := tables.Seating.Get(tx)
	fixture.DeepEqual(t, record,
		tables.SeatingRecord{Holders: map[string]bool{"first": false}, Seats: 3, Voting: 2})
	fixture.SlicesEqual(t, tables.Bytes(tables.VacantSeats).Keys(tx), []string{"newer", "trusted"})
}

func TestSeatWithoutOperatorIsForVirtualNodes(t *testing.T) {
	for _, format := range []tables.QuoteFormat{
		tables.QuoteVirtual, tables.QuoteSNP, tables.QuoteTDX, tables.QuoteSGX,
	} {
		n := nodeAt("a:1", tables.NodeTrusted)
		n.QuoteInfo.Format = format
		id, why := tables.Seats{"seat": {Node: &n}}.Find(&n)
		fixture.Equal(t, id == "seat", format == tables.QuoteVirtual, format)
		fixture.Equal(t, strings.Contains(why, "has no operator"), id == "", why)
	}
}

func TestClearingNoSeatsWritesNothing(t *testing.T) {
	tx := memory.Store(t).Begin()
	defer tx.Release()
	tables.ClearSeats(tx)
	tables.RemoveEndedSeats(tx)
	fixture.Equal(t, len(tx.WriteSet()), 0)
}
