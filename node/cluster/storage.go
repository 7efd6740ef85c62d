// storage.go connects the scrubber with the other nodes, and collects their reports.

package cluster

import (
	"context"
	"encoding/json"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"concordat/consensus/channel"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/ledger/chunk"
	"concordat/node/cluster/peer"
	"concordat/node/serve/historical"
	"concordat/node/storage/scrub"
)

const (
	// maxStorageReport is the largest accepted response to peer.KindStorage.
	maxStorageReport = 16 << 10
	// storageTimeout is how long the nodes of a poll may be silent, and storageTTL how long its
	// result is cached.
	storageTimeout = 2 * time.Second
	storageTTL     = 250 * time.Millisecond
)

// storageCache has the result of the last poll. Its lock is held during a poll.
type storageCache struct {
	sync.Mutex
	reports  []scrub.Report
	polledAt time.Time
}

// FirstSettled returns the first seqno that is neither lost for good nor still left to backfill.
func (p *LedgerReader) FirstSettled() ledger.Seqno {
	if p.isBackfilling() {
		return p.StartupSeqno() + 1
	}
	return p.Lost().Last.Seqno + 1
}

// EntrySources returns a source for each other node that may have old entries.
func (p *LedgerReader) EntrySources() []historical.ReadFunc { return p.backfillReader.EachPeer() }

// AdoptFiles makes the ledger use the files that are in its folders now, up to a seqno.
func (p *LedgerReader) AdoptFiles(upTo ledger.Seqno) error {
	p.rescanArchives()
	return p.cfg.Ledger().Adopt(min(upTo, p.Committed().Seqno))
}

// suspectFiles hands files that a listing could not use to the scrubber.
func (p *LedgerReader) suspectFiles(damaged []*chunk.Error) {
	for _, bad := range damaged {
		if name, ok := chunk.ParseName(filepath.Base(bad.File)); ok && p.cfg.Suspect != nil {
			p.cfg.Suspect(name.First)
		}
	}
}

func (c *Cluster) localStorage() scrub.Report {
	r, files := c.cfg.Storage(), c.cachedLedgerReport()
	r.Whole, r.Copying, r.Elsewhere = files.Whole, files.Copying, c.cfg.ArchivedExternally
	r.Damaged = r.Damaged[:min(len(r.Damaged), scrub.MaxListed)]
	r.IndexHoles = r.IndexHoles[:min(len(r.IndexHoles), scrub.MaxListed)]
	return r
}

func (s peerServer) handleStorage(_ context.Context, _ *channel.Remote, _ peer.Level, _ []byte,
	w peer.ResponseWriter) error {
	if s.cfg.Ledger() == nil {
		return errNoLedger
	}
	text, err := json.Marshal(s.localStorage())
	return writeResponse(w, text, err)
}

// PollStorage implements operator.Node. A node that does not answer keeps its last report, so that
// silence hides no damage.
func (c *Cluster) PollStorage(ctx context.Context) []scrub.Report {
	cache := &c.storage
	cache.Lock()
	defer cache.Unlock()
	if c.cfg.Now().Sub(cache.polledAt).Abs() < storageTTL {
		return cache.reports
	}
	ctx, timer := silence.WithTimeout(context.WithoutCancel(ctx), storageTimeout)
	defer timer.Stop()
	members := c.Members().Members
	reports := make([]scrub.Report, len(members))
	var all sync.WaitGroup
	for i := range members {
		switch m := &members[i]; {
		case m.Row.Status != tables.NodeTrusted:
		case m.ID == c.selfID():
			all.Go(func() { reports[i] = c.localStorage() })
		default:
			all.Go(func() { reports[i] = c.fetchStorage(ctx, peerAddress(m), cache.reports) })
		}
	}
	all.Wait()
	cache.reports = slices.DeleteFunc(reports, func(r scrub.Report) bool { return r.NodeID == "" })
	cache.polledAt = c.cfg.Now()
	return cache.reports
}

func (c *Cluster) fetchStorage(ctx context.Context, a peer.Address,
	earlier []scrub.Report) (r scrub.Report) {
	if c.fetchJSON(ctx, a, peer.KindStorage, maxStorageReport, errTooLong, &r) == nil {
		return r
	}
	for _, last := range earlier {
		if last.NodeID == a.NodeID {
			return last
		}
	}
	return scrub.Report{}
}
