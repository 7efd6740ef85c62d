//go:build integration

package robustness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/robustness/workload"
)

// fault is one kind of fault, including its end.
type fault string

// Faults. The leader is the primary at the time when the fault begins.
const (
	killLeader    fault = "kill the leader, replace it"
	killBackup    fault = "kill a backup, replace it"
	pauseLeader   fault = "stop the leader for a while"
	pauseBackup   fault = "stop a backup for a while"
	pauseMost     fault = "stop all but one for a while"
	pauseLong     fault = "stop the leader for half a minute"
	isolateLeader fault = "cut the leader off"
	isolateBackup fault = "cut a backup off"
	muteLeader    fault = "nobody hears the leader, it hears all"
	deafLeader    fault = "the leader hears nobody, all hear it"
	split         fault = "a minority with the leader is cut off"
	triangle      fault = "two backups do not reach each other and one not the leader"
	flapping      fault = "the leader's links come and go"
	delays        fault = "every link is slow"
	killInCut     fault = "kill the leader while a backup is cut off, replace it"
	slowLeader    fault = "the leader's disk is slow"
	slowBackup    fault = "a backup's disk is slow"
	fullLeader    fault = "the leader's disk is full for a while"
	fullBackup    fault = "a backup's disk is full for a while"
	fullAll       fault = "all disks are full for a while"
	brokenLeader  fault = "the leader's disk fails fsync, replace it"
)

var everyFault = []fault{
	killLeader, killBackup, pauseLeader, pauseBackup, pauseMost, pauseLong, isolateLeader,
	isolateBackup, muteLeader, deafLeader, split, triangle, flapping,
	delays, killInCut, slowLeader, slowBackup, fullLeader, fullBackup, fullAll, brokenLeader,
}

// application is what a service runs. It cannot have both.
type application int

const (
	registerApp application = iota
	builtinLedger
)

// faultPlan has the faults of one history.
type faultPlan struct {
	nodes  int
	app    application
	faults []fault
}

// plans are the histories that always run. Together they have every fault.
var plans = []faultPlan{
	{3, registerApp, []fault{killLeader, isolateLeader, pauseBackup, slowLeader, fullAll}},
	{3, registerApp, []fault{muteLeader, pauseLong, killBackup, delays}},
	{3, registerApp, []fault{fullLeader, deafLeader, flapping, slowBackup}},
	{5, registerApp, []fault{split, killLeader, triangle, fullBackup}},
	{5, registerApp, []fault{isolateLeader, brokenLeader, pauseMost, isolateBackup}},
	{3, registerApp, []fault{killLeader, pauseLeader, isolateLeader, killInCut, muteLeader}},
	{3, builtinLedger, []fault{killLeader, isolateLeader, pauseLeader, isolateBackup}},
}

func TestEveryFaultIsPlanned(t *testing.T) {
	planned := map[fault]bool{}
	for i, p := range plans {
		if len(p.faults) < 4 {
			t.Errorf("plan %d has %d faults", i, len(p.faults))
		}
		for _, f := range p.faults {
			planned[f] = true
		}
	}
	for _, f := range everyFault {
		if !planned[f] {
			t.Errorf("no plan has %q", f)
		}
	}
}

// choosePlan returns the plan of a history. Those without one get a random plan.
func choosePlan(i int, r *rand.Rand) faultPlan {
	if i < len(plans) {
		return plans[i]
	}
	p := faultPlan{nodes: 3 + 2*r.IntN(2)}
	for range 4 + r.IntN(4) {
		p.faults = append(p.faults, everyFault[r.IntN(len(everyFault))])
	}
	if r.IntN(4) == 0 {
		p.app = builtinLedger
	}
	return p
}

// faultInjector causes faults in a service.
type faultInjector struct {
	t *testing.T
	c *testcluster.Cluster
	r *rand.Rand
	l *workload.Clients
}

// unit is the unit of times in this file.
func (b *faultInjector) unit() time.Duration { return b.c.ElectionTimeout() }

