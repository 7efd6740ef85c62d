package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
)

func TestThreeAndFiveNodesAgree(t *testing.T) {
	for _, n := range []int{3, 5} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster(t, n, nil)
				var wg sync.WaitGroup
				for g := range 4 {
					wg.Go(func() {
						for i := range 100 {
							c.submit("m", fmt.Sprint(g, i), fmt.Sprint(g*i))
						}
					})
				}
				wg.Wait()
				last := c.write(1)
				for _, m := range c.nodes {
					fixture.Check(t, c.committed(m, last), "node", m.id)
					fixture.Equal(t, m.value("m", "3 99"), "297", "node", m.id)
					fixture.Equal(t, m.TxStatus(last), "Committed", "node", m.id, "calls", last)
				}
				c.expectAgreement()
			})
		})
	}
}

// All nodes are told to stop at once, in any order. Each ends without an error, and none waits
// longer than an election for a node that is gone.
func TestAllNodesStopAtOnce(t *testing.T) {
	for _, first := range []uint64{1, 2} {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster(t, 2, nil)
				c.write(5)
				other := 3 - first
				begin := time.Now()
				var wg sync.WaitGroup
				for _, id := range []uint64{first, other} {
					m := c.nodes[id-1]
					m.stopped.Store(true)
					m.RefuseLeadership()
					wg.Go(func() { stopCleanly(t, m) })
				}
				wg.Wait()
				if d := time.Since(begin); d > 1100*time.Millisecond { // an election timeout is 1 s
					t.Errorf("it took %v", d)
				}
			})
		})
	}
}

// The last node of a group leads no others, and has no transaction that a client was told is
// committed.
func TestTheLastNodeStops(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		c.write(5)
		first, last := c.primary(), c.follower()
		first.stopped.Store(true)
		stopCleanly(t, first)
		if last.Leader() != last.id {
			t.Fatalf("the leadership was not handed over: %d leads", last.Leader())
		}
		begin := time.Now()
		last.stopped.Store(true)
		stopCleanly(t, last)
		if d := time.Since(begin); d > 1100*time.Millisecond { // an election timeout is 1 s
			t.Errorf("it took %v", d)
		}
	})
}

// stopCleanly stops a replica, which must end without an error.
func stopCleanly(t *testing.T, m *member) {
	t.Helper()
	fixture.NoError(t, m.Stop(timeoutContext(t, 10*time.Second)), "node", m.id)
	fixture.NoError(t, m.store.Close())
}

// The network loses, repeats and delays messages.
func TestNodesAgreeOverABadNetwork(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.net.set(func() { c.net.loss, c.net.double, c.net.delay = 0.1, 0.1, 30*time.Millisecond })
		for range 20 {
			c.write(10)
		}
		c.net.set(func() { c.net.loss, c.net.double, c.net.delay = 0, 0, 0 })
		c.expectAgreement()
	})
}

// ackedTxs has the transactions that were reported to clients as committed.
type ackedTxs struct {
	sync.Mutex
	ids []ledger.TxID
}

func (x *ackedTxs) add(id ledger.TxID) {
	x.Lock()
	defer x.Unlock()
	x.ids = append(x.ids, id)
}

// load writes until it is stopped, and records what was called committed.
func (c *cluster) load(x *ackedTxs) (stop func()) {
	quit := make(chan struct{})
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-quit:
					return
				default:
				}
				p := c.primary()
				if p == nil {
					time.Sleep(time.Millisecond) // there is no primary yet
					continue
				}
				id, err := p.try("m", fmt.Sprint(g, i%50), string(random(200)),
					consensus.SubmitOptions{})
				if err == nil && c.committed(p, id) == nil {
					x.add(id)
				}
				time.Sleep(20 * time.Millisecond) // in a bubble time passes only while all wait
			}
		})
	}
	return func() {
		close(quit)
		wg.Wait()
	}
}

