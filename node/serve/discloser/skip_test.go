package discloser

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/disclosure"
	"concordat/ledger/txtime"
	"concordat/node/serve/timeline"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/notary"
)

// restartFromSnapshot gives the ledger the timeline of a node that has not seen it commit, but has
// the row of one that has.
func (l *memoryLedger) restartFromSnapshot(t *testing.T) {
	var earlier timeline.Timeline
	for i, writes := range l.entries {
		earlier.Committed(ledger.TxID{View: 2, Seqno: uint64(i + 1)}, writes)
	}
	store := memory.Store(t)
	tx := store.Begin()
	earlier.Store(tx)
	store.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	tx = store.Begin()
	defer tx.Release()
	l.timeline = new(timeline.Timeline)
	l.timeline.Load(tx)
}

func TestSkippingLosesNoRowAndNoStep(t *testing.T) {
	signatures := makeSignatures(t)[1:]
	for seed := range uint64(300) {
		l, want := randomLedger(rand.New(rand.NewPCG(seed, 0)), signatures)
		whole := readAll(t, l, seed, false)
		l.restartFromSnapshot(t)
		got := readAll(t, l, seed, false)
		fixture.DeepEqual(t, got.rows, want, seed)
		for _, step := range whole.steps {
			fixture.Equal(t, slices.ContainsFunc(got.steps, func(s txtime.Step) bool {
				return s.First <= step.Last && step.Last <= s.Last
			}), true, seed, step)
		}
	}
}

func TestAPeriodCostsNoMoreInALongerLedger(t *testing.T) {
	const perMonth = 500
	signatures, write := makeSignatures(t), ledger.WriteSet{notary.Row("t", "k", "v")}
	countReads := func(monthsAround int) int {
		l := new(memoryLedger)
		for second, months := range []int{1: monthsAround / 2, 2: 1, 4: monthsAround / 2} {
			segment := []ledger.WriteSet{write, write, signatures[second]}
			l.entries = append(l.entries, slices.Repeat(segment, months*perMonth)...)
		}
		l.restartFromSnapshot(t)
		fixture.Equal(t, len(readAll(t, l, 0, false).rows), 2*perMonth)
		return l.reads
	}
	short, long := countReads(2), countReads(30)
	t.Logf("%d and %d entries were read", short, long)
	fixture.Equal(t, long <= short*5/4, true)
}

// The ledger is one of 0.5.0 whose primary's clock was behind. Its signatures never step back.
func TestASignatureThatContradictsItsTransactionIsNamed(t *testing.T) {
	signatures := makeSignatures(t)
	pledge := ledger.WriteSet{
		notary.Row(txtime.Table, ledger.SingleKey, "3000"), notary.Row("t", "k", "v"),
	}
	l := &memoryLedger{entries: []ledger.WriteSet{
		signatures[1], signatures[1], pledge, signatures[1], signatures[1], signatures[4],
	}}
	l.restartFromSnapshot(t)
	got := readAll(t, l, 0, false)
	fixture.DeepEqual(t, got.rows, []disclosure.Row{})
	fixture.Equal(t, fmt.Sprint(got.steps),
		"[the clock steps between 1970-01-01T00:00:01Z and 1970-01-01T00:00:03Z at seqnos 3 to 4]")
}
