package node

import (
	"context"
	"crypto/x509"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/node/cluster/transfer"
	"concordat/node/storage/capacity"
	"concordat/node/storage/snapshots"
)

// snapshotPollInterval is how often the node checks whether to request or copy a snapshot.
const snapshotPollInterval = time.Second

// startBackgroundJobs starts what the operator has chosen: standby, requests for snapshots, their
// copies on a backup, pruning and scrubbing of files, and pruning of pending nodes.
func (n *Node) startBackgroundJobs() {
	c, r := n.opts.Config, n.currentReplica()
	every := func(interval time.Duration, f func(context.Context)) {
		n.goBackground(func(ctx context.Context) { retry.Every(ctx, interval, f) })
	}
	n.goBackground(n.steerLead)
	every(snapshotPollInterval, n.backup.DateEnd)
	every(snapshotPollInterval, n.backup.UpdateJobs)
	every(overlapPollInterval, func(context.Context) { n.certificates.serveAuthority() })
	s := snapshots.Scheduler{
		Ledger: r, Files: &snapshots.Files{Dir: n.opts.snapshotDirs()[0]},
		Submit: func(tx *kv.Tx) (ledger.TxID, error) {
			return r.Submit(tx, consensus.SubmitOptions{ForceSnapshot: true})
		},
		HasCapacity: func() bool {
			return n.appOpen.Load() && n.disks.Status().State < capacity.Reserve &&
				!n.snapshots.InCooldown()
		},
		ByGrowth: c.Snapshots.TxCount == nil,
		Timer: snapshots.IntervalTimer{
			Interval: c.Snapshots.Interval.Duration, MinTx: c.Snapshots.MinTx,
		},
		WriteCopy: n.snapshots.WriteCopy, NewChooser: n.newSnapshotFetcher,
		ServiceStart: func() ledger.Seqno { return n.cluster.Members().ServiceStart },
		Now:          n.opts.Now, Log: n.opts.Log,
	}
	if interval := c.Snapshots.Interval.Duration; interval > 0 {
		every(min(interval, snapshotPollInterval), s.RequestIfDue)
	} else if s.ByGrowth {
		every(snapshotPollInterval, s.RequestIfDue)
	}
	if c.Snapshots.Backup.Enabled {
		every(snapshotPollInterval, s.CopyNewest)
	}
	if c.Cleanup.Enabled() {
		files := &snapshots.Pruner{
			Snapshots: n.opts.snapshotDirs()[0], MaxSnaps: c.Cleanup.Snapshots,
			Downloads: &n.downloads,
			Ledger:    n.opts.resolvePath(c.Ledger.Directory), MaxChunks: c.Cleanup.Chunks,
			Archives: n.opts.archiveDirs(),
			Verify:   n.verifySnapshot, VerifyChunk: n.scrubber.VerifyChunk,
			OnBadSnapshot: n.scrubber.SuspectSnapshot, ServiceKeys: n.serviceKeys,
			Release: r.Release, Log: n.opts.Log,
		}
		if n.archive != nil {
			files.Offload = n.offloadChunks
		}
		every(c.Cleanup.Interval.Duration, files.Prune)
	}
	if n.archive != nil {
		n.goBackground(n.pollArchive)
		every(snapshotPollInterval, n.observeArchivedSnapshot)
	}
	if c.Ledger.ScrubInterval.Duration > 0 {
		n.goBackground(n.scrubber.Run)
	}
	if timeout := c.PendingTimeout.Duration; timeout > 0 {
		n.goBackground(func(ctx context.Context) { n.cluster.PrunePending(ctx, timeout) })
	}
}

// hasFreeSpace reports whether the disk of a folder keeps its reserve with so many more bytes.
func (n *Node) hasFreeSpace(dir string, bytes int64) bool {
	return n.disks.HasFreeSpace(dir, bytes)
}

// verifySnapshot checks a snapshot's file.
func (n *Node) verifySnapshot(path string) error {
	l, err := snapshots.Load(path, 0)
	if err != nil {
		return err
	}
	defer l.Close()
	return l.Verify(n.serviceCert.Load())
}

// newSnapshotFetcher returns a Chooser that copies snapshots of other nodes into this one's folder.
func (n *Node) newSnapshotFetcher() *snapshots.Chooser {
	b := &n.opts.Config.Snapshots.Backup
	return &snapshots.Chooser{
		Dirs:     n.opts.snapshotDirs()[:1],
		FS:       snapshots.KeepReserve(chunk.OS, n.hasFreeSpace),
		Services: []*x509.Certificate{n.serviceCert.Load()},
		MaxSize:  int64(b.MaxSize.Bytes), SizeKey: "snapshots.backup_fetch.max_size",
		Source:   &transfer.PeerSource{Cluster: n.cluster, Self: n.ID()},
		Turn:     &n.fetchTurn,
		Attempts: int(min(b.Attempts, maxFetchAttempts)),
		Interval: b.Interval.Duration, Log: n.opts.Log,
	}
}
