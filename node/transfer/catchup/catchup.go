// Package catchup brings a joining node to the end of the service's ledger. It uses the entries in
// the node's own directory, those that it fetched while it waited for trust, and those of other
// nodes. The result is the state, the ledger files and the place in raft's log where the node goes
// on.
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
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
	"concordat/node/snapshots"
)

// Limits.
const (
	// writeBytes is how many bytes are appended to the files at once.
	writeBytes = 1 << 20
	// closeEnough is how many entries the node may lag when it starts to follow the group. Raft's
	// log has many more.
	closeEnough = 10_000
	// retryPause is the pause after a question that did not help.
	retryPause = 200 * time.Millisecond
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
	r := &run{Config: c, meter: newMeter(&c), into: reader.Into{State: c.State}}
	if c.PublicOnly {
		r.unproven = &unproven{}
	}
	d, err := r.descriptor(ctx)
	if err != nil {
		return nil, err
	}
	r.to = d
	if err := r.begin(ctx); err != nil {
		return nil, err
	}
	if err := r.local(ctx); err != nil {
		return nil, err
	}
	for {
		if err := r.reach(ctx); err != nil {
			return nil, errors.Join(err, r.files.Close())
		}
		before := r.to.Last.Seqno
		if r.to, err = r.descriptor(ctx); err != nil {
			return nil, errors.Join(err, r.files.Close())
		}
		if r.unproven == nil && r.to.Group.Has(c.Self) && r.to.Last.Seqno <= before+closeEnough {
			break
		}
		if r.to.Last.Seqno == before {
			r.wait(ctx)
		}
	}
	if err := r.reach(ctx); err != nil {
		return nil, errors.Join(err, r.files.Close())
	}
	return r.finish()
}

// begin starts from a snapshot, if there is one, or else from the first entry.
func (r *run) begin(ctx context.Context) error {
	if r.Snapshots != nil {
		choice := r.Snapshots.Choose(ctx, r.to.Last.Seqno)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if choice != nil {
			r.origin, r.start, r.applied = choice.Origin, choice.Name.Seqno, choice.Name.Seqno
			if r.unproven != nil && r.start < r.PublicTo {
				r.unproven.beginWith(choice)
			} else if err := r.fill(choice); err != nil {
				return err
			}
		}
	}
	r.goOn(r.origin)
	return nil
}

// fill puts a snapshot into the state.
func (r *run) fill(c *snapshots.Choice) error {
	if err := c.Fill(r.State, c.Private); err != nil {
		return &ownError{err}
	}
	r.Log.Info("catch-up: starting from a snapshot", "file", c.Path, "seqno", r.start)
	if r.Loaded != nil {
		r.Loaded(r.origin)
	}
	return nil
}

// wait waits until this node has a vote. The transaction that gives it one is on its way, or was
// lost in an election and will be repeated.
func (r *run) wait(ctx context.Context) {
	if !r.waiting {
		r.waiting = true
		r.Log.Info("catch-up: the ledger is complete; waiting until this node has a vote",
			"seqno", r.to.Last.Seqno)
	}
	pause(ctx)
}

// run is one catch-up.
type run struct {
	Config
	meter *meter
	into  reader.Into
	check *prefix.Prefix
	to    prefix.Descriptor
	files *chunk.Writer
	cache []*cabinet   // directories that may have missing entries
	start ledger.Seqno // the seqno of the snapshot that the state came from
	// origin is where the ledger goes on after that snapshot, or the beginning of the ledger.
	origin   prefix.Origin
	unproven *unproven // nil once tags prove the entries

	// No tag covers the flags of an entry. Only the next signed root does, also for the flags of a
	// signature transaction. So every bit is certain only up to sure, the signature before the last
	// checked one, which is signed. Entries after sure are in held. If they do not fit, they are
	// fetched again from another source.
	sure, signed prefix.Origin
	held         []byte
	sureBytes    int          // the length of the part of held up to signed
	applied      ledger.Seqno // may be after sure, because tags prove the content

	buffer []byte // entries that are written to the files next

	doubted bool   // the end was fetched again since it last led to the group's root
	waiting bool   // the log says that this node waits for a vote
	said    string // the last failure that was logged
}

// nobodyAhead is how many answers by nodes with a shorter ledger this node needs to go on where it
// is.
const nobodyAhead = 20

// descriptor asks until a node of the group names an end of the ledger that is not before this
// node's. If none does, it returns the present end: the node that named that may have failed, and
// the others need this node's vote to get as far.
func (r *run) descriptor(ctx context.Context) (prefix.Descriptor, error) {
	for behind := 0; ; {
		d, err := r.Source.Descriptor(ctx)
		if err == nil && d.Last.Seqno < r.to.Last.Seqno {
			err = fmt.Errorf("the member is at %v, this node at %v", d.Last, r.to.Last)
			if behind++; behind >= nobodyAhead && r.to.Group.Has(r.Self) {
				return r.to, nil
			}
		}
		if err == nil {
			return d, nil
		}
		if ctx.Err() != nil {
			return d, ctx.Err()
		}
		if text := err.Error(); text != r.said {
			r.said = text
			r.Log.Info("catch-up: no member says yet where the ledger ends; asking again",
				"err", text)
		}
		pause(ctx)
	}
}

