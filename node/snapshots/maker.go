package snapshots

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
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
	CanReplicate() bool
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
	// Memory returns the size of the largest snapshot that fits in memory now; nil for any.
	Memory func() int64
	// Slot is held while a snapshot is in memory; nil if nothing else uses that memory.
	Slot *sync.Mutex
}

// Maker makes snapshots, one at a time. It works only on the primary, which alone can write the
// evidence.
type Maker struct {
	cfg           Config
	start         time.Time
	wake          chan struct{}
	next          atomic.Pointer[Due] // the newest snapshot that is due
	done          atomic.Bool         // true once Run has ended
	cooldownUntil atomic.Int64        // time since start until which no snapshot by count is begun

	tooLarge atomic.Bool
}

// Due is a committed signature transaction at which a snapshot is due.
type Due struct {
	ID     ledger.TxID
	State  *kv.Tx // a transaction on the state there, which the receiver of the Due releases
	Forced bool   // the snapshot was asked for, and is not due by count
}

// NewMaker returns a Maker that does nothing before Run.
func NewMaker(cfg Config) *Maker {
	return &Maker{cfg: cfg, start: time.Now(), wake: make(chan struct{}, 1)}
}

// cooldownFactor is how long no snapshot is begun by count after the last one, as a multiple of the
// time that the last one took. Without it, a node with a large state and many transactions would do
// nothing but write snapshots.
const cooldownFactor = 10

// Due asks for a snapshot, and takes over its state. It never blocks. If several become due while
// one is being made, only the newest of them is made.
func (m *Maker) Due(d Due) {
	if !m.cfg.Ledger.CanReplicate() || !d.Forced && m.InCooldown() {
		d.State.Release()
		return
	}
	if old := m.next.Swap(&d); old != nil {
		old.State.Release()
		m.cfg.Log.Info("a snapshot is left out: the one before it is not done, and a newer one is due", "seqno", old.ID.Seqno)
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
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		}
		d := m.next.Swap(nil)
		if d == nil {
			continue
		}
		start := time.Now()
		name, size, err := m.makeSnapshot(ctx, d)
		if size > largeSnapshot {
			debug.FreeOSMemory()
		}
		m.tooLarge.Store(errors.Is(err, snapshot.ErrTooLarge))
		switch {
		case err == nil:
			m.cfg.Log.Info("snapshot written", "file", name.String(), "bytes", size,
				"took", time.Since(start).Round(time.Millisecond))
		case ctx.Err() == nil: // only a warning, because the ledger has everything
			m.cfg.Log.Warn("a snapshot could not be made", "seqno", d.ID.Seqno, "err", err)
		}
	}
}

// largeSnapshot is the size from which on the memory is freed directly after the work. It is more
// than twice that size, and the next garbage collection may be far away.
const largeSnapshot = 256 << 20

func (m *Maker) dropQueued() {
	if d := m.next.Swap(nil); d != nil {
		d.State.Release()
	}
}

// makeSnapshot writes one snapshot, waits for its receipt and finishes the file.
func (m *Maker) makeSnapshot(ctx context.Context,
	d *Due) (name snapshot.Name, size int64, err error) {
	file, evidence, err := m.writeAndSubmit(ctx, d)
	if err != nil {
		return name, 0, err
	}
	receipt, err := m.awaitReceipt(ctx, evidence)
	if err != nil {
		return name, 0, errors.Join(err, file.abort())
	}
	name, err = file.commit(receipt)
	return name, file.size, err
}

// writeAndSubmit writes the snapshot and submits its evidence. It does not wait for the commit.
func (m *Maker) writeAndSubmit(ctx context.Context, d *Due) (file *pendingFile,
	evidence ledger.TxID, err error) {
	if slot := m.cfg.Slot; slot != nil {
		slot.Lock()
		defer slot.Unlock()
	}
	began := time.Since(m.start)
	defer func() {
		now := time.Since(m.start)
		m.cooldownUntil.Store(int64(now + cooldownFactor*(now-began)))
	}()
	entry, err := m.buildEntry(ctx, d)
	if err != nil {
		return nil, evidence, err
	}
	digest := m.hashEntry(entry)
	tx := m.cfg.Ledger.Begin()
	tx.Map(snapshot.EvidenceTable).Put([]byte(ledger.SingleKey),
		snapshot.Evidence{Hash: digest, Version: d.ID.Seqno}.Marshal())
	if evidence, err = m.cfg.Ledger.SubmitEvidence(tx, digest); err != nil {
		return nil, evidence, fmt.Errorf("writing the evidence: %w", err)
	}
	if file, err = m.cfg.Files.createPending(snapshot.Name{
		Seqno: d.ID.Seqno, Evidence: evidence.Seqno,
	},
		entry); err != nil {
		return nil, evidence, fmt.Errorf("snapshots.directory: %w", err)
	}
	return file, evidence, nil
}

