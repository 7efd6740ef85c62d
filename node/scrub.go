package node

import (
	"context"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/node/storage/capacity"
	"concordat/node/storage/scrub"
	"concordat/node/storage/snapshots"
)

// newScrubber returns what reads this node's old files again.
func (n *Node) newScrubber() *scrub.Scrubber {
	c := n.opts.Config
	dirs := append([]string{n.opts.resolvePath(c.Ledger.Directory)}, n.opts.archiveDirs()...)
	return scrub.New(scrub.Config{
		Ledger: scrub.Ledger{
			Dirs: dirs, Archive: n.archive, FS: snapshots.KeepReserve(chunk.OS, n.hasFreeSpace),
			First: n.cluster.FirstSettled, AllowsGaps: !c.Command.Join.FetchLedger,
			Verify: n.history.VerifyFile, Peers: n.cluster.EntrySources,
			IsDiskLow: func() bool { return n.disks.Status().State >= capacity.Low },
			Adopt: func(upTo ledger.Seqno) error {
				defer n.index.Retry()
				return n.cluster.AdoptFiles(upTo)
			},
		},
		Snapshots: scrub.Snapshots{
			Dir: n.opts.snapshotDirs()[0], NewChooser: n.newSnapshotFetcher,
			Required: n.archive != nil || !c.Command.Join.FetchLedger,
		},
		Interval: c.Ledger.ScrubInterval.Duration, Percent: c.Ledger.ScrubPercent, Log: n.opts.Log,
	})
}

// suspectEntry is for the parts of the node that are made before the scrubber.
func (n *Node) suspectEntry(s ledger.Seqno) { n.scrubber.Suspect(s) }

// Storage implements monitor.Node. It reads only memory, and leaves out whether the ledger is
// whole.
func (n operatorView) Storage() scrub.Report {
	index := n.index.Status()
	r := scrub.Report{
		NodeID: n.ID(), Damaged: n.scrubber.Damaged(), IndexLag: index.Lag,
		Backup: n.backup.Newest(n.cluster.Committed().Seqno), BackupEnd: n.backup.End(),
		BackupJobs: n.backup.Jobs(),
	}
	for _, name := range n.endpoints.LostModelFiles() {
		r.Damaged = append(r.Damaged, scrub.File{Name: name, Place: scrub.InModels})
	}
	for _, hole := range index.Holes {
		r.IndexHoles = append(r.IndexHoles, [2]ledger.Seqno{hole.First, hole.Last})
	}
	return r
}

// ObserveBackup implements operator.Node.
func (n operatorView) ObserveBackup(ctx context.Context, last, snapshot ledger.Seqno) error {
	// The primary may have told of a later commit.
	n.backup.ObserveEnd(min(last, n.state.Head().Seqno))
	return n.backup.Observe(ctx, snapshot, false)
}

// ObserveBackupJob implements operator.Node.
func (n operatorView) ObserveBackupJob(job scrub.BackupJob) (wasKnown bool) {
	// This node may lag, so the run's word counts. A retirement must outrank each earlier run.
	if job.IsRetired {
		job.Last = n.state.Head().Seqno
	}
	return n.backup.ObserveJob(job)
}

// ObserveEmptyBackup implements operator.Node.
func (n operatorView) ObserveEmptyBackup(job scrub.BackupJob, hasRun bool) (wasKnown bool) {
	return n.backup.ObserveEmptyPlace(job, hasRun, n.opts.Now())
}

func (n *Node) isMember(id string) bool {
	tx := n.state.Begin()
	defer tx.Release()
	return slices.Contains(tables.MemberCerts.Keys(tx), id)
}

// observeArchivedSnapshot takes the backup's newest snapshot from the archive's last list.
func (n *Node) observeArchivedSnapshot(ctx context.Context) {
	seqno, told := n.archive.NewestSnapshot()
	if told && n.backup.Observe(ctx, seqno, true) != nil {
		_ = retry.Sleep(ctx, archivePollInterval) // the caller checks ctx
	}
}
