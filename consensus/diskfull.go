package consensus

import (
	"time"

	"concordat/consensus/core"
)

const (
	// diskFullRetryDelay is the delay before a node retries a write to a full disk.
	diskFullRetryDelay = 250 * time.Millisecond
	// maxBacklog bounds the bytes that wait in memory for space on the disk. While all disks are
	// full the backlog stays below it, since sequencing stops before that without commits. A larger
	// backlog means that the others go on without this node, and raft would soon refuse a leader's
	// entries.
	maxBacklog = core.UncommittedBytes * 5 / 4
)

// waitForDiskSpace runs when a write of the ledger files finds the disk full: it waits for
// diskFullRetryDelay, and reports whether to retry. It runs on the append goroutine. For other
// nodes, a waiting node only has a slow disk: it acknowledges nothing, and continues once there is
// space. All nodes have the same ledger, so disks of one size are full at the same time. If each
// node stopped then, the service would be lost.
func (r *Replica) waitForDiskSpace(err error) (retry bool) {
	if !r.started.Load() || r.backlogBytes() > maxBacklog {
		return false
	}
	if !r.diskFull.Swap(true) {
		r.log.Error("the disk is full: this node acknowledges no transactions until there is room for the ledger", "err", err)
	}
	delay := time.NewTimer(diskFullRetryDelay)
	defer delay.Stop()
	select {
	case <-delay.C:
	case <-r.quit:
		return false
	}
	return true
}

// backlogBytes returns the bytes that wait for the append goroutine.
func (r *Replica) backlogBytes() (bytes int) {
	r.withCore(func(*core.Core) {
		for _, w := range r.mu.diskQueue {
			if w.Append != nil {
				bytes += w.Append.Bytes()
			}
		}
	})
	return bytes
}

// clearDiskFull records that a write succeeded.
func (r *Replica) clearDiskFull() {
	if r.diskFull.Load() {
		r.diskFull.Store(false)
		r.log.Info("there is room for the ledger again")
	}
}

// DiskFull reports whether a write of the ledger waits for space on the disk.
func (r *Replica) DiskFull() bool { return r.diskFull.Load() }
