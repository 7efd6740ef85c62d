package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"concordat/consensus/core"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
)

// Replica is one node's consensus. Its methods are safe for concurrent use.
//
// Its states:
//
//	running   after Start
//	stopping  after Stop: it transfers the leadership and drains what it has sequenced
//	ended     end.done and quit are closed; end.err is nil after Stop, else the fatal error
//
// A fatal error leads from either of the first two to the last (stopWithError). Invariant: the core
// runs only under mu, and never again once mu.failed is set.
type Replica struct {
	cfg  Config
	log  *slog.Logger
	now  func() time.Duration
	disk core.Disk

	// mu is held while the core runs, and only by lock and unlock. It guards all fields in this
	// group.
	mu struct {
		sync.Mutex
		core              *core.Core
		failed            bool
		diskQueue         []core.DiskWork // for the append goroutine, in order
		writing           bool            // the append goroutine is busy
		sign              *core.SignJob   // for the signer
		dueSnapshots      []SnapshotDue   // for the notifier
		changed           chan struct{}   // closed and replaced at each commit or change of role
		submitsSinceClock int             // submissions since the last check of the clock
		outbox            []*Message      // for the sender, in order
		verify            []*core.VerifyJob
		reads             []*core.ReadJob
		fetch             *core.Fetch   // for the fetcher: the last request
		groupChanged      bool          // for the notifier: the voters have changed
		sample            latencySample // for the meter
	}
	// sealedSlots counts the slots sealed since the last Fold. The goroutine that unlocks mu folds
	// them, so that a submitter need not wait for the lock a second time.
	sealedSlots atomic.Int64

	// congestedAppends counts the appends that have waited for memory. Only the newest still does.
	congestedAppends atomic.Uint64

	// state has the values that readers need without the lock.
	state    atomic.Pointer[publishedState]
	health   atomic.Pointer[Health]
	notified atomic.Uint64 // see Notified

	// The work of the shell that can stall: a read of the ledger files, the callbacks of a commit,
	// and an append that waits for memory.
	reading, notifying, congestion Stopwatch

	wakeAppend, wakeSigner, wakeNotify chan struct{}
	wakeSend, wakeFetch, wakeVerify    chan struct{}
	wakeRead, wakeLog                  chan struct{}
	wakeClock                          chan time.Duration
	onCommit                           struct {
		sync.Mutex
		fs []func(ledger.TxID)
	}

	started  atomic.Bool // Start has succeeded: from now on the node waits when the disk is full
	diskFull atomic.Bool // the node is waiting for space
	leaving  atomic.Bool // RefuseLeadership was called
	stopping atomic.Bool
	quit     chan struct{} // closed to end the goroutines
	running  sync.WaitGroup
	end      struct {
		sync.Once
		done chan struct{}
		err  error // set before done is closed
	}
}

// publishedState is a consistent copy of values that seldom change.
type publishedState struct {
	committed ledger.TxID
	role      core.Role
}

// secretChain makes a secret.Chain usable for the core.
type secretChain struct {
	*secret.Chain
	announced func(ledger.TxID, ledger.WriteSet) (*secret.Secret, bool)
}

func (c secretChain) At(s ledger.Seqno) (core.Secret, bool) { return c.Chain.At(s) }

func (c secretChain) Announced(id ledger.TxID, ws ledger.WriteSet) (core.Secret, bool) {
	if c.announced == nil {
		return nil, false
	}
	return c.announced(id, ws)
}