// Everything that was called committed is in the ledger of every node, whichever leads.
func (x *ackedTxs) check(t *testing.T, m *member) {
	t.Helper()
	for _, id := range x.ids {
		if got := m.TxStatus(id); got != "Committed" {
			t.Errorf("node %d calls %v %s, which was called committed", m.id, id, got)
		}
	}
	if len(x.ids) == 0 {
		t.Error("nothing was committed")
	}
}

func TestLeadersAreCutOffUnderLoad(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		var x ackedTxs
		stop := c.load(&x)
		for range 4 {
			time.Sleep(200 * time.Millisecond) // of load
			old := c.primary()
			c.net.isolate(old.id, true)
			c.waitUntil("another node leads", func() bool {
				p := c.primary()
				return p != nil && p != old && !old.CanReplicate()
			})
			time.Sleep(200 * time.Millisecond) // of load
			c.net.isolate(old.id, false)
			c.waitUntil("the old leader follows", func() bool {
				p := c.primary()
				return p != nil && old.Leader() == p.id
			})
		}
		stop()
		last := c.write(1)
		for _, m := range c.nodes {
			fixture.Check(t, c.committed(m, last))
			x.check(t, m)
		}
		c.expectAgreement()
	})
}

// Transactions that a leader did not replicate are lost with its leadership, and reported as
// Invalid.
func TestALostTransactionIsInvalid(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.primary()
		c.net.isolate(old.id, true)
		lost := old.put(t, "m", "lost", "value")
		waits := make(chan error, 1)
		go func() { waits <- c.committed(old, lost) }()
		c.waitForSuccessor(old)
		c.waitUntil("the old one does not any more", func() bool { return !old.CanReplicate() })
		fixture.Fails(t, old.writeError("m", "k", ""),
			consensus.ErrNotPrimary, "who lost authority answers")
		c.write(1)
		c.net.isolate(old.id, false)
		fixture.Fails(t, <-waits, consensus.ErrInvalid, "who waits for what was lost is told")
		fixture.Equal(t, old.value("m", "lost"), "", "the state")
		c.expectAgreement()
	})
}

func TestAHandoverThatHangsLeavesTimeToStop(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.write(1)
		p := c.primary()
		c.net.isolate(p.id, true)
		fixture.Check(t, p.Stop(timeoutContext(t, 100*time.Millisecond)))
	})
}

func TestStopTransfersLeadership(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 5, nil)
		var x ackedTxs
		stop := c.load(&x)
		for range 2 {
			time.Sleep(200 * time.Millisecond) // of load
			old := c.primary()
			view, from := old.View(), time.Now()
			old.stop()
			if p := c.primary(); p == nil || p.View() != view+1 ||
				time.Since(from) > 500*time.Millisecond {
				t.Fatalf("%v after node %d stopped, %v leads", time.Since(from), old.id, p)
			}
		}
		stop()
		x.check(t, c.primary())
		c.expectAgreement()
	})
}

func TestTransfer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		ctx := context.Background()
		for range 3 {
			for _, to := range c.nodes {
				p := c.primary()
				if p == to {
					continue
				}
				deposed := make(chan error, 1)
				go func() { deposed <- p.WaitDeposed(ctx) }()
				synctest.Wait()
				if len(deposed) > 0 {
					t.Errorf("%d is deposed while it leads: %v", p.id, <-deposed)
				}
				fixture.Check(t, p.Transfer(ctx, to.id))
				fixture.NoError(t, <-deposed, "waiting for the end of the leadership")
				if p.CanReplicate() || p.Leader() != to.id {
					t.Errorf("%d leads, not %d", p.Leader(), to.id)
				}
				fixture.Fails(t, p.Transfer(ctx, 0), consensus.ErrNotPrimary, "a follower answers")
				c.write(3)
			}
		}
		p := c.primary()
		for _, m := range c.nodes {
			if m != p {
				c.net.isolate(m.id, true)
				fixture.Fails(t, p.Transfer(ctx, m.id), consensus.ErrTransfer,
					"a transfer to a node that is cut off")
				if !p.CanReplicate() {
					t.Error("it does not lead on")
				}
				c.net.isolate(m.id, false)
				break
			}
		}
		c.expectAgreement()
	})
}

