package node

import (
	"context"
	"time"

	"concordat/consensus"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/node/cluster/transfer"
	"concordat/node/storage/archive"
)

const (
	// archivePollInterval is how often the node checks that the archive still has its files.
	archivePollInterval = time.Minute
	// archiveSlotTimeout bounds how long a follower's request waits for its turn at the archive.
	archiveSlotTimeout = 10 * time.Second
	// entryOverhead is more than an entry adds to its transaction.
	entryOverhead = 1 << 20
)

// openArchive returns the archive of ledger.archive_url, nil if there is none.
func (n *Node) openArchive() *archive.Archive {
	url := n.opts.Config.Ledger.ArchiveURL
	if url == "" {
		return nil
	}
	return archive.New(n.ctx, archive.Config{
		URL: url, Now: n.opts.Now, Log: n.opts.Log,
		// a node holds a transaction several times over while it accepts it
		MaxEntry: int(min(consensus.MaxTxBytes+entryOverhead, n.budget.Plan.Total/4)),
	})
}

// pollArchive keeps the list of the archive's files current, and retries sooner after a failure.
// The end of ctx lets a listing finish, or it would count as one.
func (n *Node) pollArchive(ctx context.Context) {
	backoff := retry.Backoff{Min: time.Second, Max: archivePollInterval}
	for delay := time.Duration(0); retry.Sleep(ctx, delay) == nil; {
		if delay = archivePollInterval; n.archive.Refresh(n.ctx) != nil { // it warns
			delay = backoff.Next()
		} else {
			backoff.Reset()
		}
	}
}

// lacksEntry reports whether an old entry is in none of this node's files.
func (n *Node) lacksEntry(s ledger.Seqno) bool {
	r := n.currentReplica()
	return r != nil && r.Lacks(s)
}

// isOnlyArchived reports whether the archive has an entry, and this node does not.
func (n *Node) isOnlyArchived(s ledger.Seqno) bool {
	return n.archive != nil && n.archive.Has(s) && n.lacksEntry(s)
}

// offloadChunks removes those of some ledger files that the archive has.
func (n *Node) offloadChunks(ctx context.Context, files []chunk.Name,
	mayRemove func(chunk.Name) bool) {
	dir := n.opts.resolvePath(n.opts.Config.Ledger.Directory)
	n.archive.Offload(ctx, dir, files, n.currentReplica(), mayRemove)
}

// fetchDistantEntries returns entries for a follower that this node does not have.
func (n *Node) fetchDistantEntries(first, last ledger.Seqno, maxBytes int) ([][]byte, error) {
	ctx, cancel := context.WithTimeout(n.ctx, archiveSlotTimeout)
	defer cancel()
	return n.history.Entries(ctx, first, last, maxBytes)
}

// backfillSource returns the part of the ledger before the snapshot that this node must have
// itself. With an archive it waits until it knows where that ends.
func (n *Node) backfillSource(ctx context.Context) (transfer.BackfillSource, error) {
	if n.archive == nil {
		return n.cluster, nil
	}
	end, err := n.history.ArchiveEnd(ctx, n.cluster.Lost(), n.cluster.StartupSeqno())
	return afterArchive{n.cluster, end}, err
}

// afterArchive is the ledger after the end of the archive.
type afterArchive struct {
	transfer.BackfillSource
	end prefix.Origin
}

// Lost implements transfer.BackfillSource: no node needs to have the ledger up to there.
func (a afterArchive) Lost() prefix.Origin { return a.end }
