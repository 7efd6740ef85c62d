package node

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"concordat/consensus"
	"concordat/consensus/wellness"
	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/host/outputs"
	"concordat/node/storage/capacity"
)

const (
	// folderProbeInterval is the time between two probes of a folder.
	folderProbeInterval = time.Second
	// snapshotGrace is how long a snapshot in a working folder may keep writers waiting before the
	// flush begins to age. The other nodes make the same snapshot, and are seldom better off.
	snapshotGrace = time.Minute
)

// workMonitor has the ages of the work that consensus does not see.
type workMonitor struct {
	// The probes find a frozen file system while the node has nothing to write there. An idle node
	// would otherwise count for the quorum until the next write.
	ledgerProbe, stateProbe, snapshotsProbe consensus.Stopwatch
	// interpreterProbe runs while no JavaScript interpreter can be made.
	interpreterProbe consensus.Stopwatch
	heldFlush        heldFlush // owned by the goroutine of ticks
}

// heldFlush notices that writers wait for a flush that stands still. No operation of the state's
// disk runs then if a snapshot or a lack of space holds the flush back.
type heldFlush struct {
	flushed ledger.Seqno
	since   time.Time
}

// age returns the age of the flush. It ages at once if the folder of snapshots is frozen, or if a
// primary lacks space that most nodes have. Otherwise it waits at the reserve on purpose, and
// members must still vote.
func (h *heldFlush) age(now time.Time, writersWait bool, flushed ledger.Seqno,
	snapshotsFrozenFor time.Duration, disks capacity.Status) time.Duration {
	lacksSpace := disks.State >= capacity.Reserve
	othersHaveSpace := disks.Service != nil && *disks.Service < capacity.Reserve
	if !writersWait || lacksSpace && !othersHaveSpace || flushed != h.flushed || h.since.IsZero() {
		h.flushed, h.since = flushed, now
	}
	waited := now.Sub(h.since)
	if lacksSpace {
		return waited
	}
	return max(min(waited, snapshotsFrozenFor), waited-snapshotGrace)
}

// shedsUsers reports whether load balancers should send users to other nodes.
func (n *Node) shedsUsers() bool {
	r := n.currentReplica()
	if r == nil {
		return false
	}
	disks := n.disks.Status()
	waitsForSpace := *cmp.Or(disks.Service, &disks.State) >= capacity.Reserve &&
		!n.cluster.IsIsolated() // reads go on then
	return shedsUsers(r.Health(), disks.State) || !n.cluster.HasWorkingPrimary() && !waitsForSpace
}

// shedsUsers makes one exception: if all disks are full, reads must go on.
func shedsUsers(h consensus.Health, space capacity.Level) bool {
	if !h.Own.Stall.Disables() {
		return false
	}
	for _, peer := range h.Peers {
		if !peer.Stall.Disables() {
			return true
		}
	}
	return space < capacity.Reserve
}

// startFolderProbes probes the node's folders until the node ends.
func (n *Node) startFolderProbes() {
	for watch, dir := range map[*consensus.Stopwatch]string{
		&n.work.ledgerProbe:    n.opts.resolvePath(n.opts.Config.Ledger.Directory),
		&n.work.stateProbe:     n.opts.stateDir(""),
		&n.work.snapshotsProbe: n.opts.snapshotDirs()[0],
	} {
		if dir == "" {
			continue
		}
		// To remove a file that is not there changes nothing, and waits for a frozen file system as
		// a write does.
		probe := func() { _ = os.Remove(filepath.Join(dir, ".concordat-probe")) }
		// A stop does not wait for this goroutine, which uses nothing that the stop closes.
		go retry.Every(n.ctx, folderProbeInterval, func(context.Context) { watch.Time(probe) })
	}
}

// checkLedgerFiles keeps the node from counting for entries that its next start would not find.
func (n *Node) checkLedgerFiles(context.Context) {
	restored, err := n.currentReplica().CheckFiles()
	for _, name := range restored {
		n.opts.Log.Warn("another program has removed, moved or replaced the open ledger file, which the node has written again: exclude ledger.directory from jobs that clean up files", "file", name)
	}
	if err != nil {
		n.reportFatal(fmt.Errorf("ledger.directory: %w", err))
	}
}

// probeInterpreters lets a node that can run no script count as stalled. It is then not ready, and
// gives up the lead.
func (n *Node) probeInterpreters(ctx context.Context) {
	n.work.interpreterProbe.Time(func() {
		for !runtime.CanStart() && retry.Sleep(ctx, folderProbeInterval) == nil {
		}
	})
}

// startReplicaProbes starts the probes of a node that takes part in consensus.
func (n *Node) startReplicaProbes() {
	// As with the folders' probes, a stop does not wait for a frozen file system.
	go func() {
		n.checkLedgerFiles(n.ctx) // which learns the folder's identity
		retry.Every(n.ctx, folderProbeInterval, n.checkLedgerFiles)
	}()
	n.goBackground(func(ctx context.Context) {
		retry.Every(ctx, folderProbeInterval, n.probeInterpreters)
	})
}

// workAges implements consensus.Config.Ages.
func (n *Node) workAges() (ages wellness.Ages) {
	w := &n.work
	ages[wellness.Disk], ages[wellness.Flush] = w.ledgerProbe.Age(), w.stateProbe.Age()
	disks := n.disks.Status()
	ages[wellness.Flush] = max(ages[wellness.Flush], w.heldFlush.age(time.Now(),
		n.budget.IsUnflushedNearlyFull(), n.state.Backlog().Flushed, w.snapshotsProbe.Age(), disks))
	if disks.State < capacity.Reserve { // otherwise operations wait for space
		ages[wellness.Flush] = max(ages[wellness.Flush], n.state.OldestDiskOperation())
	}
	ages[wellness.Applying] = w.interpreterProbe.Age()
	ages[wellness.Log] = outputs.LogBelow(n.opts.Log).StallAge()
	return ages
}
