package sourceplan

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// misbehaveAtRandom now and then gives a source another behaviour, unless it is always honest.
func (m *sim) misbehaveAtRandom() {
	s := m.sources[m.rand.IntN(len(m.sources))]
	if !s.alwaysHonest && m.rand.IntN(40) == 0 {
		m.setBehaviour(s, behaviour(m.rand.IntN(int(behaviours))))
	}
}

func (m *sim) hasCaughtUp() bool { return m.head == m.commit }

// Invariants 1 to 4 hold while the sources and the follower's disk do anything. Then all is well
// again, and each fault clears (6).
func TestFaultsLastAsLongAsTheirCause(t *testing.T) {
	for seed := range uint64(300) {
		m := newSim(t, seed)
		for range 2 * time.Minute / simStep {
			m.misbehaveAtRandom()
			if m.rand.IntN(20) == 0 {
				m.commit++
			}
			if m.rand.IntN(100) == 0 {
				disk := m.rand.IntN(8)
				m.writing, m.blocked = disk == 0, disk == 1
			}
			m.step()
		}
		m.writing, m.blocked = false, false
		for _, s := range m.sources {
			m.setBehaviour(s, honest)
		}
		m.stepUntil(3*time.Minute, "all faults clear", func() bool {
			return m.hasCaughtUp() && !slices.ContainsFunc(m.sources,
				func(s *simSource) bool { return s.state.Fault() != nil })
		})
	}
}

// Invariant 5. The service is idle at times, so that the stall timeout grows.
func TestOneHonestSourceSuffices(t *testing.T) {
	for seed := range uint64(100) {
		m := newSim(t, seed)
		good := m.sources[m.rand.IntN(len(m.sources))]
		good.alwaysHonest = true
		m.setBehaviour(good, honest)
		timeout := 2*ProbeInterval +
			time.Duration(len(m.sources))*2*(MinStallTimeout+2*TickInterval)
		for range 6 {
			for range m.randomDelay(time.Minute) / simStep {
				m.misbehaveAtRandom()
				m.step()
			}
			m.commit += 1 + m.rand.Uint64N(50)
			m.stepUntil(timeout, "catching up", func() bool {
				m.misbehaveAtRandom()
				m.require(good.state.Fault() == nil, "the honest source has a fault")
				return m.hasCaughtUp()
			})
		}
	}
}

// The second half of invariant 5.
func TestASlowSourceSufficesIfOthersSendNothing(t *testing.T) {
	silent := []behaviour{stalling, unreachable, forging, foreign, dropping}
	for seed := range uint64(50) {
		m := newSim(t, seed)
		for _, s := range m.sources {
			m.setBehaviour(s, silent[m.rand.IntN(len(silent))])
		}
		m.setBehaviour(m.sources[m.rand.IntN(len(m.sources))], slow)
		m.commit += 10
		m.stepUntil(time.Hour, "catching up", m.hasCaughtUp)
	}
}

func TestTargetAndWithheld(t *testing.T) {
	const head = 5
	claiming := func(seqno ledger.Seqno, fault *Fault) Source {
		return Source{Claim: Claim{Commit: ledger.TxID{View: 2, Seqno: seqno}}, ReadFault: fault}
	}
	node, folder := claiming(7, nil), claiming(head, nil)
	folder.IsFolder = true
	staller, forger := claiming(9, StallFault(9)), claiming(11, NewFault(Lies, "forged"))
	for i, c := range []struct {
		sources          []Source
		target, withheld ledger.Seqno
	}{
		{[]Source{forger}, head, 0},
		{[]Source{staller, node}, 7, 9},
		{[]Source{staller, node, node}, 7, 0},
		{[]Source{staller, folder, folder}, head, 9},
	} {
		fixture.Equal(t, Target(c.sources, ledger.TxID{View: 2, Seqno: head}).Seqno, c.target, i)
		fixture.Equal(t, Withheld(c.sources, head), c.withheld, i)
	}
}

func TestWaypointsFitIntoMemoryAndOnlyTheLastIsTrusted(t *testing.T) {
	const maxUnsigned, batches = 1 << 16, 50
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := NewRoute(0, nil)
		bytesUpTo := []int{0} // batch n ends at seqno n
		for n := range ledger.Seqno(batches) {
			b := Batch{Trusted: n+1 == batches, InRecovery: seed%2 == 0}
			b.End.ID.Seqno, b.Bytes = n+1, 1+random.IntN(maxUnsigned>>random.IntN(10))
			bytesUpTo = append(bytesUpTo, bytesUpTo[n]+b.Bytes)
			fixture.Equal(t, r.IsProven(), false, seed)
			r.Extend(b, maxUnsigned)
		}
		var at ledger.Seqno
		for r.NextWaypoint() != nil {
			next := r.BatchEnd()
			fits := next > at && bytesUpTo[next]-bytesUpTo[at] <= maxUnsigned/2
			fixture.Equal(t, fits || next == at+1, true, seed)
			fixture.Equal(t, r.NextWaypoint().Trusted, next == batches, seed)
			r.Advance()
			at = next
		}
		fixture.Equal(t, at, batches, seed)
		fixture.Equal(t, r.Goal.ID.Seqno, batches, seed)
	}
}