func TestSoleVoterCannotTransfer(t *testing.T) {
	n := start(t, nil)
	if err := n.Transfer(context.Background(), 0); !errors.Is(err, consensus.ErrTransfer) ||
		!n.CanReplicate() {
		t.Errorf("%v", err)
	}
	fixture.Returns(n.ReadIndex(context.Background()))(t, n.Committed().Seqno)
	if g := n.Group(); len(g.Voters) != 1 || g.Joint() || len(n.Peers()) != 0 {
		t.Errorf("%v", g)
	}
}

func TestLinearizableReads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for i := range 20 {
			last := c.write(1)
			for _, m := range c.nodes {
				at, err := m.ReadIndex(context.Background())
				if err != nil || at < last.Seqno {
					t.Fatalf("round %d: node %d reads at %d, and %v was committed before: %v", i,
						m.id, at, last, err)
				}
				if m.Committed().Seqno < at {
					t.Errorf("node %d is told to read at %d, of which it has %v",
						m.id, at, m.Committed())
				}
			}
		}
		old := c.primary()
		c.net.isolate(old.id, true)
		ctx := timeoutContext(t, 5*time.Second)
		done := make(chan struct{})
		go func() {
			defer close(done)
			if at, err := old.ReadIndex(ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a leader that nobody hears reads at %d, %v", at, err)
			}
		}()
		c.waitForSuccessor(old)
		last := c.write(1)
		<-done
		c.net.isolate(old.id, false)
		at, err := old.ReadIndex(context.Background())
		if err != nil || at < last.Seqno {
			t.Errorf("after it came back it reads at %d: %v", at, err)
		}
		c.expectAgreement()
	})
}

func TestJoinAndRemoveUnderLoad(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var groups atomic.Int64
		c := newCluster(t, 3, func(_ uint64, cfg *consensus.Config) {
			cfg.OnGroup = func(consensus.Group) { groups.Add(1) }
		})
		var x ackedTxs
		stop := c.load(&x)
		c.join()
		time.Sleep(200 * time.Millisecond) // of load
		leaver := c.primary()
		c.vote(leaver.id, "no")
		c.waitForSuccessor(leaver)
		stop()
		p := c.primary()
		if g := p.Group(); g.Has(leaver.id) || len(g.Voters) != 3 || g.Joint() {
			t.Errorf("the group is %v", g)
		}
		if leaver.CanReplicate() || leaver.Role() == "Leader" {
			t.Errorf("who was removed is %s", leaver.Role())
		}
		c.waitUntil("the leader hears all", func() bool {
			peers := p.Peers()
			for _, s := range peers {
				if s.Match < p.Committed().Seqno || s.SilentTicks > 5 || s.Fetching {
					return false
				}
			}
			return len(peers) == 2
		})
		x.check(t, p)
		c.expectAgreement()
		if groups.Load() < 10 {
			t.Errorf("changes of the group were told %d times", groups.Load())
		}
	})
}

func TestChangesWaitForEachOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		p := c.primary()
		change := func(id uint64,
			vote string) error {
			return p.writeError(nodesTable, rowKey(id), vote)
		}
		other := c.follower().id
		fixture.Check(t, change(other, "no"))
		fixture.Fails(t, change(p.id, "no"), consensus.ErrReconfiguring,
			"a second change is answered")
		c.waitUntil("it is done", func() bool { return !p.Group().Has(other) })
		for _, m := range c.nodes {
			if m != p && m.id != other {
				c.net.isolate(m.id, true)
			}
		}
		time.Sleep(5 * time.Second) // the leader stops leading, or notices silent nodes
		err := change(other, "yes")
		if !errors.Is(err, refusal.ErrWouldStall) && !errors.Is(err, consensus.ErrNotPrimary) {
			t.Errorf("without a majority: %v", err)
		}
	})
}

// bubble runs a test in virtual time: elections take no real time, and a busy machine delays no
// timer.
var bubble = synctest.Test