// buildEntry makes the entry of the snapshot, and releases the state.
func (m *Maker) buildEntry(ctx context.Context, d *Due) ([]byte, error) {
	defer d.State.Release()
	at := d.ID.Seqno
	leaf, err := m.cfg.Ledger.Leaf(ctx, at)
	if err != nil {
		return nil, err
	}
	key, ok := m.cfg.Secrets.At(at)
	if !ok {
		return nil, fmt.Errorf("no ledger secret is known for %d", at)
	}
	b := snapshot.NewBuilder(at, leaf, viewsAt(m.cfg.Ledger.ViewHistory(), at))
	limit := uint64(ledger.MaxEntrySize)
	if m.cfg.Memory != nil {
		limit = b.LimitSize(uint64(max(m.cfg.Memory(), 0)))
	}
	p := newPacer()
	b.Pause = p.throttle
	var entry []byte
	if err = Collect(ctx, d.State, b); err == nil {
		entry, err = b.Seal(key)
	}
	return entry, withLimit(err, limit)
}

// withLimit names the limit in the error of a snapshot that is too large.
func withLimit(err error, limit uint64) error {
	switch {
	case !errors.Is(err, snapshot.ErrTooLarge):
		return err
	case limit < ledger.MaxEntrySize:
		return fmt.Errorf("%w: this node has memory for one of %d MiB: give the nodes more, or new ones must read the ledger since the last snapshot", err, limit>>20)
	}
	return fmt.Errorf("%w: at most 4 GiB", err)
}

// hashEntry hashes an entry, in pieces.
func (m *Maker) hashEntry(entry []byte) (d ledger.Digest) {
	const piece = 256 << 10
	p, h := newPacer(), sha256.New()
	for part := range slices.Chunk(entry, piece) {
		h.Write(part)
		p.throttle()
	}
	h.Sum(d[:0])
	return d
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
	var read gcTrigger
	for _, m := range list {
		b.BeginMap(m.Name, m.Version)
		for again := true; again; again = b.BeginSecondPass() {
			n := 0
			state.Map(m.Name).ForEachVersion(func(r kv.Row) bool {
				b.Add(r.Key, r.Value, r.Version)
				read.countBytes(len(r.Key) + len(r.Value))
				if n++; n%64 == 0 && b.Pause != nil {
					b.Pause()
				}
				return ctx.Err() == nil && b.Err() == nil
			})
			if err := errors.Join(state.Err(), ctx.Err(), b.Err()); err != nil {
				return err
			}
		}
	}
	return nil
}

func domainOrder(m kv.MapInfo) int {
	if ledger.IsPublic(m.Name) {
		return 0
	}
	return 1
}

// gcTrigger collects garbage while a large state is read or filled. Each row needs memory for a
// block of the base for a moment. With a snapshot of gigabytes in memory, the next collection would
// come very late.
type gcTrigger int

// gcIntervalBytes is how much of a state is handled between two collections.
const gcIntervalBytes = 16 << 20

func (s *gcTrigger) countBytes(size int) {
	if *s += gcTrigger(size); *s > gcIntervalBytes {
		*s = 0
		runtime.GC()
	}
}

// awaitReceipt waits until the evidence is committed, and returns its receipt.
func (m *Maker) awaitReceipt(ctx context.Context, evidence ledger.TxID) ([]byte, error) {
	if err := m.cfg.Ledger.WaitCommitted(ctx, evidence); err != nil {
		return nil, fmt.Errorf("the evidence %s: %w", evidence, err)
	}
	r, err := m.cfg.Ledger.Receipt(ctx, evidence)
	if err != nil {
		return nil, fmt.Errorf("the receipt of the evidence %s: %w", evidence, err)
	}
	return r, nil
}
