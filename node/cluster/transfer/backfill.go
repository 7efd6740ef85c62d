package transfer

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
)

// StagingDir is the folder in the ledger directory in which missing files are made. It is removed
// when the copy ends.
const StagingDir = "backfill"

const (
	// pieceBytes is how many bytes of the ledger are requested at once.
	pieceBytes = 1 << 20
	// minBackoff is the first delay after all nodes failed to answer. It is short, because a node
	// that has just joined is not connected to all others yet. Each later delay is twice as long,
	// up to maxFetchBackoff.
	minBackoff      = 100 * time.Millisecond
	maxFetchBackoff = 5 * time.Second
	// unavailableTimeout is how long the nodes may fail before the log warns the operator. Perhaps
	// no running node has those entries. It also bounds the backoff between attempts.
	unavailableTimeout = 2 * time.Minute
	// cooldownFactor is how many times as long as failed attempts worked the next one waits, at
	// least. It fetches the same entries again.
	cooldownFactor = 4
	// progressLogInterval is the time between two lines of the log.
	progressLogInterval = 10 * time.Second
)

// Backfill completes the ledger files of a node that started from a snapshot. It fetches the
// entries before the snapshot from other nodes, in the background. One copy of the files must be
// enough to recover the service. Without Backfill, a service that replaces all its nodes over time
// would lose the first part of its ledger.
//
// Other nodes are not trusted, nor are files that are here already, because the folder may be
// another service's. All entries from the first one on must make the Merkle tree of the snapshot's
// origin. Only then the new files move from their own folder to the others, and the ledger uses
// them. They have the same bytes as on every other node, because flags in the entries say where
// files end.
type Backfill struct {
	Dir      string   // the ledger directory
	Archives []string // read-only ledger directories, whose entries need not be fetched
	NoSync   bool
	FS       chunk.FS // writes the new files; nil means chunk.OS
	// HasFreeSpace reports whether the disk of a folder keeps its reserve if it takes so many more
	// bytes. Nil means that there is no reserve.
	HasFreeSpace func(dir string, bytes int64) bool
	// From is the end of the part of the ledger that no node has, zero if there is none. To is
	// where the node started.
	From, To prefix.Origin
	// Read returns about maxBytes of committed entries from first on, and the last seqno of them.
	// They come from files here or from another node. Fetch does the same without the files here.
	Read, Fetch func(first, last ledger.Seqno,
		maxBytes int) (raw []byte, to ledger.Seqno, err error)
	// RotateSource makes the next call of Read ask another node first, because the last one sent
	// wrong entries.
	RotateSource func()
	// ViewAt returns the view of a seqno.
	ViewAt func(ledger.Seqno) (ledger.View, bool)
	// Adopt makes the ledger use the complete files that are now in Dir, up to a seqno.
	Adopt func(upTo ledger.Seqno) error
	Log   *slog.Logger

	suspects suspectSet
	warned   map[string]time.Time // when the log last had a warning
	loggedAt time.Time            // when it last had the progress
	idle     time.Duration        // how long the attempts only waited, since the last backoff
	resume   bool                 // the last attempt failed for a reason other than wrong entries
}

// ErrMismatch is returned for entries that do not lead to the snapshot.
var ErrMismatch = errors.New("the entries of other nodes from before the snapshot do not fit it")

// maxPeerMismatches is how many times the entries of other nodes are blamed before all files here
// are.
const maxPeerMismatches = 3

// Run completes the files. It returns when they are complete or ctx ends: no error ends it. After
// an error of the disk or the system it retries with backoff, and keeps the files that it fetched.
//
// If files seem damaged, it prefers the entries of other nodes. If a node sends wrong entries, it
// asks the next one. If that does not help, all files here are suspects: they may be of another
// ledger, even if they fit each other. When nothing is left to try, it begins again, because a file
// may have been replaced.
func (c Backfill) Run(ctx context.Context) error {
	c.suspects, c.warned, c.loggedAt = newSuspectSet(c.Dir), map[string]time.Time{}, time.Now()
	backoff, began := retry.Backoff{Min: minBackoff, Max: unavailableTimeout}, time.Now()
	for mismatches := 0; ; {
		err := c.tryOnce(ctx)
		bad := (*damagedFilesError)(nil)
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case errors.As(err, &bad):
			c.warnOfDamage(bad.paths, bad.cause)
		case !errors.Is(err, ErrMismatch):
			c.warnOfFailure(err)
		case mismatches >= maxPeerMismatches:
			bad = c.blameAll(err)
		default:
			if mismatches++; mismatches == 1 {
				c.Log.Warn("the ledger from before the snapshot came with errors; asking other nodes until it is right", "err", err)
			}
		}
		if bad != nil && c.suspects.add(bad.paths) {
			continue
		}
		delay := backoff.Next()
		if bad != nil {
			c.suspects, delay = newSuspectSet(c.Dir), max(delay,
				cooldownFactor*(time.Since(began)-c.idle))
		}
		c.RotateSource()
		_ = retry.Sleep(ctx, delay)
		began, c.idle = time.Now(), 0
	}
}