// Start opens the ledger and starts the replica's goroutines. A node that is the only voter is
// primary when Start returns. Any other waits for messages of a primary.
func Start(cfg Config) (*Replica, error) {
	if cfg.Store == nil || cfg.Secrets == nil || cfg.Signer == nil {
		return nil, errors.New("consensus needs a store, ledger secrets and a signer")
	}
	if cfg.Transport != nil && cfg.Verifier == nil {
		return nil, errors.New("consensus with peers needs a verifier of their signatures")
	}
	cfg = cfg.withDefaults()
	r := &Replica{
		cfg: cfg, log: cfg.Log, now: cfg.Now,
		wakeAppend: make(chan struct{}, 1), wakeSigner: make(chan struct{}, 1),
		wakeNotify: make(chan struct{}, 1), wakeLog: make(chan struct{}, 1),
		wakeRead: make(chan struct{}, 1),
		wakeSend: make(chan struct{}, 1), wakeFetch: make(chan struct{}, 1),
		wakeVerify: make(chan struct{}, cfg.Verifiers),
		wakeClock:  make(chan time.Duration, 1), quit: make(chan struct{}),
	}
	r.end.done = make(chan struct{})
	r.mu.changed = make(chan struct{})
	if err := r.openLedger(); err != nil {
		return nil, err
	}
	c, err := core.New(r.coreConfig())
	if err != nil {
		return nil, errors.Join(err, r.disk.Ledger.Close())
	}
	r.mu.core = c
	r.state.Store(&publishedState{committed: c.Committed(), role: c.Role()})
	r.publishHealth(c)
	r.mu.groupChanged = true
	r.startGoroutines()
	notify(r.wakeNotify)
	if isSoleVoter(c.Group(), cfg.ID) {
		if err := r.campaignAndWait(); err != nil {
			return nil, errors.Join(err, r.Stop(context.Background()))
		}
	}
	r.started.Store(true)
	return r, nil
}

// isSoleVoter reports whether a node is the only voter.
func isSoleVoter(g Group, id uint64) bool {
	return !g.Joint() && len(g.Voters) == 1 && g.Voters[0] == id
}

func (r *Replica) openLedger() (err error) {
	r.disk = core.Disk{Ledger: r.cfg.Ledger, Mode: r.cfg.Sync}
	if r.disk.Ledger == nil {
		r.disk.Ledger, err = chunk.Open(r.cfg.Dir, chunk.Options{
			FS: r.cfg.FS, First: r.cfg.Origin.Last.Seqno + 1, NoSync: r.cfg.Sync == SyncNone,
			Archives: r.cfg.Archives,
		})
	}
	if err == nil && r.disk.Ledger.Next() != r.cfg.Origin.Last.Seqno+1 {
		err = fmt.Errorf("the ledger files go on with %d, the state with %d", r.disk.Ledger.Next(),
			r.cfg.Origin.Last.Seqno+1)
	}
	if err == nil {
		r.disk.Ledger.OnDiskFull(r.waitForDiskSpace)
	}
	return err
}

// campaignAndWait makes a single node primary, and waits until it is.
func (r *Replica) campaignAndWait() error {
	r.withCore(func(c *core.Core) { c.Campaign() })
	for {
		var changed chan struct{}
		leads := false
		r.withCore(func(c *core.Core) { changed, leads = r.mu.changed, c.Role().Serving })
		if leads {
			return nil
		}
		select {
		case <-changed:
		case <-r.end.done:
			return r.end.err
		}
	}
}

// lock locks the core. It fails once the replica has stopped or failed.
func (r *Replica) lock() bool {
	r.mu.Lock()
	if !r.mu.failed {
		return true
	}
	r.mu.Unlock()
	return false
}

// unlock lets the core fold sealed slots, carries out its requests, and unlocks it. This order
// allows notifySlotSealed to only try for the lock: if it fails, the holder is sure to check
// sealedSlots afterwards.
func (r *Replica) unlock() {
	for {
		if r.sealedSlots.Load() != 0 {
			r.sealedSlots.Store(0)
			r.mu.core.Fold()
		}
		if r.mu.core.MayCloseSegment() {
			r.mu.core.CloseSegmentIfDue(r.now())
		}
		done := r.dispatchEffects()
		r.mu.Unlock()
		for _, ch := range done {
			close(ch)
		}
		if r.sealedSlots.Load() == 0 || !r.mu.TryLock() {
			return
		}
		if r.mu.failed {
			r.mu.Unlock()
			return
		}
	}
}

// withCore runs f with the core. A broken invariant ends the replica instead.
func (r *Replica) withCore(f func(*core.Core)) (ok bool) {
	if !r.lock() {
		return false
	}
	defer r.stopOnBrokenInvariant()
	f(r.mu.core)
	r.unlock()
	return true
}

