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
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
)

// Folder is the folder in the ledger directory in which missing files are made. It is removed when
// the copy ends.
const Folder = "backfill"

const (
	// pieceBytes is how many bytes of the ledger are requested at once.
	pieceBytes = 1 << 20
	// soon is the first pause after all nodes failed to answer. It is short, because a node that
	// has just joined is not connected to all others yet. Each later pause is twice as long, up to
	// retry.
	soon  = 100 * time.Millisecond
	retry = 5 * time.Second
	// patience is how long the nodes may fail before the log warns the operator. Perhaps no running
	// node has those entries.
	patience = 2 * time.Minute
	// restFactor is how many times as long as failed attempts worked the next one waits, at least.
	// It fetches the same entries again.
	restFactor = 4
	// reportEvery is how many entries pass between two lines of the log.
	reportEvery = 1 << 20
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
	// Room reports whether the disk of a folder keeps its reserve if it takes so many more bytes.
	// Nil means that there is no reserve.
	Room func(dir string, bytes int64) bool
	// From is the end of the part of the ledger that no node has, zero if there is none. To is
	// where the node started.
	From, To prefix.Origin
	// Read returns about maxBytes of committed entries from first on, and the last seqno of them.
	// They come from files here or from another node. Ask does the same without the files here.
	Read, Ask func(first, last ledger.Seqno, maxBytes int) (raw []byte, to ledger.Seqno, err error)
	// Doubt makes the next call of Read ask another node first, because the last one sent wrong
	// entries.
	Doubt func()
	// ViewAt returns the view of a seqno.
	ViewAt func(ledger.Seqno) (ledger.View, bool)
	// Adopt makes the ledger use the complete files that are now in Dir, up to a seqno.
	Adopt func(upTo ledger.Seqno) error
	Log   *slog.Logger

	suspects suspects
	warned   map[string]time.Time // when the log last had a warning
	idle     time.Duration        // how long the attempts only waited, since the last rest
	resume   bool                 // the last attempt failed for a reason other than wrong entries
}

// ErrOther is returned for entries that do not lead to the snapshot.
var ErrOther = errors.New("the entries of other nodes from before the snapshot do not fit it")

// fair is how many times the entries of other nodes are blamed before all files here are.
const fair = 3

// Run completes the files. It returns when they are complete or ctx ends: no error ends it. After
// an error of the disk or the system it retries with backoff, and keeps the files that it fetched.
//
// If files seem damaged, it prefers the entries of other nodes. If a node sends wrong entries, it
// asks the next one. If that does not help, all files here are suspects: they may be of another
// ledger, even if they fit each other. When nothing is left to try, it begins again, because a file
// may have been replaced.
func (c Backfill) Run(ctx context.Context) error {
	c.suspects, c.warned = noSuspects(c.Dir), map[string]time.Time{}
	wait, began := soon, time.Now()
	for doubts := 0; ; {
		err := c.complete(ctx)
		bad := (*damaged)(nil)
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case errors.As(err, &bad):
			c.warn(bad.paths, bad.cause)
		case !errors.Is(err, ErrOther):
			c.warnOfFailure(err)
		case doubts >= fair:
			bad = c.blameAll(err)
		default:
			if doubts++; doubts == 1 {
				c.Log.Warn("the ledger from before the snapshot came with errors; asking other nodes until it is right", "err", err)
			}
		}
		if bad != nil && c.suspects.add(bad.paths) {
			continue
		}
		rest := wait
		if bad != nil {
			c.suspects, rest = noSuspects(c.Dir), max(wait, restFactor*(time.Since(began)-c.idle))
		}
		c.Doubt()
		pause(ctx, rest)
		wait, began, c.idle = min(2*wait, patience), time.Now(), 0
	}
}

// list returns the complete files here and in the archives.
func (c *Backfill) list() (*chunk.Dir, error) {
	dirs := append([]string{c.Dir}, chunk.Readable(c.Archives)...)
	return chunk.DirOptions{FS: &c.suspects, CommittedOnly: true}.Open(dirs...)
}

// complete makes one attempt to complete the files.
func (c *Backfill) complete(ctx context.Context) error {
	b := &fill{Backfill: c, at: filepath.Join(c.Dir, Folder)}
	err := b.attempt(ctx)
	wrong := errors.Is(err, ErrOther) || errors.As(err, new(*damaged))
	if c.resume = err != nil && !wrong && ctx.Err() == nil; c.resume {
		return err
	}
	if left := os.RemoveAll(b.at); left != nil {
		c.Log.Warn("a folder that the copy of the ledger no longer needs stays", "err", left)
	}
	return err
}

// fill is one attempt.
type fill struct {
	*Backfill
	here  *chunk.Dir
	at    string
	kept  *chunk.Dir // the files in at that earlier attempts fetched
	made  []string   // the files in at whose entries this attempt has checked
	check *prefix.Prefix
	gap   string // folder for the files of the present gap
	files *chunk.Writer
	buf   []byte // checked entries that are not written yet
}

func (b *fill) attempt(ctx context.Context) (err error) {
	if b.here, err = b.list(); err != nil {
		return err
	}
	if b.kept, err = b.listKept(); err != nil {
		return err
	}
	fetches := b.missing(b.From.Last.Seqno+1) != 0
	if fetches && !b.resume {
		b.Log.Info("fetching the ledger before the snapshot, in the background",
			"up_to", b.To.Last.Seqno)
	}
	err = b.run(ctx) // also checks the files that are here
	if b.files != nil {
		err = errors.Join(err, b.files.Close())
	}
	if err == nil {
		err = b.move()
	}
	if err == nil && (fetches || b.resume) {
		b.Log.Info("the ledger before the snapshot is complete")
	}
	return err
}

