package consensus_test

import (
	"context"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus"
	"concordat/consensus/wellness"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// sickMachine is the disk and the log of one node. Each can hang, and each fails the test if the
// core or a tick waits for it.
type sickMachine struct {
	t                               *testing.T
	writesHang, readsHang, logHangs atomic.Bool
	reads                           atomic.Int64
}

func (m *sickMachine) use(hangs *atomic.Bool) {
	stack := string(debug.Stack())
	for _, frame := range []string{
		"(*Replica).withCore", "(*Replica).unlock", "(*Replica).runClock", "core.(*Core)",
	} {
		if strings.Contains(stack, frame) {
			m.t.Errorf("I/O below %s:\n%s", frame, stack)
		}
	}
	for hangs.Load() {
		time.Sleep(100 * time.Millisecond)
	}
}

func (m *sickMachine) heal() {
	m.writesHang.Store(false)
	m.readsHang.Store(false)
	m.logHangs.Store(false)
}

// Write takes a line of the log.
func (m *sickMachine) Write(line []byte) (int, error) {
	m.use(&m.logHangs)
	return len(line), nil
}

type sickDisk struct {
	chunk.FS
	*sickMachine
}

type sickFile struct {
	chunk.File
	machine *sickMachine
}

func (d sickDisk) Create(name string) (chunk.File, error) {
	d.use(&d.writesHang)
	f, err := d.FS.Create(name)
	return sickFile{f, d.sickMachine}, err
}

func (d sickDisk) Open(name string) (chunk.File, error) {
	d.use(&d.readsHang)
	f, err := d.FS.Open(name)
	return sickFile{f, d.sickMachine}, err
}

func (f sickFile) WriteAt(b []byte, at int64) (int, error) {
	f.machine.use(&f.machine.writesHang)
	return f.File.WriteAt(b, at)
}

func (f sickFile) ReadAt(b []byte, at int64) (int, error) {
	f.machine.reads.Add(1)
	f.machine.use(&f.machine.readsHang)
	return f.File.ReadAt(b, at)
}

// sickCluster makes three nodes that keep little of the ledger in memory. The first one leads.
func sickCluster(t *testing.T) (c *cluster, machines []*sickMachine) {
	c = newCluster(t, 3, func(_ uint64, cfg *consensus.Config) {
		m := &sickMachine{t: t}
		machines = append(machines, m)
		cfg.FS, cfg.TailBytes = sickDisk{chunk.OS, m}, 1
		cfg.Log = slog.New(slog.NewTextHandler(m, nil))
	})
	t.Cleanup(func() {
		for _, m := range machines {
			m.heal()
		}
	})
	c.write(1)
	fixture.Equal(t, c.primary().id, 1, "the primary")
	return c, machines
}

func TestAPrimaryGivesWayWhileItsDiskAndItsLogHang(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, machines := sickCluster(t)
		sick := c.nodes[0]
		machines[0].logHangs.Store(true)
		machines[0].writesHang.Store(true)
		written := c.write(1)
		time.Sleep(2 * sick.Health().Timeout)
		if p := c.primary(); p == nil || p == sick {
			t.Fatal("no other node leads")
		}
		fixture.Equal(t, sick.Health().Own.Stall.Part, wellness.Disk)
		fixture.Equal(t, c.primary().TxStatus(written), "Committed")
		machines[0].heal()
		time.Sleep(time.Second)
		fixture.Equal(t, sick.Health().Own.Stall, wellness.Stall{})
		c.expectAgreement()
	})
}

func TestCommitsGoOnWhileAReadForALaggingNodeHangs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, machines := sickCluster(t)
		c.net.isolate(3, true)
		for range 20 {
			c.write(5)
		}
		view, reads := c.nodes[0].View(), machines[0].reads.Load()
		machines[0].readsHang.Store(true)
		c.net.isolate(3, false)
		for range 10 {
			time.Sleep(time.Second)
			fixture.Equal(t, c.write(1).View, view, "the view of a write")
		}
		fixture.Equal(t, c.nodes[0].Health().Own.Stall.Part, wellness.Disk)
		machines[0].heal()
		c.expectAgreement()
		if machines[0].reads.Load() == reads {
			t.Error("the primary has read no file")
		}
	})
}

func TestAPrimaryOnStandbyHandsOver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, _ := sickCluster(t)
		time.Sleep(time.Second)
		c.nodes[0].SetStandby(true)
		fixture.Equal(t, c.nodes[0].Health().Own.Standby, true)
		c.waitForSuccessor(c.nodes[0])
		c.expectAgreement()
	})
}

func TestAStoppingPrimaryHandsOverToANodeOnStandby(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, _ := sickCluster(t)
		time.Sleep(time.Second)
		first := c.nodes[0]
		for _, n := range c.nodes[1:] {
			n.SetStandby(true)
			first.ObserveNotice(n.id, n.NoticeFor(first.id))
		}
		fixture.Fails(t, first.Transfer(context.Background(), 0), consensus.ErrTransfer,
			"a primary that stays keeps the lead")
		fixture.Check(t, first.Stop(context.Background()))
		if c.nodes[1].Role() != "Leader" && c.nodes[2].Role() != "Leader" {
			t.Error("the service has no primary")
		}
	})
}
