package history_test

import (
	"context"
	"fmt"
	"testing"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/tests/fixture"
)

// TestApplicationTransactionsCostLittle: nearly all entries of a ledger are the application's. For
// them no row of the service is read, which takes hundreds of allocations.
func TestApplicationTransactionsCostLittle(t *testing.T) {
	w := newWorld(t)
	w.open()
	r, id := history.New(nil), ledger.TxID{View: w.view, Seqno: uint64(len(w.entries))}
	for _, raw := range w.entries {
		fixture.Must(r.Entry(context.Background(), fixture.Must(ledger.ParseEntry(raw))(t)))(t)
	}
	const runs = 100
	var entries []*ledger.Entry
	for i := range runs + 1 { // one to warm up
		id.Seqno++
		raw, _, _, err := ledger.AppendEntry(nil, id, 0, ledger.Digest{}, ledger.WriteSet{{
			Name: "public:records", Writes: []ledger.Write{{Key: fmt.Append(nil, i), Value: []byte("v")}},
		}}, w.secret)
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, fixture.Must(ledger.ParseEntry(raw))(t))
	}
	n := testing.AllocsPerRun(runs, func() {
		if ev, err := r.Entry(context.Background(), entries[0]); ev != nil || err != nil {
			t.Errorf("%+v, %v", ev, err)
		}
		entries = entries[1:]
	})
	if n > 30 {
		t.Errorf("%v allocations for a transaction of the application", n)
	}
	t.Logf("%v allocations", n)
}