// stopOnBrokenInvariant is deferred around everything that runs the core. It turns a broken
// invariant into a stop. The state of the core is unknown then, so it must not be used again.
func (r *Replica) stopOnBrokenInvariant() {
	p := recover()
	if p == nil {
		return
	}
	broken, ok := p.(*core.InvariantError)
	if !ok {
		panic(p) // a bug of another kind, or of a callback, keeps its own trace
	}
	r.mu.failed = true
	r.mu.Unlock()
	r.stopWithError(broken)
}

// dispatchEffects gives the core's effects to the goroutines. The caller closes the returned
// channels after it has released the lock.
func (r *Replica) dispatchEffects() (done []chan struct{}) {
	if r.mu.core.HasNoEffects() {
		return nil
	}
	e := r.mu.core.TakeEffects()
	for _, a := range e.Appends {
		r.mu.diskQueue = append(r.mu.diskQueue, core.DiskWork{Append: a})
	}
	if !e.Committed.IsZero() {
		r.mu.diskQueue = append(r.mu.diskQueue, core.DiskWork{Commit: e.Committed.Seqno})
	}
	if len(e.Appends) > 0 || !e.Committed.IsZero() {
		notify(r.wakeAppend)
	}
	if e.Sign != nil {
		r.mu.sign = e.Sign
		notify(r.wakeSigner)
	}
	if e.WakeAt != 0 {
		r.scheduleWake(e.WakeAt)
	}
	r.dispatchPeerEffects(&e)
	if e.RoleChanged || !e.Committed.IsZero() {
		e.Done = append(e.Done, r.publishState(&e))
	}
	return e.Done
}

// publishState makes a new commit point or role visible to readers and waiting callers.
func (r *Replica) publishState(e *core.Effects) (changed chan struct{}) {
	s := &publishedState{committed: r.mu.core.Committed(), role: r.mu.core.Role()}
	before := r.state.Swap(s).role
	if e.RoleChanged {
		notify(r.wakeLog)
	}
	r.reportRoleAndLatency(before, s.role)
	notify(r.wakeNotify)
	changed, r.mu.changed = r.mu.changed, make(chan struct{})
	return changed
}

// notify signals a channel without blocking.
func notify(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default: // an earlier signal is still unhandled
	}
}

// Begin opens a transaction on the newest applied state.
func (r *Replica) Begin() *kv.Tx { return r.cfg.Store.Begin() }

// BeginWithRoot also returns the Merkle root over exactly the ledger that the transaction sees. It
// may wait for a signature that is being made.
func (r *Replica) BeginWithRoot(ctx context.Context) (*kv.Tx, ledger.Digest, error) {
	for {
		var tx *kv.Tx
		roots := make(chan ledger.Digest, 1)
		ok := r.withCore(func(c *core.Core) {
			tx = r.cfg.Store.Begin()
			c.RootAt(func(root ledger.Digest, ok bool) {
				if ok {
					roots <- root
				}
				close(roots)
			})
		})
		if !ok {
			if tx != nil {
				tx.Release()
			}
			return nil, ledger.Digest{}, ErrStopped
		}
		select {
		case root, ok := <-roots:
			if ok {
				return tx, root, nil
			}
			tx.Release() // the state that it saw was rolled back: begin again
		case <-ctx.Done():
			tx.Release()
			return nil, ledger.Digest{}, ctx.Err()
		case <-r.end.done:
			tx.Release()
			return nil, ledger.Digest{}, ErrStopped
		}
	}
}

// Committed returns the last committed transaction; zero when there is none.
func (r *Replica) Committed() ledger.TxID { return r.state.Load().committed }

// Notified returns the commit point up to which all calls of OnCommit's functions and of
// Config.OnSnapshotDue have returned. It can be behind Committed.
func (r *Replica) Notified() ledger.Seqno { return r.notified.Load() }

// Last returns the last sequenced transaction.
func (r *Replica) Last() ledger.TxID { return r.cfg.Store.Head() }

