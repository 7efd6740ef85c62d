package budget

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// takeAll leases pieces for a caller until one is refused.
func takeAll(a *Account, c Caller, piece int64) (held []*Lease) {
	for {
		l := a.Lease(c)
		if !l.Grow(piece) {
			return held
		}
		held = append(held, &l)
	}
}

func TestEachCallerLeavesMemoryForTheNext(t *testing.T) {
	a := NewAccount(900)
	for caller, want := range []int{600, 200, 67, 22} {
		fixture.Equal(t, len(takeAll(a, Caller(caller), 1)), want, "caller", caller)
	}
}

func TestAnOversizeLeaseIsGrantedAlone(t *testing.T) {
	a := NewAccount(100)
	first, second, small := a.Lease(1), a.Lease(2), a.Lease(2)
	fixture.Equal(t, first.Grow(5000), true)
	fixture.Equal(t, second.Grow(5000), false)
	fixture.Equal(t, small.Grow(25), true, "another caller")
	first.Release()
	small.Release()
	fixture.Equal(t, second.Grow(5000), true)
}

func TestLeasesStayWithinTheAccount(t *testing.T) {
	const capacity = 1000
	rng, a := rand.New(rand.NewPCG(31, 0)), NewAccount(capacity)
	leases := make([]Lease, 40)
	for i := range leases {
		leases[i] = a.Lease(Caller(i % 4))
	}
	for range 20_000 {
		if l := &leases[rng.IntN(len(leases))]; rng.IntN(3) == 0 {
			l.Release()
		} else {
			l.Grow(1 << rng.IntN(12))
		}
		var sum int64
		byCaller := map[Caller]int64{}
		for _, l := range leases {
			sum += l.charged
			if byCaller[l.caller] += l.charged; byCaller[l.caller] > capacity/4*3 {
				t.Fatalf("one caller has %d", byCaller[l.caller])
			}
		}
		if used := a.Usage().Used; used != sum || used > capacity {
			t.Fatalf("the account counts %d, and the leases have %d", used, sum)
		}
	}
	for i := range leases {
		leases[i].Release()
	}
	fixture.Equal(t, len(a.mu.byCaller), 0, "callers that are remembered")
}

// Without turns, one of the 200 would take the memory whenever it is free.
func TestALargeLeaseGetsItsTurnAmongAFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAccount(100)
		flood, stop := context.WithCancel(t.Context())
		defer stop()
		for range 200 {
			go func() {
				for l := a.Lease(1); l.Await(flood, 60) && flood.Err() == nil; l.Release() {
					time.Sleep(100 * time.Millisecond)
				}
			}()
		}
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
		defer cancel()
		l := a.Lease(2)
		fixture.Equal(t, l.Await(ctx, 60), true)
	})
}

func TestAWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAccount(100)
		holder, waiter := a.Lease(1), a.Lease(2)
		holder.Grow(75)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		fixture.Equal(t, waiter.Await(ctx, 50), false)
		fixture.Equal(t, a.Usage(), Usage{Used: 75, Capacity: 100, Timeouts: 1})
		fixture.Equal(t, len(a.mu.queue)+len(a.mu.waiters), 0, "waiters that are remembered")
	})
}

func TestABacklogIsMeteredFromItsHalfUntilItDrains(t *testing.T) {
	var level int64
	var drained ledger.Seqno
	a := NewBacklog(200, func() int64 { return level }, func() ledger.Seqno { return drained })
	write := func(c Caller, seqno ledger.Seqno) bool {
		l := a.Lease(c)
		defer l.HoldUntil(seqno)
		return l.Grow(40)
	}
	level = 99
	for seqno := range ledger.Seqno(5) {
		fixture.Equal(t, write(1, seqno), true, "below the half")
	}
	level = 100
	fixture.Equal(t, write(1, 5), true)
	fixture.Equal(t, write(1, 6), false, "the same caller")
	fixture.Equal(t, write(2, 6), true, "another caller")
	drained = 5
	fixture.Equal(t, write(1, 7), true, "after its write has drained")
}