// injectAndRecover causes one fault, ends it, and waits until the service has recovered.
func (b *faultInjector) injectAndRecover(ctx context.Context, f fault) error {
	leader, err := b.c.WaitHealthy(ctx)
	if err != nil {
		return err
	}
	var backups []*sandbox.Node
	for _, n := range b.c.Nodes() {
		if n != leader {
			backups = append(backups, n)
		}
	}
	b.r.Shuffle(len(backups), func(i, j int) { backups[i], backups[j] = backups[j], backups[i] })
	started := time.Now()
	if err := b.injectFault(ctx, f, leader, backups); err != nil {
		return fmt.Errorf("%s: %w", f, err)
	}
	over := time.Now()
	now, err := b.c.WaitHealthy(ctx)
	if err != nil {
		return fmt.Errorf("after %q: %w", f, err)
	}
	b.t.Logf("%-55s node %d led, node %d leads; took %.1f s and %.1f s to recover", f, leader.Index,
		now.Index, over.Sub(started).Seconds(), time.Since(over).Seconds())
	return nil
}

func (b *faultInjector) injectFault(ctx context.Context, f fault, leader *sandbox.Node,
	backups []*sandbox.Node) error {
	switch f {
	case killLeader:
		return b.kill(ctx, leader)
	case killBackup:
		return b.kill(ctx, backups[0])
	case killInCut:
		return b.killInCut(ctx, leader, backups)
	case pauseLeader:
		return b.pause(b.pauseLength(), leader)
	case pauseBackup:
		return b.pause(b.pauseLength(), backups[0])
	case pauseMost:
		return b.pause(b.pauseLength(), append(backups[1:len(backups):len(backups)], leader)...)
	case pauseLong:
		return b.pause(30*time.Second, leader)
	case slowLeader:
		return b.slowDisk(leader)
	case slowBackup:
		return b.slowDisk(backups[0])
	case fullLeader:
		return b.fillDisks(leader)
	case fullBackup:
		return b.fillDisks(backups[0])
	case fullAll:
		return b.fillDisks(append(backups, leader)...)
	case brokenLeader:
		return b.breakDisk(ctx, leader, func() { b.c.Disk(leader).Break() })
	}
	return b.disruptNetwork(ctx, f, leader, backups)
}

func (b *faultInjector) kill(ctx context.Context, n *sandbox.Node) error {
	b.c.Kill(n)
	_, err := b.c.Replace(ctx, n)
	return err
}

// killInCut leaves no majority of three nodes until the cut heals. Of five it leaves the smallest
// majority, which may lack entries that the others have.
func (b *faultInjector) killInCut(ctx context.Context, leader *sandbox.Node,
	backups []*sandbox.Node) error {
	for _, n := range backups[1:] {
		b.c.Net.Cut(backups[0].Index, n.Index)
		b.c.Net.Cut(n.Index, backups[0].Index)
	}
	b.c.Kill(leader)
	time.Sleep(b.unit() * 5 / 2)
	b.c.Net.HealAll()
	_, err := b.c.Replace(ctx, leader)
	return err
}

// pauseLength returns more than two election timeouts, so that the others elect a primary if there
// are enough of them.
func (b *faultInjector) pauseLength() time.Duration {
	if *pauseTime != 0 {
		return *pauseTime
	}
	return b.unit() * 5 / 2
}

func (b *faultInjector) pause(length time.Duration, nodes ...*sandbox.Node) error {
	for _, n := range nodes {
		if err := b.c.Pause(n); err != nil {
			return err
		}
	}
	time.Sleep(length)
	for _, n := range nodes {
		if err := b.c.Resume(n); err != nil {
			return err
		}
	}
	return nil
}

// slowSync is how much longer each fsync takes. Several signatures wait meanwhile.
const slowSync = 300 * time.Millisecond

func (b *faultInjector) slowDisk(n *sandbox.Node) error {
	d := b.c.Disk(n)
	before := d.Slowed()
	d.Slow(slowSync)
	time.Sleep(2 * b.unit())
	d.Slow(0)
	if d.Slowed() == before {
		return fmt.Errorf("the slow disk of node %d was never used", n.Index)
	}
	return nil
}

