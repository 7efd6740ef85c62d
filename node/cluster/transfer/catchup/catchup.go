// Package catchup brings a joining node to the end of the service's ledger. It uses the entries in
// the node's own directory, those that it fetched while it waited for trust, and those of other
// nodes. The result is the state, the ledger files and the position in raft's log where the node
// goes on.
//
// Neither the files nor the other nodes are trusted. Each entry must have a tag by the ledger
// secret for its seqno, and the view that a node of the group names for it. Each signed root must
// be the one computed here, and the last root the one that the node of the group named. Package
// prefix says why that is enough. While a service is being recovered, this node cannot check the
// tags of the old entries. It applies them only when a later entry has proven them (unproven.go).
// The directory is only a cache: files that do not fit are set aside and never deleted, and never
// keep a node from joining.
//
// Goroutines: those of package reader.
package catchup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
	"concordat/node/storage/snapshots"
)

// Limits.
const (
	// writeBytes is how many bytes are appended to the files at once.
	writeBytes = 1 << 20
	// maxLag is how many entries the node may lag when it starts to follow the group. Raft's
	// log has many more.
	maxLag = 10_000
	// retryDelay is the delay after a request that did not help.
	retryDelay = 200 * time.Millisecond
)

// State is the node's state; *kv.Store is one.
type State interface {
	reader.State
	// Load fills an unused state from a snapshot.
	Load(id ledger.TxID, next func() (kv.MapBatch, bool, error)) error
}

// Source asks the other nodes.
type Source interface {
	// Descriptor asks a node of the group where the committed ledger ends.
	Descriptor(ctx context.Context) (prefix.Descriptor, error)
	// Entries asks for committed entries. It passes them to f in order, in pieces of whole entries.
	// If not all of them came, it returns an error, and the next call may ask another node.
	Entries(ctx context.Context, first, last ledger.Seqno, f func(entries []byte) error) error
}

// Config says what to do.
type Config struct {
	Dir    string // the ledger directory
	NoSync bool
	// Archives are read-only ledger directories, whose entries need not be fetched.
	Archives []string
	// Snapshots finds a snapshot to start from; with nil, the whole ledger is read. Loaded is
	// called when a snapshot has filled the state, which calls no hooks.
	Snapshots *snapshots.Chooser
	Loaded    func(prefix.Origin)
	// PublicOnly is for a service that is being recovered. Entries up to PublicTo then need no
	// known ledger secret: only their public part is read. The files are marked.
	PublicOnly bool
	PublicTo   ledger.Seqno
	// Self is the raft id of this node. Run ends only where this node has a vote.
	Self    uint64
	Secrets prefix.Secrets
	State   State
	Source  Source
	Log     *slog.Logger
	Now     func() time.Time
	// OnProgress, if set, is called now and then.
	OnProgress func(Progress)
}

// Result is what a node goes on with.
type Result struct {
	Origin prefix.Origin
	Files  *chunk.Writer
	// Startup is the seqno of the snapshot that the node started from, 0 for none.
	Startup ledger.Seqno
}

// Run catches up. It asks again for the end of the ledger until it is close to it, and until this
// node has a vote in the group.
func Run(ctx context.Context, c Config) (*Result, error) {
	r := &syncer{Config: c, meter: newProgressMeter(&c), into: reader.Applier{State: c.State}}
	if c.PublicOnly {
		r.unproven = &unprovenLog{}
	}
	d, err := r.fetchDescriptor(ctx)
	if err != nil {
		return nil, err
	}
	r.target = d
	if err := r.chooseStart(ctx); err != nil {
		return nil, err
	}
	if err := r.adoptLocalFiles(ctx); err != nil {
		return nil, err
	}
	for {
		if err := r.syncToTarget(ctx); err != nil {
			return nil, errors.Join(err, r.files.Close())
		}
		before := r.target.Last.Seqno
		if r.target, err = r.fetchDescriptor(ctx); err != nil {
			return nil, errors.Join(err, r.files.Close())
		}
		if r.unproven == nil && r.target.Group.Has(c.Self) && r.target.Last.Seqno <= before+maxLag {
			break
		}
		if r.target.Last.Seqno == before {
			r.awaitVote(ctx)
		}
	}
	if err := r.syncToTarget(ctx); err != nil {
		return nil, errors.Join(err, r.files.Close())
	}
	return r.finish()
}

// chooseStart starts from a snapshot, if there is one, or else from the first entry.
func (r *syncer) chooseStart(ctx context.Context) error {
	if r.Snapshots != nil {
		choice := r.Snapshots.Choose(ctx, r.target.Last.Seqno)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if choice != nil {
			r.origin, r.start, r.applied = choice.Origin, choice.Name.Seqno, choice.Name.Seqno
			if r.unproven != nil && r.start < r.PublicTo {
				r.unproven.setSnapshot(choice)
			} else if err := r.loadSnapshot(choice); err != nil {
				return err
			}
		}
	}
	r.resetTo(r.origin)
	return nil
}

