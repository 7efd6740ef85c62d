package txtime

import (
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func newStore(t *testing.T) *kv.Store {
	s := kv.NewMemory()
	t.Cleanup(func() { s.Close() })
	return s
}

func applyTime(s *kv.Store, millis int64) {
	tx := s.Begin()
	defer tx.Release()
	Record(tx, millis)
	s.Apply(ledger.TxID{View: 2, Seqno: s.Head().Seqno + 1}, tx.WriteSet())
}

func TestOnlyALaterTimeConflicts(t *testing.T) {
	conflicts := map[int64]bool{99: false, 499: false, 500: false, 501: true, 1000: true}
	for other, want := range conflicts {
		s := newStore(t)
		tx := s.Begin()
		Record(tx, max(500, Recorded(tx)))
		applyTime(s, other)
		fixture.Equal(t, s.Conflicts(tx), want, other)
		fixture.Equal(t, tx.Contest(), nil, "nobody queues for the time")
		s.Rollback(0)
		fixture.Equal(t, s.Conflicts(tx), false, "after a rollback of", other)
		tx.Release()
	}
}

func TestNoRunHoldsTheTimeForEver(t *testing.T) {
	var issuer Issuer
	slow := issuer.Acquire(1, true)
	fixture.Equal(t, issuer.Acquire(overtakenShareLimit, false).Millis, 1)
	fixture.Equal(t, issuer.Acquire(overtakenShareLimit+1, false).Millis, overtakenShareLimit+1)
	fixture.Equal(t, issuer.Release(slow), true)
}

func TestDrift(t *testing.T) {
	const hour, now = 3_600_000, 100 * 3_600_000
	s, drift := newStore(t), new(Drift)
	for _, step := range []struct {
		about           string
		recorded, clock int64
		committed       ledger.Seqno // for the mark after it
		want            int64
	}{
		{"before any mark", hour, now, 3, 0},
		{"catching up", 2 * hour, now, 3, 0},
		{"caught up", 3 * hour, now, 3, 0},
		{"new, and behind", now - hour, now, 4, -3600},
		{"at the limit", now - MaxDrift, now, 5, 0},
		{"seen an hour late", now, now + hour, 6, 0},
		{"at the other limit", now + hour + MaxDrift, now + hour, 99, 0},
		{"ahead, while catching up", now + 2*hour, now + hour, 99, 3600},
	} {
		applyTime(s, step.recorded)
		tx := s.Begin()
		fixture.Equal(t, drift.Observe(tx, step.clock), step.want, step.about)
		drift.Mark(step.committed, step.clock)
		fixture.Equal(t, drift.Observe(tx, step.clock), step.want, step.about, "again")
		tx.Release()
	}
}