// fillDisks fills the disks of nodes for a while. The nodes must wait for free space, and then
// continue.
func (b *faultInjector) fillDisks(nodes ...*sandbox.Node) error {
	refused := func() (n int64) {
		for _, node := range nodes {
			n += b.c.Disk(node).Refused()
		}
		return n
	}
	before := refused()
	for _, n := range nodes {
		b.c.Disk(n).Fill()
	}
	time.Sleep(3 * b.unit())
	met := refused() - before
	for _, n := range nodes {
		b.c.Disk(n).Repair()
		if !n.Alive() {
			return fmt.Errorf("node %d ended since its disk was full: %w", n.Index, n.Err())
		}
	}
	if met == 0 {
		return errors.New("nobody met a full disk")
	}
	return nil
}

// brokenDiskTimeout bounds how long a node may run on a disk that fails.
const brokenDiskTimeout = 30 * time.Second

// breakDisk makes a node's disk fail for good. A node that cannot rely on its disk must end by
// itself.
func (b *faultInjector) breakDisk(ctx context.Context, n *sandbox.Node, how func()) error {
	how()
	select {
	case <-n.Exited():
	case <-time.After(brokenDiskTimeout):
		return fmt.Errorf("node %d still runs, %s after its disk began to fail", n.Index,
			brokenDiskTimeout)
	}
	if b.c.Disk(n).Refused() == 0 {
		return fmt.Errorf("node %d ended before its disk failed", n.Index)
	}
	if n.Err() == nil {
		return fmt.Errorf("node %d ended as if all were well", n.Index)
	}
	_, err := b.c.Replace(ctx, n)
	return err
}

// disruptNetwork cuts or delays links for three election timeouts, and also makes some connections
// fail.
func (b *faultInjector) disruptNetwork(ctx context.Context, f fault, leader *sandbox.Node,
	backups []*sandbox.Node) error {
	net := b.c.Net
	pair := func(a, z *sandbox.Node, there, back bool) {
		if there {
			net.Cut(a.Index, z.Index)
		}
		if back {
			net.Cut(z.Index, a.Index)
		}
	}
	switch f {
	case isolateLeader, muteLeader, deafLeader:
		for _, n := range backups {
			pair(leader, n, f != deafLeader, f != muteLeader)
		}
	case isolateBackup:
		for _, n := range append(backups[1:len(backups):len(backups)], leader) {
			pair(backups[0], n, true, true)
		}
	case split:
		minority := append(backups[:(len(backups)-1)/2:(len(backups)-1)/2], leader)
		for _, a := range minority {
			for _, z := range backups[(len(backups)-1)/2:] {
				pair(a, z, true, true)
			}
		}
	case triangle:
		pair(backups[0], backups[1], true, true)
		pair(backups[0], leader, true, true)
	case flapping:
		b.flap(leader, backups)
	case delays:
		b.delayAll(append(backups, leader))
	default:
		return fmt.Errorf("nobody knows how to do this")
	}
	end := time.Now().Add(3 * b.unit())
	if f == isolateLeader {
		if err := b.l.ProbeCut(ctx, leader, backups[0]); err != nil {
			return err
		}
	}
	time.Sleep(time.Until(end))
	if b.r.IntN(2) == 0 {
		for _, n := range backups {
			net.Reset(leader.Index, n.Index)
		}
	}
	net.HealAll()
	return nil
}

// flap cuts and heals the primary's links, at intervals of about a heartbeat.
func (b *faultInjector) flap(leader *sandbox.Node, backups []*sandbox.Node) {
	for end := time.Now().Add(3 * b.unit()); time.Now().Before(end); {
		n := backups[b.r.IntN(len(backups))]
		b.c.Net.Cut(leader.Index, n.Index)
		time.Sleep(b.unit() / time.Duration(2+b.r.IntN(10)))
		if b.r.IntN(3) == 0 {
			b.c.Net.Reset(leader.Index, n.Index)
		}
		b.c.Net.HealAll()
		time.Sleep(b.unit() / time.Duration(2+b.r.IntN(10)))
	}
}

func (b *faultInjector) delayAll(nodes []*sandbox.Node) {
	for _, x := range nodes {
		for _, y := range nodes {
			b.c.Net.Delay(x.Index, y.Index, time.Duration(20+b.r.IntN(60))*time.Millisecond)
		}
	}
}