// loadSnapshot puts a snapshot into the state.
func (r *syncer) loadSnapshot(c *snapshots.Choice) error {
	if err := c.Fill(r.State, c.Private); err != nil {
		return &localError{err}
	}
	if c.Private != nil { // otherwise a recovery will read that part
		c.Close()
	}
	r.Log.Info("catch-up: starting from a snapshot", "file", c.Path, "seqno", r.start)
	if r.Loaded != nil {
		r.Loaded(r.origin)
	}
	return nil
}

// awaitVote waits until this node has a vote. The transaction that gives it one is on its way, or
// was lost in an election and will be repeated.
func (r *syncer) awaitVote(ctx context.Context) {
	if !r.waiting {
		r.waiting = true
		r.Log.Info("catch-up: the ledger is complete; waiting until this node has a vote",
			"seqno", r.target.Last.Seqno)
	}
	sleepBeforeRetry(ctx)
}

// syncer is one catch-up. The goroutine of Run owns it. An entry passes these states:
//
//	unconfirmed   it is checked, and applied if its tag is proven; its flags may still be wrong
//	confirmed     a signed root or the descriptor's root covers all its bits; it waits in buffer
//	written       it is in the ledger files
//
// A wrong root discards the unconfirmed entries, which are fetched again. During a recovery, a
// second wrong one at the same entry restarts from the origin (see unprovenLog).
//
// Invariant: only confirmed entries are written, and no entry is applied twice.
type syncer struct {
	Config
	meter  *progressMeter
	into   reader.Applier
	check  *prefix.Prefix
	target prefix.Descriptor
	files  *chunk.Writer
	caches []*cacheDir  // directories that may have missing entries
	start  ledger.Seqno // the seqno of the snapshot that the state came from
	// origin is where the ledger goes on after that snapshot, or the beginning of the ledger.
	origin   prefix.Origin
	unproven *unprovenLog // nil once tags prove the entries

	// No tag covers the flags of an entry. Only the next signed root does, also for the flags of a
	// signature transaction. signed is the last checked signature, and confirmed the one before it:
	// every bit is certain only up to there. Later entries are in unconfirmed. If they do not
	// match, they are fetched again from another source.
	confirmed, signed prefix.Origin
	unconfirmed       []byte
	signedBytes       int          // the length of the part of unconfirmed up to signed
	applied           ledger.Seqno // may be after confirmed, because tags prove the content

	buffer []byte // entries that are written to the files next

	refetched bool   // the end was fetched again since it last led to the group's root
	waiting   bool   // the log says that this node waits for a vote
	lastError string // the last failure that was logged
}

// maxLaggingResponses is how many answers by nodes with a shorter ledger this node needs to go on
// where it is.
const maxLaggingResponses = 20

// fetchDescriptor asks until a node of the group names an end of the ledger that is not before this
// node's. If none does, it returns the present end: the node that named that may have failed, and
// the others need this node's vote to get as far.
func (r *syncer) fetchDescriptor(ctx context.Context) (prefix.Descriptor, error) {
	for behind := 0; ; {
		d, err := r.Source.Descriptor(ctx)
		if err == nil && d.Last.Seqno < r.target.Last.Seqno {
			err = fmt.Errorf("the member is at %v, this node at %v", d.Last, r.target.Last)
			if behind++; behind >= maxLaggingResponses && r.target.Group.Has(r.Self) {
				return r.target, nil
			}
		}
		if err == nil {
			return d, nil
		}
		if ctx.Err() != nil {
			return d, ctx.Err()
		}
		if text := err.Error(); text != r.lastError {
			r.lastError = text
			r.Log.Info("catch-up: no member says yet where the ledger ends; asking again",
				"err", text)
		}
		sleepBeforeRetry(ctx)
	}
}

// syncToTarget brings all entries up to the descriptor into the state and the files.
func (r *syncer) syncToTarget(ctx context.Context) error {
	r.meter.setTarget(r.target.Last.Seqno)
	for r.nextSeqno() <= r.target.Last.Seqno {
		if found, err := r.readFromCaches(ctx); err != nil {
			return err
		} else if found {
			continue
		}
		if err := r.fetchFromPeer(ctx); err != nil {
			return err
		}
	}
	mark := r.check.Mark()
	if mark.Last == r.target.Last && mark.Root() == r.target.Root {
		r.confirmAll()
		return r.flushConfirmed()
	}
	if r.unproven != nil && !r.unproven.restarted {
		if err := r.restartFromOrigin(
			errors.New("it does not make the root that the group has")); err != nil {
			return err
		}
		return r.syncToTarget(ctx)
	}
	// only the last flags may be wrong
	if last := r.confirmed.Last; !r.refetched && last != r.target.Last {
		r.discardUnconfirmed()
		r.refetched = true
		return r.syncToTarget(ctx)
	}
	return fmt.Errorf("the entries up to %v are authentic, but do not make the root that the group has: another service uses these keys, or a member is broken", r.target.Last)
}

