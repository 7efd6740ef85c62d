package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
	"concordat/node/serve/historical"
)

// LedgerReader reads the committed ledger. Entries that this node lacks come from other nodes.
// While the node has no ledger yet, it has nothing to read.
type LedgerReader struct {
	cfg      *Config
	nodes    *Nodes
	channels *Channels
	// startup is the seqno of the snapshot that this node started from, 0 for none.
	startup     atomic.Uint64
	groupReader historical.RemoteSource
	// backfillReader also reads from nodes that left the group. It is for backfill of the ledger
	// before the snapshot.
	backfillReader historical.RemoteSource
	backfilled     atomic.Bool // backfill is complete and verified
	coverage       membership.LedgerCoverage
	storage        storageCache
	// wholeCache has the last result of localLedgerReport, and its expiry.
	wholeCache struct {
		sync.Mutex
		report membership.LedgerReport
		until  time.Time
	}
}

func (p *LedgerReader) initReaders(n *Nodes, c *Channels) {
	p.nodes, p.channels = n, c
	p.bindReader(&p.groupReader, c.peerAddresses)
	p.bindReader(&p.backfillReader, p.sourceAddresses)
	p.coverage.FetchReport, p.coverage.Now, p.coverage.Log = p.fetchReport, p.cfg.Now, p.cfg.Log
}

// bindReader makes a reader ask the nodes of a list for entries.
func (p *LedgerReader) bindReader(r *historical.RemoteSource, nodes func() []peer.Address) {
	r.Archive, r.OnDamage = p.cfg.Archive, p.cfg.Suspect
	r.PeerCount = func() int { return len(nodes()) }
	r.Fetch = func(ctx context.Context, other int, first, last ledger.Seqno, enough int,
		f func([]byte) error) error {
		list := nodes()
		if other >= len(list) {
			return fmt.Errorf("%w: the group is smaller now", peer.ErrNotSent)
		}
		req := binary.LittleEndian.AppendUint64(nil, first)
		req = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(req, last),
			uint64(enough))
		return p.channels.Call(ctx, list[other], peer.KindEntries, req, f)
	}
}

// sourceAddresses returns the nodes that may have the ledger before this node's snapshot: first the
// group, then nodes that left it. The receiver checks the entries that they send.
func (p *LedgerReader) sourceAddresses() []peer.Address {
	return slices.Concat(p.channels.peerAddresses(), p.nodes.retiredAddresses())
}

// StartupSeqno implements operator.Node. It returns the seqno of the snapshot that this node
// started from, 0 for none.
func (p *LedgerReader) StartupSeqno() ledger.Seqno { return p.startup.Load() }

// SetStartupSeqno sets the StartupSeqno.
func (p *LedgerReader) SetStartupSeqno(snapshot ledger.Seqno) { p.startup.Store(snapshot) }

// firstServed returns the seqno from which this node can send all entries to another one. Files
// that only the archive has do not count.
func (p *LedgerReader) firstServed() ledger.Seqno {
	var files []chunk.Name
	for _, dir := range p.cfg.Files.Ledger {
		names, _ := chunk.OS.List(dir) // one that cannot be listed has none
		for _, text := range names {
			if name, ok := chunk.ParseName(text); ok && name.Committed && !name.Ignored {
				files = append(files, name)
			}
		}
	}
	slices.SortFunc(files, func(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) })
	first, last := p.StartupSeqno()+1, p.StartupSeqno()
	for _, file := range files {
		if file.First > last+1 {
			first = file.First
		}
		last = max(last, file.Last)
	}
	return first
}

// Begin starts a transaction on the newest state. It returns nil while the node has no ledger.
func (p *LedgerReader) Begin() *kv.Tx {
	if r := p.cfg.Ledger(); r != nil {
		return r.Begin()
	}
	return nil
}