// listChunks returns the complete files here and in the archives.
func (c *Backfill) listChunks() (*chunk.Dir, error) {
	dirs := append([]string{c.Dir}, chunk.ReadableArchives(c.Archives)...)
	return chunk.DirOptions{FS: &c.suspects, CommittedOnly: true}.Open(dirs...)
}

// tryOnce makes one attempt to complete the files.
func (c *Backfill) tryOnce(ctx context.Context) error {
	b := &backfillAttempt{Backfill: c, stagingDir: filepath.Join(c.Dir, StagingDir)}
	err := b.run(ctx)
	wrong := errors.Is(err, ErrMismatch) || errors.As(err, new(*damagedFilesError))
	if c.resume = err != nil && !wrong && ctx.Err() == nil; c.resume {
		return err
	}
	if left := os.RemoveAll(b.stagingDir); left != nil {
		c.Log.Warn("a folder that the copy of the ledger no longer needs stays", "err", left)
	}
	return err
}

// backfillAttempt is one pass over the ledger before the snapshot. The goroutine of Backfill.Run
// owns it. What Run does next depends on how it ends:
//
//	all entries verified    the staged files are installed; Run returns
//	damaged local files     they become suspects; retry, with backoff if none of them is new
//	ErrMismatch             retry at another node; after maxPeerMismatches, suspect all files
//	any other error         retry with backoff, and reuse the staged files
//
// Invariant: no file enters the ledger directory, and no suspect is quarantined, before all entries
// make the root of the snapshot.
type backfillAttempt struct {
	*Backfill
	local      *chunk.Dir
	stagingDir string
	staged     *chunk.Dir // the files in stagingDir that earlier attempts fetched
	verified   []string   // the files in stagingDir whose entries this attempt has checked
	check      *prefix.Prefix
	gap        string // folder for the files of the present gap
	files      *chunk.Writer
	buf        []byte // checked entries that are not written yet
}

func (b *backfillAttempt) run(ctx context.Context) (err error) {
	if b.local, err = b.listChunks(); err != nil {
		return err
	}
	if b.staged, err = b.listStaged(); err != nil {
		return err
	}
	fetches := b.firstMissing(b.From.Last.Seqno+1) != 0
	if fetches && !b.resume {
		b.Log.Info("fetching the ledger before the snapshot, in the background",
			"up_to", b.To.Last.Seqno)
	}
	err = b.verifyAndFetch(ctx) // also checks the files that are here
	if b.files != nil {
		err = errors.Join(err, b.files.Close())
	}
	if err == nil {
		err = b.installStaged()
	}
	if err == nil && (fetches || b.resume) {
		b.Log.Info("the ledger before the snapshot is complete")
	}
	return err
}

// firstMissing returns the first seqno from s on that no file here has, 0 for none.
func (b *backfillAttempt) firstMissing(s ledger.Seqno) ledger.Seqno {
	for _, i := range b.local.Chunks() {
		if i.First > s {
			break
		}
		s = max(s, i.Last+1)
	}
	if s > b.To.Last.Seqno {
		return 0
	}
	return s
}

// hasLocal reports whether a file here has an entry. It also returns the last seqno for which the
// response is the same.
func (b *backfillAttempt) hasLocal(s ledger.Seqno) (has bool, to ledger.Seqno) {
	to = b.To.Last.Seqno
	for _, i := range b.local.Chunks() {
		if i.First <= s && s <= i.Last {
			return true, min(i.Last, to)
		}
		if i.First > s {
			return false, min(i.First-1, to)
		}
	}
	return false, to
}

