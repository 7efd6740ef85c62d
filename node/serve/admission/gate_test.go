package admission

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/node/host/budget"
	"concordat/tests/fixture"
)

// service commits writes in their order, over a link with a rate and a round trip of 80 ms.
type service struct {
	gate *Gate

	mu             sync.Mutex
	bytesPerSecond int
	freeAt         time.Time
	last           ledger.Seqno
	committed      map[budget.Caller]int // bytes
}

const roundTrip = 80 * time.Millisecond

func newService(bytesPerSecond int) *service {
	return &service{
		gate: NewGate(8750), bytesPerSecond: bytesPerSecond, committed: map[budget.Caller]int{},
	}
}

// write submits a write as the frontend does. The channel is closed at its commit.
func (s *service) write(ctx context.Context, caller budget.Caller, size int) <-chan struct{} {
	p, ok := s.gate.TryAdmitFor(caller, size)
	if !ok {
		if p, ok = s.gate.Await(ctx, caller, size); !ok {
			return nil
		}
	}
	return s.submit(p, caller)
}

func (s *service) submit(p Permit, caller budget.Caller) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	id, size, done := ledger.TxID{View: 2, Seqno: s.last}, p.Size(), make(chan struct{})
	s.freeAt = time.Now().Add(max(time.Until(s.freeAt), 0) +
		time.Duration(size)*time.Second/time.Duration(s.bytesPerSecond))
	p.HoldUntil(id)
	time.AfterFunc(time.Until(s.freeAt)+roundTrip, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.committed[caller] += size
		s.gate.Committed(id)
		close(done)
	})
	return done
}

// flood writes on several connections without waiting for commits, until ctx ends.
func (s *service) flood(ctx context.Context, caller budget.Caller, connections, size int) {
	for range connections {
		go func() {
			for ctx.Err() == nil {
				s.write(ctx, caller, size)
			}
		}()
	}
}

func (s *service) committedBy(caller budget.Caller) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.committed[caller]
}

// expectEmpty waits for the last commits, and checks that the gate keeps nothing.
func (s *service) expectEmpty(t *testing.T) {
	t.Helper()
	time.Sleep(time.Minute)
	s.gate.mu.Lock()
	defer s.gate.mu.Unlock()
	b := &s.gate.backlog
	fixture.Equal(t, [...]int{
		b.bytes, b.requests, b.expressTotal, len(b.express), len(b.callers), len(b.turns),
		len(b.nextTurns), len(s.gate.uncommitted),
	}, [8]int{})
}

// thinLink is what each of two backups gets of 10 Mbit/s.
const thinLink = 600_000

func TestAFloodFillsTheLinkAndDelaysOthersLittle(t *testing.T) {
	for _, size := range []int{300, 5000, 60_000, 400_000, 900_000} {
		synctest.Test(t, func(t *testing.T) {
			s, began := newService(thinLink), time.Now()
			ctx, stop := context.WithCancel(t.Context())
			s.flood(ctx, 1, 64, size)
			for range 10 {
				time.Sleep(730 * time.Millisecond)
				asked := time.Now()
				<-s.write(ctx, 2, 300)
				if took := time.Since(asked); took > 2*time.Second {
					t.Errorf("beside writes of %d bytes, a small one took %v", size, took)
				}
			}
			carried := float64(s.committedBy(1)) / time.Since(began).Seconds() / thinLink
			if carried < 0.85 {
				t.Errorf("writes of %d bytes used %.2f of the link", size, carried)
			}
			stop()
			s.expectEmpty(t)
		})
	}
}

func TestCallersShareTheLinkByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(thinLink)
		ctx, stop := context.WithCancel(t.Context())
		s.flood(ctx, 1, 1, 900_000)
		s.flood(ctx, 2, 100, 2000)
		s.flood(ctx, 3, 20, 100_000)
		time.Sleep(time.Minute)
		for caller := range budget.Caller(3) {
			if share := float64(s.committedBy(caller+1)) / 60 / thinLink; share < 0.25 {
				t.Errorf("caller %d got %.2f of the link", caller+1, share)
			}
		}
		stop()
		s.expectEmpty(t)
	})
}

func TestAFastLinkIsFilledAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newService(10*thinLink), time.Now()
		var clients sync.WaitGroup
		for range 8 {
			clients.Go(func() {
				for range 5 {
					<-s.write(t.Context(), 1, 900_000)
				}
			})
		}
		clients.Wait()
		if took := time.Since(began); took > 6300*time.Millisecond {
			t.Errorf("%v for what the link carries in 6 s", took)
		}
	})
}

