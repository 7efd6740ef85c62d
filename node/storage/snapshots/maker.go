package snapshots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/clock"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
)

// Ledger is what a Maker needs from consensus.
type Ledger interface {
	Begin() *kv.Tx
	// SubmitEvidence sequences the evidence, with the digest of the snapshot as claims digest.
	SubmitEvidence(tx *kv.Tx, digest ledger.Digest) (ledger.TxID, error)
	WaitCommitted(ctx context.Context, id ledger.TxID) error
	// Leads reports whether this node is the primary of a view, and can write.
	Leads(view ledger.View) bool
	// ViewHistory returns the first seqno of each view, from view 1 to the committed one.
	ViewHistory() []ledger.Seqno
	// Leaf returns the Merkle leaf of a committed transaction.
	Leaf(ctx context.Context, seqno ledger.Seqno) (ledger.Digest, error)
	// Receipt returns the receipt of a committed transaction, in the form that snapshots end with.
	Receipt(ctx context.Context, id ledger.TxID) ([]byte, error)
}

// Secrets says which ledger secret is valid at a seqno.
type Secrets interface {
	At(seqno ledger.Seqno) (*secret.Secret, bool)
}

// Config has what a Maker needs.
type Config struct {
	Files   *Files
	Ledger  Ledger
	Secrets Secrets
	Log     *slog.Logger
	// HasFreeSpace, if set, reports whether the disk of a folder keeps its reserve if it takes so
	// many more bytes.
	HasFreeSpace func(dir string, bytes int64) bool
	// Copies makes a backup keep the state of each snapshot that is due, for Maker.WriteCopy.
	Copies bool
}

// Maker makes snapshots, one at a time. The primary that signed at a snapshot's seqno writes it at
// once, and then the evidence. Every other node writes it only if it matches that evidence (see
// draft.go). So one seqno has one plaintext on all disks, even if the states of the nodes differ.
type Maker struct {
	cfg           Config
	start         time.Time
	wake          chan struct{}
	next          atomic.Pointer[job] // the newest snapshot that is due
	leftOut       atomic.Uint64       // the newest one that was replaced there, until it is logged
	done          atomic.Bool         // true once Run has ended
	cooldownUntil atomic.Int64        // time since start until which no snapshot by count is begun

	maxSize  uint64 // snapshot.MaxEntry, less in tests
	tooLarge atomic.Bool
	lastSize int64 // of the newest snapshot that Run has made

	copying
}

// job is a Due that the Maker has taken.
type job struct {
	Due
	isOwn     bool // this node signed there
	requested bool // the ledger has a request for it
}

// Due is a committed signature transaction at which a snapshot is due.
type Due struct {
	ID     ledger.TxID
	State  *kv.Tx // a transaction on the state there, which the receiver of the Due releases
	Forced bool   // the snapshot was asked for, and is not due by count
}

// NewMaker returns a Maker that does nothing before Run.
func NewMaker(cfg Config) *Maker {
	return &Maker{
		cfg: cfg, start: time.Now(), wake: make(chan struct{}, 1), maxSize: snapshot.MaxEntry,
		copying: copying{copyRequests: make(chan copyRequest)},
	}
}

// cooldownFactor is how long no snapshot is begun by count after the last one, as a multiple of the
// time that the last one took. Without it, a node with a large state and many transactions would do
// nothing but write snapshots.
const cooldownFactor = 10

// Due asks for a snapshot, and takes over its state. It waits for nothing. If several become due
// while one is being made, only the newest of them is made. One goroutine calls it.
func (m *Maker) Due(d Due) {
	j := &job{Due: d, isOwn: m.cfg.Ledger.Leads(d.ID.View), requested: m.isRequested(&d)}
	if j.isOwn && !d.Forced && m.InCooldown() || !j.isOwn && !m.wantsDraft(j) {
		d.State.Release()
		return
	}
	if old := m.next.Swap(j); old != nil {
		old.State.Release()
		m.leftOut.Store(old.ID.Seqno)
	}
	select {
	case m.wake <- struct{}{}:
	default:
	}
	if m.done.Load() {
		m.dropQueued()
	}
}

// InCooldown reports whether snapshots are made only if they are asked for.
func (m *Maker) InCooldown() bool { return int64(time.Since(m.start)) < m.cooldownUntil.Load() }

// TooLarge reports whether the newest snapshot was refused for its size.
func (m *Maker) TooLarge() bool { return m.tooLarge.Load() }