// View returns the current view, 0 while there is no primary.
func (r *Replica) View() ledger.View {
	if s := r.state.Load(); s.role.Leader != 0 {
		return s.role.View
	}
	return 0
}

// Term returns the view of this node, even without a primary.
func (r *Replica) Term() ledger.View { return r.state.Load().role.View }

// CanReplicate reports whether this node is primary and accepts transactions.
func (r *Replica) CanReplicate() bool {
	select {
	case <-r.end.done:
		return false
	default:
		return r.state.Load().role.Serving
	}
}

// Role returns "Leader", "Follower", "Candidate" or "PreCandidate".
func (r *Replica) Role() string { return r.state.Load().role.Name }

// TxStatus returns "Unknown", "Pending", "Committed" or "Invalid", by CCF's rules. A caller that
// polls a pending transaction counts as waiting for it.
func (r *Replica) TxStatus(id ledger.TxID) string {
	status := core.StatusUnknown
	r.withCore(func(c *core.Core) {
		status = c.TxStatus(id)
		c.Await(id)
	})
	return string(status)
}

// ViewAt returns the view of a sequenced seqno.
func (r *Replica) ViewAt(s ledger.Seqno) (view ledger.View, ok bool) {
	r.withCore(func(c *core.Core) { view = c.ViewAt(s) })
	return view, view != 0
}

// ViewHistory returns the first seqno of each view up to the committed one, from view 1.
func (r *Replica) ViewHistory() (h []ledger.Seqno) {
	r.withCore(func(c *core.Core) { h = c.Views() })
	return h
}

// WaitCommitted returns nil once id is committed, and ErrInvalid once it never will be. All callers
// that wait for the same segment share one channel, so thousands may wait.
func (r *Replica) WaitCommitted(ctx context.Context, id ledger.TxID) error {
	for {
		var status core.Status
		var statusChanged <-chan struct{}
		ok := r.withCore(func(c *core.Core) {
			status = c.TxStatus(id)
			c.Await(id)
			if statusChanged = c.Watch(id); statusChanged == nil {
				statusChanged = r.mu.changed
			}
		})
		switch {
		case !ok:
			return ErrStopped
		case status == core.StatusCommitted:
			return nil
		case status == core.StatusInvalid:
			return ErrInvalid
		}
		select {
		case <-statusChanged:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.end.done:
			return ErrStopped
		}
	}
}

// OnCommit registers f, which is called for each advance of the commit point, in order. Advances
// during a call are reported together. Register before the first Submit.
func (r *Replica) OnCommit(f func(to ledger.TxID)) {
	r.onCommit.Lock()
	defer r.onCommit.Unlock()
	r.onCommit.fs = append(r.onCommit.fs, f)
}

// EndRecovery removes the .recovery suffix from the ledger files, asynchronously: the service is
// open. Files without the suffix do not change.
func (r *Replica) EndRecovery() {
	r.withCore(func(*core.Core) {
		r.mu.diskQueue = append(r.mu.diskQueue, core.DiskWork{EndRecovery: true})
	})
	notify(r.wakeAppend)
}

// Adopt uses the complete ledger files that the directory has now, up to a seqno. That seqno is not
// after the point at which this node began.
func (r *Replica) Adopt(upTo ledger.Seqno) error { return r.disk.Ledger.Adopt(upTo) }

// Rescan indexes the files that were put into archives meanwhile. Any goroutine may call it.
func (r *Replica) Rescan(archives ...string) error { return r.disk.Ledger.Rescan(archives...) }

// Release removes complete ledger files that have copies in archives. Any goroutine may call it.
func (r *Replica) Release(files []chunk.Name, archives ...string) error {
	return r.disk.Ledger.Release(files, archives...)
}

// ReadEntry returns the bytes of a sequenced and signed entry, from memory or from the ledger
// files. Bytes from files are not authenticated.
func (r *Replica) ReadEntry(s ledger.Seqno) (raw []byte, err error) {
	found := false
	r.withCore(func(c *core.Core) { raw, found = c.Entry(s) })
	if found {
		return raw, nil
	}
	return r.disk.Ledger.ReadEntry(s)
}