// missing returns the first seqno from s on that no file here has, 0 for none.
func (b *fill) missing(s ledger.Seqno) ledger.Seqno {
	for _, i := range b.here.Chunks() {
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

// has reports whether a file here has an entry. It also returns the last seqno for which the answer
// is the same.
func (b *fill) has(s ledger.Seqno) (has bool, to ledger.Seqno) {
	to = b.To.Last.Seqno
	for _, i := range b.here.Chunks() {
		if i.First <= s && s <= i.Last {
			return true, min(i.Last, to)
		}
		if i.First > s {
			return false, min(i.First-1, to)
		}
	}
	return false, to
}

func (b *fill) run(ctx context.Context) error {
	// The root proves the entries with their private parts, so no ledger secret is needed.
	b.check = prefix.New(b.From, nil, 0, func(s ledger.Seqno) ledger.View {
		v, _ := b.ViewAt(s)
		return v
	})
	b.check.PublicTo(b.To.Last.Seqno)
	wait, alone := soon, time.Duration(0)
	for next := b.From.Last.Seqno + 1; next <= b.To.Last.Seqno; next = b.check.Last().Seqno + 1 {
		has, to := b.has(next)
		started, idle := time.Now(), b.idle
		if local, err := b.checkLocal(ctx, has, next, to); err != nil {
			return b.blame(err)
		} else if local {
			if pause(ctx, time.Since(started)); ctx.Err() != nil {
				return ctx.Err()
			}
			continue
		}
		raw, err := b.read(next, to)
		switch {
		case err != nil && ctx.Err() == nil:
			b.Log.Debug("no node has the ledger before the snapshot now; trying again",
				"from", next, "err", err)
			b.warnOfUnreadable(err)
			lost := time.Since(started) + wait // a silent node is asked for seconds
			if alone+lost >= patience && b.suspects.have(next) {
				return &damaged{cause: err} // the next attempt sees whether it was replaced
			}
			if alone < patience && alone+lost >= patience {
				b.Log.Warn("no node has the ledger from before this one's snapshot: put any other copy into a folder of ledger.read_only_directories, or the service cannot be recovered without the snapshot", "from", next)
			}
			pause(ctx, wait)
			alone, b.idle, wait = alone+lost, b.idle+lost, min(2*wait, retry)
			if b.files == nil && b.putBack(next) { // a gap that is half written must keep its end
				b.again(next)
			}
			continue
		case ctx.Err() != nil:
			return ctx.Err()
		}
		if _, err := reader.Run(raw, next, func(it chunk.Item) error {
			if err := b.take(it); err != nil {
				return err
			}
			return b.write(ctx, it, to)
		}); err != nil {
			return b.blame(err)
		}
		wait, alone = soon, 0
		// It works only half of the time, because this is not urgent. Waiting for room is no work.
		pause(ctx, time.Since(started)-(b.idle-idle))
	}
	mark := b.check.Mark()
	if mark.Last != b.To.Last || mark.Root() != (&prefix.Mark{
		Peaks: b.To.Peaks, Leaf: b.To.LastLeaf,
	}).Root() {
		return b.blameEnd()
	}
	return nil
}

// checkLocal checks some entries from first on, if they need not be fetched.
func (b *fill) checkLocal(ctx context.Context, has bool, first, last ledger.Seqno) (local bool,
	err error) {
	if has {
		return true, b.own(first, last)
	}
	return b.reuse(ctx, first, last)
}

// read returns entries of a gap. Those of a suspect come from there only if no other node has them.
func (b *fill) read(first, last ledger.Seqno) (raw []byte, err error) {
	if b.suspects.have(first) {
		if raw, _, err = b.Ask(first, last, pieceBytes); err == nil {
			return raw, nil
		}
	}
	raw, _, err = b.Read(first, last, pieceBytes)
	return raw, err
}

var errEnough = errors.New("that is enough for now")

// own checks some entries of a file here. It does not use Read, which could take the entries from
// another node instead.
func (b *fill) own(first, last ledger.Seqno) error {
	size := 0
	err := b.here.Walk(first, func(it chunk.Item) error {
		err := b.take(it)
		if size += len(it.Raw); err == nil && (it.Seqno == last || size >= pieceBytes) {
			err = errEnough
		}
		return err
	})
	if errors.Is(err, errEnough) || errors.Is(err, fs.ErrNotExist) &&
		b.again(b.check.Last().Seqno+1) {
		return nil
	}
	noDescriptors := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	if bad := (*chunk.Error)(nil); errors.As(err, &bad) && !noDescriptors {
		return &damaged{[]string{bad.File}, err}
	}
	return err
}

// again lists the files again, and reports whether one of them has an entry. A file may have been
// removed because an archive has a copy, or put back by the operator.
func (b *fill) again(s ledger.Seqno) (has bool) {
	here, err := b.list()
	if err == nil {
		b.here = here
		has, _ = b.has(s)
	}
	return has
}

// putBack reports whether the ledger directory has a file with an entry, which Read cannot see.
func (b *fill) putBack(s ledger.Seqno) bool {
	dir, err := chunk.DirOptions{FS: &b.suspects, CommittedOnly: true}.Open(b.Dir)
	if err == nil {
		_, err = dir.ReadEntry(s)
	}
	return err == nil
}

// take checks the next entry.
func (b *fill) take(it chunk.Item) error {
	if _, err := b.check.Entry(it.Raw); err != nil {
		return err
	}
	if it.Seqno%reportEvery == 0 {
		b.Log.Info("fetching the ledger before the snapshot", "seqno", it.Seqno,
			"of", b.To.Last.Seqno)
	}
	return nil
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}