// Run makes the snapshots that are due until ctx ends.
func (m *Maker) Run(ctx context.Context) {
	defer func() {
		m.done.Store(true)
		m.dropQueued()
		m.dropDrafts(func(*draft) bool { return true })
	}()
	expiry := time.NewTicker(minDraftLife)
	defer expiry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
			m.runQueued(ctx)
		case r := <-m.copyRequests:
			m.runQueued(ctx) // it may be the one that is asked for
			r.result <- m.writeCopy(ctx, r)
		case now := <-expiry.C:
			m.dropDrafts(func(d *draft) bool { return now.After(d.expires) })
		}
	}
}

func (m *Maker) runQueued(ctx context.Context) {
	if at := m.leftOut.Swap(0); at != 0 {
		m.cfg.Log.Info("a snapshot is left out: the one before it is not done, and a newer one is due", "seqno", at)
	}
	j := m.next.Swap(nil)
	if j == nil {
		return
	}
	if !j.isOwn {
		m.keepDraft(ctx, j)
		return
	}
	start := time.Now()
	name, size, err := m.makeSnapshot(ctx, &j.Due)
	m.tooLarge.Store(errors.Is(err, snapshot.ErrTooLarge))
	switch {
	case err == nil:
		m.logWritten(name, size, start)
	case ctx.Err() == nil: // only a warning, because the ledger has everything
		m.cfg.Log.Warn("a snapshot could not be made", "seqno", j.ID.Seqno, "err", err)
	}
}

func (m *Maker) logWritten(name snapshot.Name, size int64, start time.Time) {
	m.cfg.Log.Info("snapshot written", "file", name.String(), "bytes", size,
		"took", time.Since(start).Round(time.Millisecond))
}

func (m *Maker) dropQueued() {
	if d := m.next.Swap(nil); d != nil {
		d.State.Release()
	}
}

// makeSnapshot writes one snapshot, proves it and finishes the file.
func (m *Maker) makeSnapshot(ctx context.Context,
	d *Due) (name snapshot.Name, size int64, err error) {
	began := time.Since(m.start)
	file, digest, err := m.writeEntry(ctx, d)
	now := time.Since(m.start)
	m.cooldownUntil.Store(int64(now + cooldownFactor*(now-began)))
	if errors.Is(err, snapshot.ErrTooLarge) {
		err = fmt.Errorf("%w of at most 64 GiB: remove data, or keep all ledger files since the last snapshot", err)
	}
	if err != nil {
		return name, 0, err
	}
	m.lastSize = file.size
	evidence, receipt, err := m.prove(ctx, snapshot.Evidence{Hash: digest, Version: d.ID.Seqno})
	if err != nil {
		return name, 0, errors.Join(err, file.abort())
	}
	name = snapshot.Name{Seqno: d.ID.Seqno, Evidence: evidence.Seqno, Committed: true}
	err = file.commit(name, receipt)
	return name, file.size, err
}

// writeEntry writes the entry of the snapshot to an unfinished file.
func (m *Maker) writeEntry(ctx context.Context,
	d *Due) (file *pendingFile, digest ledger.Digest, err error) {
	// The evidence needs the digest, so the name has the first seqno that it can get.
	file, err = m.files().createPending(snapshot.Name{Seqno: d.ID.Seqno, Evidence: d.ID.Seqno + 1})
	if err != nil {
		d.State.Release()
		return nil, digest, fmt.Errorf("snapshots.directory: %w", err)
	}
	state, err := m.readState(ctx, d)
	if err == nil {
		defer state.scratch.close()
		digest, err = state.builder.Finish(file, state.key)
	}
	if err != nil {
		return nil, digest, errors.Join(err, file.abort())
	}
	return file, digest, nil
}

// files returns the folder, in which no file takes the reserve of the disk.
func (m *Maker) files() *Files {
	files := m.cfg.Files
	if m.cfg.HasFreeSpace == nil {
		return files
	}
	return &Files{Dir: files.Dir, FS: KeepReserve(files.fileSystem(), m.cfg.HasFreeSpace)}
}