func TestAPauseForgetsHowFastTheLinkWas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(100 * thinLink)
		for range 200 {
			s.write(t.Context(), 1, 900_000)
		}
		time.Sleep(10 * time.Second)
		first, _ := s.gate.TryAdmit(900_000)
		_, second := s.gate.TryAdmit(900_000)
		fixture.Equal(t, first.Size(), 900_000)
		fixture.Equal(t, second, false)
	})
}

func TestWhatGoesFirstIsBounded(t *testing.T) {
	g := NewGate(1000)
	g.TryAdmit(1 << 20)
	count := func(try func(n budget.Caller) (Permit, bool)) (n int) {
		for ; n < 1000; n++ {
			if _, ok := try(budget.Caller(n)); !ok {
				break
			}
		}
		return n
	}
	fixture.Equal(t, count(func(budget.Caller) (Permit, bool) { return g.TryAdmitFor(5000, 1024) }),
		16, "small writes of one caller")
	fixture.Equal(t, count(func(n budget.Caller) (Permit, bool) { return g.TryAdmitFor(n, 1024) }),
		128-16, "small writes of many callers")
	vote := func(budget.Caller) (Permit, bool) { return g.TryAdmitVote(6000, 1024) }
	fixture.Equal(t, count(vote), 16, "votes of one member")
	_, ok := g.TryAdmitVote(6001, 1<<20)
	fixture.Equal(t, ok, true, "the vote of another member")
}

func TestTheNumberOfRequestsIsBounded(t *testing.T) {
	g := NewGate(1)
	first, _ := g.TryAdmit(1)
	_, ok := g.TryAdmit(1)
	fixture.Equal(t, ok, false)
	_, ok = g.TryAdmitFor(1, 1)
	fixture.Equal(t, ok, false, "of a light caller")
	first.Release()
	_, ok = g.TryAdmit(1)
	fixture.Equal(t, ok, true)
}

func TestAPermitEndsHoweverItsWriteIsDecided(t *testing.T) {
	g := NewGate(1)
	admit := func(about string) Permit {
		p, ok := g.TryAdmit(1)
		fixture.Equal(t, ok, true, about)
		return p
	}
	p := admit("the first")
	p.HoldUntil(ledger.TxID{View: 2, Seqno: 900})
	g.Committed(ledger.TxID{View: 3, Seqno: 10})
	p = admit("after a write that was rolled back")
	g.Committed(ledger.TxID{View: 3, Seqno: 12})
	p.HoldUntil(ledger.TxID{View: 3, Seqno: 11})
	admit("after a commit that overtook its request")
}

func TestARequestThatGivesUpLetsTheNextOneIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(1000)
		g.TryAdmit(100_000)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go func() {
			if _, ok := g.Await(ctx, 1, 900_000); ok {
				t.Error("a write was admitted without room")
			}
		}()
		synctest.Wait()
		began := time.Now()
		_, ok := g.Await(t.Context(), 1, 20_000)
		fixture.Equal(t, ok, true)
		fixture.Equal(t, time.Since(began), time.Second)
	})
}

// expectTurn sends one write as the commands do: it queues for five seconds, and comes again after
// Retry-After, for two minutes.
func (s *service) expectTurn(t *testing.T, caller budget.Caller, size int) {
	t.Helper()
	for refusals := range 20 {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		committed := s.write(ctx, caller, size)
		cancel()
		if committed != nil {
			t.Logf("admitted after %d refusals", refusals)
			return
		}
		time.Sleep(time.Second)
	}
	t.Errorf("a write of %d bytes was refused for two minutes; another caller got %d bytes",
		size, s.committedBy(1))
}

// Each light client has one small write on its way. Together they use a sixth of 100 Mbit/s.
func TestLightCallersDoNotStarveALargeWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(10 * thinLink)
		ctx, stop := context.WithCancel(t.Context())
		for caller := range budget.Caller(72) {
			go func() {
				for ctx.Err() == nil {
					if committed := s.write(ctx, caller+1, 1000); committed != nil {
						<-committed
					}
				}
			}()
			time.Sleep(roundTrip / 72)
		}
		time.Sleep(5 * time.Second)
		s.expectTurn(t, 1000, 1_000_000)
		stop()
		s.expectEmpty(t)
	})
}

func TestACallerWhoRetriesGetsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(thinLink)
		ctx, stop := context.WithCancel(t.Context())
		for caller := range budget.Caller(3) {
			s.flood(ctx, caller+1, 16, 20_000)
		}
		time.Sleep(5 * time.Second)
		s.expectTurn(t, 1000, 1_000_000)
		stop()
		s.expectEmpty(t)
	})
}
