package consensus_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// smallDisk writes half of each write and creates no file while it is full.
type smallDisk struct {
	chunk.FS
	full *atomic.Bool
}

type smallFile struct {
	chunk.File
	full *atomic.Bool
}

func (d smallDisk) Create(name string) (chunk.File, error) {
	if d.full.Load() {
		return nil, syscall.ENOSPC
	}
	f, err := d.FS.Create(name)
	return smallFile{f, d.full}, err
}

func (d smallDisk) Rename(from, to string) error {
	if d.full.Load() {
		return syscall.ENOSPC
	}
	return d.FS.Rename(from, to)
}

func (f smallFile) WriteAt(b []byte, at int64) (int, error) {
	if !f.full.Load() {
		return f.File.WriteAt(b, at)
	}
	n, err := f.File.WriteAt(b[:len(b)/2], at)
	if err == nil {
		err = syscall.ENOSPC
	}
	return n, err
}

// smallDisks makes a cluster with a disk for each node that can be full.
func smallDisks(t *testing.T, nodes int) (c *cluster, full []*atomic.Bool) {
	t.Helper()
	c = newCluster(t, nodes, func(_ uint64, cfg *consensus.Config) {
		f := new(atomic.Bool)
		full = append(full, f)
		cfg.FS = smallDisk{chunk.OS, f}
		// each signature transaction ends a chunk, so that all kinds of steps meet the full disk
		cfg.ChunkSize = 1
	})
	return c, full
}

// When all disks are full at the same moment, no node ends. Acknowledged entries are kept, nothing
// is called committed meanwhile, and all nodes go on by themselves once there is space.
func TestAllDisksAreFullAndThenFreed(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		bubble(t, func(t *testing.T) {
			c, full := smallDisks(t, nodes)
			var x ackedTxs
			stop := c.load(&x)
			time.Sleep(time.Second)
			fill(full, true)
			time.Sleep(5 * time.Second)
			p := c.primary()
			if p == nil {
				t.Fatal("nobody leads while the disks are full")
			}
			view, committed := p.View(), p.Committed()
			id := c.submit("m", "while full", "value")
			time.Sleep(time.Minute)
			for _, m := range c.nodes {
				if !m.DiskFull() || m.Committed().Seqno > committed.Seqno {
					t.Errorf("node %d waits for room: %v; committed %v, and %v before", m.id,
						m.DiskFull(), m.Committed(), committed)
				}
			}
			fill(full, false)
			if err := c.committed(p, id); err != nil || p.View() != view {
				t.Errorf("with room again, in view %d and before in %d: %v", p.View(), view, err)
			}
			stop()
			c.write(1)
			for _, m := range c.nodes {
				c.waitUntil("no node waits", func() bool { return !m.DiskFull() })
			}
			x.check(t, c.primary())
			c.expectAgreement()
		})
	}
}

// An election needs disks too. If the leader is lost while they are full, a new one is elected as
// soon as there is space.
func TestALeaderLostWhileAllDisksAreFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, full := smallDisks(t, 3)
		last := c.write(1)
		p := c.primary()
		fill(full, true)
		c.submit("m", "while full", "value")
		time.Sleep(time.Minute)
		c.net.isolate(p.id, true)
		time.Sleep(time.Minute)
		for _, m := range c.nodes {
			if m != p && m.CanReplicate() {
				t.Errorf("node %d leads without a disk", m.id)
			}
		}
		fill(full, false)
		c.waitForSuccessor(p)
		if next := c.write(1); next.View <= last.View {
			t.Errorf("%v was committed before, %v now", last, next)
		}
		c.net.isolate(p.id, false)
		c.expectAgreement()
	})
}

// One full disk stops no other node, whichever has it. Its node stays, and catches up later.
func TestOneFullDiskStopsNoNode(t *testing.T) {
	for _, leads := range []bool{false, true} {
		bubble(t, func(t *testing.T) {
			c, full := smallDisks(t, 3)
			c.write(1)
			at := 0
			for i, m := range c.nodes {
				if (m == c.primary()) == leads {
					at = i
				}
			}
			m := c.nodes[at]
			full[at].Store(true)
			c.write(10)
			c.waitUntil("the node waits for room and does not lead", func() bool {
				return m.DiskFull() && c.primary() != nil && c.primary() != m
			})
			last := c.write(200)
			if !m.DiskFull() {
				t.Error("it does not wait for room any more")
			}
			full[at].Store(false)
			fixture.NoError(t, c.committed(m, last), "with room again")
			c.expectAgreement()
		})
	}
}

// The bytes that wait for space are bounded. A leader that no other node replaces ends, as after
// any other error of its disk, so that the others can elect one.
func TestAFullDiskIsNotWaitedForWithoutBound(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, full := smallDisks(t, 3)
		c.write(1)
		p := c.primary()
		for i, m := range c.nodes {
			full[i].Store(m == p)
			if m != p {
				m.RefuseLeadership() // it accepts no handover of the leadership
			}
		}
		large := strings.Repeat("x", 4<<20)
		for range 40 {
			c.submit("m", "k", large)
			time.Sleep(100 * time.Millisecond)
		}
		p.mustFail("write the ledger", "no space left")
		c.write(1)
	})
}

// A node that stops does not wait for space for ever.
func TestAFullDiskDoesNotHoldUpAStop(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var full atomic.Bool
		n := start(t, func(c *consensus.Config) { c.FS = smallDisk{chunk.OS, &full} })
		n.wait(t, n.put(t, "m", "k", "v"))
		full.Store(true)
		n.put(t, "m", "k", "lost")
		ctx := timeoutContext(t, 3*time.Second)
		began := time.Now()
		err := n.Stop(ctx)
		if took := time.Since(began); err == nil || took > 4*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
		fixture.Contains(t, fmt.Sprint(err), "transactions pending")
	})
}

func fill(disks []*atomic.Bool, full bool) {
	for _, d := range disks {
		d.Store(full)
	}
}