// readState sorts the state of a snapshot, and releases it, because until then no newer write is
// flushed. The caller closes the draft's scratch file.
func (m *Maker) readState(ctx context.Context, d *Due) (*draft, error) {
	defer d.State.Release()
	if m.lastSize > gcIntervalBytes {
		runtime.GC() // so that the sort reuses the garbage of earlier work, such as the scrubber's
	}
	at := d.ID.Seqno
	leaf, err := m.cfg.Ledger.Leaf(ctx, at)
	if err != nil {
		return nil, err
	}
	key, ok := m.cfg.Secrets.At(at)
	if !ok {
		return nil, fmt.Errorf("no ledger secret is known for %d", at)
	}
	files := m.files()
	scratch := &scratchFile{files: files, path: files.filePath(fmt.Sprintf("snapshot_%d.sort", at))}
	b, p := snapshot.NewBuilder(at, leaf, viewsAt(m.cfg.Ledger.ViewHistory(), at)), newPacer()
	b.LimitSize(m.maxSize)
	b.NewScratch, b.Pause = scratch.create, func() error {
		p.throttle()
		return ctx.Err()
	}
	if err := Collect(ctx, d.State, b); err != nil {
		scratch.close()
		return nil, err
	}
	return &draft{at: at, builder: b, key: key, scratch: scratch}, nil
}

// pacer slows background work down, so that requests need not wait for it. The work gets at most
// half of the time, in slices that are much shorter than a request over a network. Without sleeps,
// a goroutine on a busy node would keep a processor for ten milliseconds at a time.
//
// A coarse clock makes slices and sleeps one step long. So while the clock stands still, the work
// yields its processor.
type pacer struct {
	now   func() time.Duration
	sleep func(time.Duration)
	yield func()
	began time.Duration
}

// workSlice is the length of a slice of work, and sleepSlice that of the sleep after it.
const (
	workSlice  = 500 * time.Microsecond
	sleepSlice = 500 * time.Microsecond
)

func newPacer() *pacer {
	return &pacer{now: clock.Now, sleep: time.Sleep, yield: runtime.Gosched, began: clock.Now()}
}

func (p *pacer) throttle() {
	switch worked := p.now() - p.began; {
	case worked == 0:
		p.yield()
	case worked >= workSlice:
		p.sleep(sleepSlice)
		p.began = p.now()
	}
}

// viewsAt returns the part of a view history up to a seqno.
func viewsAt(history []ledger.Seqno, at ledger.Seqno) []ledger.Seqno {
	for i, first := range history {
		if first > at {
			return history[:i]
		}
	}
	return history
}

// Collect adds all maps of a state to a snapshot.
func Collect(ctx context.Context, state *kv.Tx, b *snapshot.Builder) error {
	list := state.Maps()
	slices.SortStableFunc(list, func(x, y kv.MapInfo) int { // public maps first
		return cmp.Compare(domainOrder(x), domainOrder(y))
	})
	var read GCTrigger
	for _, m := range list {
		b.BeginMap(m.Name, m.Version)
		state.Map(m.Name).ForEachVersion(func(r kv.Row) bool {
			b.Add(r.Key, r.Value, r.Version)
			read.CountBytes(len(r.Key) + len(r.Value))
			return b.Err() == nil
		})
		if err := errors.Join(state.Err(), ctx.Err(), b.Err()); err != nil {
			return err
		}
	}
	return state.Err() // a list of maps that could not be read is empty
}

func domainOrder(m kv.MapInfo) int {
	if ledger.IsPublic(m.Name) {
		return 0
	}
	return 1
}

// GCTrigger collects garbage while a large state is read or filled. Each row needs memory for a
// block of the base for a moment. Left alone, the collector would let that garbage grow as large as
// the node's whole heap.
type GCTrigger int

// gcIntervalBytes is how much of a state is handled between two collections.
const gcIntervalBytes = 16 << 20

// CountBytes counts a row, and collects garbage if that is due.
func (s *GCTrigger) CountBytes(size int) {
	if *s += GCTrigger(size); *s > gcIntervalBytes {
		*s = 0
		runtime.GC()
	}
}

// prove submits the evidence, and returns its receipt once it is committed.
func (m *Maker) prove(ctx context.Context,
	e snapshot.Evidence) (id ledger.TxID, receipt []byte, err error) {
	tx := m.cfg.Ledger.Begin()
	tx.Map(snapshot.EvidenceTable).Put([]byte(ledger.SingleKey), e.Marshal())
	if id, err = m.cfg.Ledger.SubmitEvidence(tx, e.Hash); err != nil {
		return id, nil, fmt.Errorf("writing the evidence: %w", err)
	}
	if err := m.cfg.Ledger.WaitCommitted(ctx, id); err != nil {
		return id, nil, fmt.Errorf("the evidence %s: %w", id, err)
	}
	if receipt, err = m.cfg.Ledger.Receipt(ctx, id); err != nil {
		return id, nil, fmt.Errorf("the receipt of the evidence %s: %w", id, err)
	}
	return id, receipt, nil
}