// ReadEntry implements history.Source.
func (p *LedgerReader) ReadEntry(s ledger.Seqno) ([]byte, error) {
	if r := p.cfg.Ledger(); r != nil {
		return p.groupReader.ReadEntry(r, s)
	}
	return nil, fmt.Errorf("%w: this node has no ledger yet", chunk.ErrNotFound)
}

// ReadRun implements history.RunSource.
func (p *LedgerReader) ReadRun(first, last ledger.Seqno,
	maxBytes int) ([]byte, ledger.Seqno, error) {
	if r := p.cfg.Ledger(); r != nil {
		return p.groupReader.ReadRun(r, first, last, maxBytes)
	}
	return nil, 0, fmt.Errorf("%w: this node has no ledger yet", chunk.ErrNotFound)
}

// Copies implements history.CopySource.
func (p *LedgerReader) Copies(s ledger.Seqno) []func() []byte { return p.groupReader.Copies(s) }

// ViewAt returns the view of a committed seqno.
func (p *LedgerReader) ViewAt(s ledger.Seqno) (ledger.View, bool) {
	if r := p.cfg.Ledger(); r != nil {
		return r.ViewAt(s)
	}
	return 0, false
}

// TxStatus returns the status of a transaction. The node must have a ledger.
func (p *LedgerReader) TxStatus(id ledger.TxID) string { return p.cfg.Ledger().TxStatus(id) }

// Committed returns the newest committed transaction, zero if there is none.
func (p *LedgerReader) Committed() ledger.TxID {
	if r := p.cfg.Ledger(); r != nil {
		return r.Committed()
	}
	return ledger.TxID{}
}

// NewestSecretRow returns the seqno at which the newest row with an older ledger secret was
// written.
func (p *LedgerReader) NewestSecretRow() (at ledger.Seqno) {
	if tx := p.Begin(); tx != nil {
		at, _ = tx.Map(tables.HistoricalSecretTable).Version(tables.Z8)
		tx.Release()
	}
	return at
}

// Lost returns the end of the part of the ledger that no node has, because the service was
// recovered from a snapshot alone. It returns zero if that never happened.
func (p *LedgerReader) Lost() (o prefix.Origin) {
	tx := p.Begin()
	if tx == nil {
		return o
	}
	defer tx.Release()
	row, _ := tx.Map(tables.LostTreeTable).Get(tables.Z8)
	if tree, err := merkle.ParseTable(row); err == nil {
		o.Last.Seqno, o.Peaks = tree.From, tree.Peaks()
		o.Last.View, _ = p.ViewAt(tree.From)
		o.LastLeaf, _ = tree.Leaf(tree.From)
	}
	return o
}

// ReadBackfill reads entries for backfill of the ledger before the snapshot. If no node has them,
// the next call also finds the files that the operator has put into a read-only directory.
func (p *LedgerReader) ReadBackfill(first, last ledger.Seqno,
	maxBytes int) ([]byte, ledger.Seqno, error) {
	raw, to, err := p.backfillReader.ReadRun(p.cfg.Ledger(), first, last, maxBytes)
	if err != nil {
		p.rescanArchives()
	}
	return raw, to, err
}

// FetchBackfill reads as ReadBackfill does, but only from other nodes.
func (p *LedgerReader) FetchBackfill(first, last ledger.Seqno,
	maxBytes int) ([]byte, ledger.Seqno, error) {
	return p.backfillReader.FetchRun(first, last, maxBytes)
}

// readableArchives returns the read-only ledger directories that can be listed now.
func (p *LedgerReader) readableArchives() []string {
	return chunk.ReadableArchives(p.cfg.Files.Ledger[1:])
}

func (p *LedgerReader) rescanArchives() {
	if err := p.cfg.Ledger().Rescan(p.readableArchives()...); err != nil {
		p.cfg.Log.Debug("a read-only ledger directory cannot be listed", "err", err)
	}
}

// RotateBackfillSource makes ReadBackfill ask another node next, because the last one sent wrong
// entries.
func (p *LedgerReader) RotateBackfillSource() { p.backfillReader.RotatePeer() }

