package historical

import (
	"errors"
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// notingRuns notes each read of a run.
type notingRuns struct {
	runSource
	reads []string
}

func (r *notingRuns) ReadRun(first, last ledger.Seqno, maxBytes int) ([]byte, ledger.Seqno, error) {
	r.reads = append(r.reads, fmt.Sprint(first, "-", last))
	return r.runSource.ReadRun(first, min(last, first+20), maxBytes) // as if a file ended
}

// valuesAt returns the id and the value of up to ten transactions.
func valuesAt(t *testing.T, c *Cache, seqnos ...ledger.Seqno) (list []string, err error) {
	err = c.WritesAt(t.Context(), seqnos, func(id ledger.TxID, ws ledger.WriteSet) bool {
		list = append(list, fmt.Sprintf("%s %s", id, ws.Only("records")))
		return len(list) < 10
	})
	return list, err
}

func TestWritesAtReadsNeighboursTogether(t *testing.T) {
	b := newLedgerSignedEvery(t, 400, 1000)
	c, _ := newTestCache(t, b, 0)
	source := &notingRuns{runSource: runSource{b}}
	c.cfg.Source = source
	got := fixture.Must(valuesAt(t, c, 1, 2, 9, 30, 31, 200, 300, 301))(t)
	fixture.SlicesEqual(t, got, []string{
		"2.1 v0", "2.2 v1", "2.9 v8", "2.30 v29", "2.31 v30", "2.200 v199", "2.300 v299", "2.301 v300",
	})
	fixture.SlicesEqual(t, source.reads, []string{"1-31", "30-31", "300-301"})
	fixture.Equal(t, len(fixture.Must(valuesAt(t, c, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11))(t)), 10)
	fixture.Equal(t, c.mu.bytes, 0, "bytes in the cache")
}

func TestWritesAtSaysWhatARecoveryLost(t *testing.T) {
	b := newLedgerSignedEvery(t, 9, 1000)
	c, _ := newTestCache(t, b, 0)
	c.cfg.Source, c.cfg.LostThrough = runSource{b}, func() ledger.Seqno { return 4 }
	b.entries[3], b.entries[4] = nil, nil
	fixture.Fails(t, fixture.Err(valuesAt(t, c, 4)), "2.4 is not in the ledger any more")
	fixture.Fails(t, fixture.Err(valuesAt(t, c, 5)), ErrDamaged)
}

func TestWritesAtServesOnlyWhatIsCommitted(t *testing.T) {
	b := newLedgerSignedEvery(t, 9, 1000)
	c, _ := newTestCache(t, b, 0)
	c.cfg.Source = runSource{b}
	c.cfg.Committed = func() ledger.TxID { return ledger.TxID{View: view, Seqno: 8} }
	for _, seqnos := range [][]ledger.Seqno{{0}, {2, 2}, {3, 2}, {8, 9}} {
		if list, err := valuesAt(t, c, seqnos...); err == nil || list != nil {
			t.Errorf("%v: %v, %v", seqnos, list, err)
		}
	}
	expectDamage := func(what string) {
		if list, err := valuesAt(t, c, 4, 5, 6); !errors.Is(err, ErrDamaged) || len(list) > 1 {
			t.Errorf("%s: %v, %v", what, list, err)
		}
	}
	b.entries[4][len(b.entries[4])-1] ^= 1
	expectDamage("a changed byte")
	b.entries[4][len(b.entries[4])-1] ^= 1
	for _, elected := range []ledger.Seqno{1, 5} {
		c.cfg.ViewAt = func(s ledger.Seqno) (ledger.View, bool) {
			if s >= elected {
				return view + 1, true
			}
			return view, true
		}
		expectDamage(fmt.Sprint("rolled back from ", elected))
	}
}