func (b *backfillAttempt) verifyAndFetch(ctx context.Context) error {
	// The root proves the entries with their private parts, so no ledger secret is needed.
	b.check = prefix.New(b.From, nil, 0, func(s ledger.Seqno) ledger.View {
		v, _ := b.ViewAt(s)
		return v
	})
	b.check.AllowPublicOnlyThrough(b.To.Last.Seqno)
	backoff, unavailable := retry.Backoff{Min: minBackoff, Max: maxFetchBackoff}, time.Duration(0)
	for next := b.From.Last.Seqno + 1; next <= b.To.Last.Seqno; next = b.check.Last().Seqno + 1 {
		has, to := b.hasLocal(next)
		started, idle := time.Now(), b.idle
		if local, err := b.verifyIfPresent(ctx, has, next, to); err != nil {
			return b.blameFiles(err)
		} else if local {
			if err := retry.Sleep(ctx, time.Since(started)); err != nil {
				return err
			}
			continue
		}
		raw, err := b.readGap(next, to)
		switch {
		case err != nil && ctx.Err() == nil:
			b.Log.Debug("no node has the ledger before the snapshot now; trying again",
				"from", next, "err", err)
			b.warnOfUnreadable(err)
			delay := backoff.Next()
			lost := time.Since(started) + delay // a silent node is asked for seconds
			if unavailable+lost >= unavailableTimeout && b.suspects.coversSeqno(next) {
				// the next attempt sees whether it was replaced
				return &damagedFilesError{cause: err}
			}
			if unavailable < unavailableTimeout && unavailable+lost >= unavailableTimeout {
				b.Log.Warn("no node has the ledger from before this one's snapshot: put any other copy into a folder of ledger.read_only_directories, or the service cannot be recovered without the snapshot", "from", next)
			}
			_ = retry.Sleep(ctx, delay)
			unavailable, b.idle = unavailable+lost, b.idle+lost
			// a gap that is half written must keep its end
			if b.files == nil && b.wasRestored(next) {
				b.relistAndFind(next)
			}
			continue
		case ctx.Err() != nil:
			return ctx.Err()
		}
		if _, err := reader.SplitEntries(raw, next, func(it chunk.Item) error {
			if err := b.verifyEntry(it); err != nil {
				return err
			}
			return b.stageEntry(ctx, it, to)
		}); err != nil {
			return b.blameFiles(err)
		}
		backoff.Reset()
		unavailable = 0
		// It works only half of the time, because this is not urgent. Waiting for free space is no
		// work.
		_ = retry.Sleep(ctx, time.Since(started)-(b.idle-idle))
	}
	mark := b.check.Mark()
	if mark.Last != b.To.Last || mark.Root() != (&prefix.Mark{
		Peaks: b.To.Peaks, Leaf: b.To.LastLeaf,
	}).Root() {
		return b.blameEnd()
	}
	return nil
}

// verifyIfPresent checks some entries from first on, if they need not be fetched.
func (b *backfillAttempt) verifyIfPresent(ctx context.Context, has bool,
	first, last ledger.Seqno) (local bool,
	err error) {
	if has {
		return true, b.verifyLocal(first, last)
	}
	return b.reuseStaged(ctx, first, last)
}

// readGap returns entries of a gap. Those of a suspect come from there only if no other node has
// them.
func (b *backfillAttempt) readGap(first, last ledger.Seqno) (raw []byte, err error) {
	if b.suspects.coversSeqno(first) {
		if raw, _, err = b.Fetch(first, last, pieceBytes); err == nil {
			return raw, nil
		}
	}
	raw, _, err = b.Read(first, last, pieceBytes)
	return raw, err
}

var errStopWalk = errors.New("that is enough for now")

// verifyLocal checks some entries of a file here. It does not use Read, which could take the
// entries from another node instead.
func (b *backfillAttempt) verifyLocal(first, last ledger.Seqno) error {
	size := 0
	err := b.local.Walk(first, func(it chunk.Item) error {
		err := b.verifyEntry(it)
		if size += len(it.Raw); err == nil && (it.Seqno == last || size >= pieceBytes) {
			err = errStopWalk
		}
		return err
	})
	if errors.Is(err, errStopWalk) || errors.Is(err, fs.ErrNotExist) &&
		b.relistAndFind(b.check.Last().Seqno+1) {
		return nil
	}
	noDescriptors := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	if bad := (*chunk.Error)(nil); errors.As(err, &bad) && !noDescriptors {
		return &damagedFilesError{[]string{bad.File}, err}
	}
	return err
}

// relistAndFind lists the files again, and reports whether one of them has an entry. A file may
// have been removed because an archive has a copy, or put back by the operator.
func (b *backfillAttempt) relistAndFind(s ledger.Seqno) (has bool) {
	here, err := b.listChunks()
	if err == nil {
		b.local = here
		has, _ = b.hasLocal(s)
	}
	return has
}

// wasRestored reports whether the ledger directory has a file with an entry, which Read cannot see.
func (b *backfillAttempt) wasRestored(s ledger.Seqno) bool {
	dir, err := chunk.DirOptions{FS: &b.suspects, CommittedOnly: true}.Open(b.Dir)
	if err == nil {
		_, err = dir.ReadEntry(s)
	}
	return err == nil
}

// verifyEntry checks the next entry.
func (b *backfillAttempt) verifyEntry(it chunk.Item) error {
	if _, err := b.check.VerifyNext(it.Raw); err != nil {
		return err
	}
	if time.Since(b.loggedAt) >= progressLogInterval {
		b.loggedAt = time.Now()
		b.Log.Info("fetching the ledger before the snapshot", "seqno", it.Seqno,
			"of", b.To.Last.Seqno)
	}
	return nil
}