// nextSeqno returns the first seqno that was not checked yet.
func (r *syncer) nextSeqno() ledger.Seqno { return r.check.Last().Seqno + 1 }

// resetTo makes an origin the end of the confirmed entries, and forgets all later ones.
func (r *syncer) resetTo(o prefix.Origin) {
	r.check = r.newChecker(o)
	r.confirmed, r.signed, r.unconfirmed, r.signedBytes = o, o, nil, 0
	if r.unproven != nil {
		r.unproven.truncateAfter(o.Last.Seqno)
	}
}

func (r *syncer) newChecker(o prefix.Origin) *prefix.Prefix {
	check := prefix.New(o, r.Secrets, 0, func(s ledger.Seqno) ledger.View {
		return r.target.ViewAt(s)
	})
	check.AllowPublicOnlyThrough(r.PublicTo)
	return check
}

// discardUnconfirmed discards the unconfirmed entries. They are not taken from the directories
// again.
func (r *syncer) discardUnconfirmed() {
	if len(r.unconfirmed) == 0 {
		return
	}
	r.Log.Info("catch-up: entries that no signature proves are fetched again from other nodes",
		"from", r.confirmed.Last.Seqno+1, "up_to", r.nextSeqno()-1)
	for _, c := range r.caches {
		c.bad = true
	}
	r.resetTo(r.confirmed)
}

// confirmAll makes all checked entries confirmed.
func (r *syncer) confirmAll() {
	r.buffer = append(r.buffer, r.unconfirmed...)
	o := r.check.Origin()
	r.confirmed, r.signed, r.unconfirmed, r.signedBytes, r.refetched = o, o, nil, 0, false
}

// verifyAndApply checks an entry and applies it, unless it was applied before or is not proven yet.
func (r *syncer) verifyAndApply(e *reader.Entry) (signs bool, err error) {
	c, err := r.check.VerifyPrepared(e.Prepared)
	if err != nil {
		return false, err
	}
	if r.unproven != nil {
		r.unproven.recordEntry(&c, r.check)
		r.meter.countEntry(e.Seqno, len(e.Raw))
		return c.Signature, nil
	}
	return c.Signature, r.applyOnce(&c)
}

// applyOnce applies an entry to the state, unless that was done before.
func (r *syncer) applyOnce(c *prefix.VerifiedEntry) error {
	if c.Entry.Seqno <= r.applied {
		return nil
	}
	r.applied = c.Entry.Seqno
	r.meter.countEntry(r.applied, len(c.Entry.Raw))
	if err := r.into.Apply(c); err != nil {
		return &localError{err}
	}
	return nil
}

// ingestEntry checks one entry. If it is a signature, older entries are confirmed and go into the
// files.
func (r *syncer) ingestEntry(e *reader.Entry) error {
	signs, err := r.verifyAndApply(e)
	if err != nil {
		return err
	}
	r.unconfirmed = append(r.unconfirmed, e.Raw...)
	if !signs {
		return nil
	}
	r.buffer = append(r.buffer, r.unconfirmed[:r.signedBytes]...)
	r.unconfirmed = append(r.unconfirmed[:0], r.unconfirmed[r.signedBytes:]...)
	r.confirmed, r.signed, r.signedBytes = r.signed, r.check.Origin(), len(r.unconfirmed)
	if r.unproven != nil && r.signed.Last.Seqno > r.PublicTo {
		return r.applyProven()
	}
	if len(r.buffer) >= writeBytes {
		return r.flushConfirmed()
	}
	return nil
}

// flushConfirmed appends the confirmed entries to the files, and marks them as committed, as all
// entries up to the descriptor are. So the files are completed as on every other node.
func (r *syncer) flushConfirmed() error {
	if len(r.buffer) == 0 {
		return nil
	}
	err := r.files.AppendCommitted(r.buffer)
	r.buffer = r.buffer[:0]
	if err != nil {
		return diskError(err)
	}
	return nil
}

// localError is a failure of this node itself, for which another source would not help.
type localError struct{ error }

// Unwrap returns the cause.
func (e *localError) Unwrap() error { return e.error }

func diskError(err error) error { return &localError{fmt.Errorf("ledger.directory: %w", err)} }

// finish makes state and files durable, and returns the result.
func (r *syncer) finish() (*Result, error) {
	if err := errors.Join(r.files.Sync(), r.State.Flush()); err != nil {
		return nil, errors.Join(diskError(err), r.files.Close())
	}
	for _, c := range r.caches {
		c.removeCopied()
	}
	o := r.check.Origin()
	o.Index, o.Term, o.Group = r.target.Index, r.target.Term, r.target.Group
	r.meter.logCompletion()
	return &Result{Origin: o, Files: r.files, Startup: r.start}, nil
}

func sleepBeforeRetry(ctx context.Context) { _ = retry.Sleep(ctx, retryDelay) }