// reach brings all entries up to the descriptor into the state and the files.
func (r *run) reach(ctx context.Context) error {
	r.meter.target(r.to.Last.Seqno)
	for r.next() <= r.to.Last.Seqno {
		if found, err := r.fromCache(ctx); err != nil {
			return err
		} else if found {
			continue
		}
		if err := r.fetch(ctx); err != nil {
			return err
		}
	}
	mark := r.check.Mark()
	if mark.Last == r.to.Last && mark.Root() == r.to.Root {
		r.settle()
		return r.write()
	}
	if r.unproven != nil && !r.unproven.twice {
		if err := r.again(errors.New("it does not make the root that the group has")); err != nil {
			return err
		}
		return r.reach(ctx)
	}
	if last := r.sure.Last; !r.doubted && last != r.to.Last { // only the last flags may be wrong
		r.doubt()
		r.doubted = true
		return r.reach(ctx)
	}
	return fmt.Errorf("the entries up to %v are authentic, but do not make the root that the group has: another service uses these keys, or a member is broken", r.to.Last)
}

// next returns the first seqno that was not checked yet.
func (r *run) next() ledger.Seqno { return r.check.Last().Seqno + 1 }

// goOn makes an origin the end of the certain entries, and forgets all later ones.
func (r *run) goOn(o prefix.Origin) {
	r.check = r.checkFrom(o)
	r.sure, r.signed, r.held, r.sureBytes = o, o, nil, 0
	if r.unproven != nil {
		r.unproven.forget(o.Last.Seqno)
	}
}

func (r *run) checkFrom(o prefix.Origin) *prefix.Prefix {
	check := prefix.New(o, r.Secrets, 0, func(s ledger.Seqno) ledger.View { return r.to.ViewAt(s) })
	check.PublicTo(r.PublicTo)
	return check
}

// doubt forgets the entries that are not certain. They are not taken from the directories again.
func (r *run) doubt() {
	if len(r.held) == 0 {
		return
	}
	r.Log.Info("catch-up: entries that no signature proves are fetched again from other nodes",
		"from", r.sure.Last.Seqno+1, "up_to", r.next()-1)
	for _, c := range r.cache {
		c.bad = true
	}
	r.goOn(r.sure)
}

// settle makes all checked entries certain.
func (r *run) settle() {
	r.buffer = append(r.buffer, r.held...)
	o := r.check.Origin()
	r.sure, r.signed, r.held, r.sureBytes, r.doubted = o, o, nil, 0, false
}

// prove checks an entry and applies it, unless it was applied before or is not proven yet.
func (r *run) prove(e *reader.Entry) (signs bool, err error) {
	c, err := r.check.Next(e.Prepared)
	if err != nil {
		return false, err
	}
	if r.unproven != nil {
		r.unproven.note(&c, r.check)
		r.meter.add(e.Seqno, len(e.Raw))
		return c.Signature, nil
	}
	return c.Signature, r.apply(&c)
}

// apply applies an entry to the state, unless that was done before.
func (r *run) apply(c *prefix.Checked) error {
	if c.Entry.Seqno <= r.applied {
		return nil
	}
	r.applied = c.Entry.Seqno
	r.meter.add(r.applied, len(c.Entry.Raw))
	if err := r.into.Apply(c); err != nil {
		return &ownError{err}
	}
	return nil
}

// take checks one entry. If it is a signature, older entries become certain and go into the files.
func (r *run) take(e *reader.Entry) error {
	signs, err := r.prove(e)
	if err != nil {
		return err
	}
	r.held = append(r.held, e.Raw...)
	if !signs {
		return nil
	}
	r.buffer = append(r.buffer, r.held[:r.sureBytes]...)
	r.held = append(r.held[:0], r.held[r.sureBytes:]...)
	r.sure, r.signed, r.sureBytes = r.signed, r.check.Origin(), len(r.held)
	if r.unproven != nil && r.signed.Last.Seqno > r.PublicTo {
		return r.proven()
	}
	if len(r.buffer) >= writeBytes {
		return r.write()
	}
	return nil
}

// write appends the certain entries to the files, and marks them as committed, as all entries up to
// the descriptor are. So the files are completed as on every other node.
func (r *run) write() error {
	if len(r.buffer) == 0 {
		return nil
	}
	err := r.files.AppendCommitted(r.buffer)
	r.buffer = r.buffer[:0]
	if err != nil {
		return ofDisk(err)
	}
	return nil
}

// ownError is a failure of this node itself, for which another source would not help.
type ownError struct{ error }

// Unwrap returns the cause.
func (e *ownError) Unwrap() error { return e.error }

func ofDisk(err error) error { return &ownError{fmt.Errorf("ledger.directory: %w", err)} }

// finish makes state and files durable, and returns the result.
func (r *run) finish() (*Result, error) {
	if err := errors.Join(r.files.Sync(), r.State.Flush()); err != nil {
		return nil, errors.Join(ofDisk(err), r.files.Close())
	}
	for _, c := range r.cache {
		c.tidy()
	}
	o := r.check.Origin()
	o.Index, o.Term, o.Group = r.to.Index, r.to.Term, r.to.Group
	r.meter.done()
	return &Result{Origin: o, Files: r.files, Startup: r.start}, nil
}

func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(retryPause):
	}
}