// MarkBackfilled must be called when backfill is complete.
func (p *LedgerReader) MarkBackfilled() {
	p.rescanArchives() // backfill leaves out what it saw in read-only directories
	p.backfilled.Store(true)
}

// HasWholeLedger implements monitor.Node.
func (p *LedgerReader) HasWholeLedger() bool { return p.cachedLedgerReport().Whole }

// cachedLedgerReport is for requests that everybody may send. The result takes a check of each
// file, so it is cached for a hundred times as long as it took.
func (p *LedgerReader) cachedLedgerReport() membership.LedgerReport {
	p.wholeCache.Lock()
	defer p.wholeCache.Unlock()
	if began := p.cfg.Now(); !began.Before(p.wholeCache.until) {
		p.wholeCache.report = p.localLedgerReport()
		p.wholeCache.until = began.Add(min(100*p.cfg.Now().Sub(began), time.Minute))
	}
	return p.wholeCache.report
}

// NodesStillCopying implements operator.Node.
func (p *LedgerReader) NodesStillCopying(ctx context.Context) []string {
	var trusted []string
	for _, m := range p.nodes.Members().Members {
		if m.Row.Status == tables.NodeTrusted {
			trusted = append(trusted, m.ID)
		}
	}
	return p.coverage.NodesNeedingRetired(ctx, trusted)
}

// fetchReport returns which part of the ledger a node of the group has.
func (p *LedgerReader) fetchReport(ctx context.Context,
	id string) (membership.LedgerReport, error) {
	if id == p.nodes.selfID() {
		return p.localReport(), nil
	}
	return p.channels.fetchLedgerReport(ctx, id)
}

// localReport returns which part of the ledger this node has, and whether it waits for files of
// models.
func (p *LedgerReader) localReport() membership.LedgerReport {
	h := p.localLedgerReport()
	h.Elsewhere = p.cfg.ArchivedExternally
	h.Models = p.cfg.Models != nil && p.cfg.Models().IsFetching() ||
		p.cfg.Keyring != nil && p.cfg.Keyring().IsFetching()
	return h
}

func (p *LedgerReader) localLedgerReport() membership.LedgerReport {
	r := p.cfg.Ledger()
	if r == nil || p.isBackfilling() {
		return membership.LedgerReport{Copying: p.cfg.Backfills} // names of files prove nothing
	}
	damaged := p.cfg.HasDamage != nil && p.cfg.HasDamage()
	return membership.LedgerReport{Whole: !damaged && p.hasAllFiles(r)}
}

func (p *LedgerReader) isBackfilling() bool {
	return p.cfg.Backfills && !p.backfilled.Load() && p.StartupSeqno() > p.Lost().Last.Seqno
}

// entrySource is the part of consensus that hasAllFiles needs.
type entrySource interface {
	Committed() ledger.TxID
	ReadEntry(ledger.Seqno) ([]byte, error)
}

// hasAllFiles reports whether no file is missing, from the first entry to the file that grows.
func (p *LedgerReader) hasAllFiles(r entrySource) bool {
	dirs := slices.Concat(p.cfg.Files.Ledger[:1], p.readableArchives())
	dir, err := chunk.DirOptions{CommittedOnly: true}.Open(dirs...)
	if err != nil {
		return false
	}
	p.suspectFiles(dir.Damaged())
	next := p.Lost().Last.Seqno + 1
	for _, file := range dir.Chunks() {
		if file.First > next && p.cfg.Archive != nil {
			next = p.cfg.Archive.FirstMissing(next)
		}
		if file.First > next {
			return false
		}
		next = max(next, file.Last+1)
	}
	if p.cfg.Archive != nil {
		next = p.cfg.Archive.FirstMissing(next)
	}
	if next <= r.Committed().Seqno { // the newest complete files may be missing, or all
		_, err = r.ReadEntry(next)
	}
	return err == nil && next > p.StartupSeqno()
}
