package follow

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

// slowDisk is a file system on which each sync of a ledger file waits for a token, once it is slow.
// It knows how many bytes of each file are durable.
type slowDisk struct {
	chunk.FS
	slow    atomic.Bool
	tokens  chan struct{} // closed when the disk is fast again
	durable sync.Map      // by the name that a file had first
}

func installSlowDisk(o *Options) *slowDisk {
	d := &slowDisk{FS: o.FS, tokens: make(chan struct{})}
	o.FS = d
	return d
}

func (d *slowDisk) Create(name string) (chunk.File, error) {
	file, err := d.FS.Create(name)
	if _, ok := chunk.ParseName(filepath.Base(name)); ok {
		d.durable.Store(filepath.Base(name), int64(0))
		file = slowFile{file, filepath.Base(name), d}
	}
	return file, err
}

type slowFile struct {
	chunk.File
	name string
	disk *slowDisk
}

func (f slowFile) Sync() error {
	size, err := f.Size()
	if f.disk.slow.Load() {
		<-f.disk.tokens
	}
	f.disk.durable.Store(f.name, size)
	return err
}

// sync lets one sync end, if one waits.
func (d *slowDisk) sync() {
	select {
	case d.tokens <- struct{}{}:
	default:
	}
	synctest.Wait()
}

// cutPower turns a copy of the ledger files into what a loss of power may leave.
func (d *slowDisk) cutPower(t *testing.T, dir string, chance *rand.Rand) {
	for _, file := range fixture.Must(os.ReadDir(dir))(t) {
		durable, open := d.durable.Load(file.Name())
		if !open {
			continue
		}
		name, safe := filepath.Join(dir, file.Name()), int(durable.(int64))
		b := fixture.File(t, name)
		at := safe + chance.IntN(len(b)-safe+1)
		switch chance.IntN(5) {
		case 0:
			b = b[:safe]
		case 1:
			b = b[:at]
		case 2, 3:
			clear(b[at:min(at+512, len(b))])
		}
		if fixture.Write(t, name, b); len(b) == 0 && chance.IntN(2) == 0 {
			fixture.Check(t, os.Remove(name))
		}
	}
}

func finalFiles(t *testing.T, f *Follower) int {
	return len(fixture.Must(ledgerdir.Select(ledgerdir.NamesPerPass, ledgerdir.OldestFirst,
		ledgerdir.IsFinal, f.Ledger()))(t))
}

// startFeed runs a follower with one source, and returns its feed. Unlike Run it starts no sync
// itself.
func startFeed(t *testing.T, f *Follower) (request func() string) {
	name := filepath.Join(t.TempDir(), "feed")
	runInBackground(t, func(ctx context.Context) error {
		return f.verifier.readFrom(ctx, f.sources[0], 0)
	})
	runInBackground(t, func(ctx context.Context) error {
		return f.Feeds().Append(ctx, name, feed.Request{})
	})
	return func() string {
		synctest.Wait()
		return string(fixture.File(t, name))
	}
}

func TestNoLineWaitsForASyncOfTheCopy(t *testing.T) {
	r := loadRecording(t, "trio_log")
	want, files := r.wholeFeed(t), finalFiles(t, caughtUp(t, r.options(t, r.node("node"))))
	fixture.Equal(t, files > 2, true, "the ledger has several files")
	synctest.Test(t, func(t *testing.T) {
		node := r.node("node").upTo(1)
		o := r.options(t, node)
		d := installSlowDisk(&o)
		d.slow.Store(true)
		f := openFollower(t, o)
		feed, fast := startFeed(t, f), sync.OnceFunc(func() { close(d.tokens) })
		defer fast()
		for i, id := range r.signs {
			node.upTo(i + 1)
			awaitHead(t, f, id, PollInterval+time.Millisecond)
		}
		fixture.Equal(t, feed(), want)
		fixture.Equal(t, finalFiles(t, f), 0)
		fast()
		synctest.Wait()
		fixture.Equal(t, finalFiles(t, f), files, "without a later transaction")
		r.checkCopy(t, f)
	})
}

// A loss of power may shorten several files. One run without a node keeps the remembered root.
func TestOneRunMendsSeveralTornFiles(t *testing.T) {
	r := loadRecording(t, "trio_log")
	want, gaps := r.wholeFeed(t), 0
	for seed := range uint64(24) {
		chance := rand.New(rand.NewPCG(seed, 0))
		after := r.options(t, r.node("node"))
		synctest.Test(t, func(t *testing.T) { r.losePower(t, after.Dir, chance) })
		fixture.Must(memdir.In(after.Dir).Root())(t, seed)
		files := fixture.Must(chunk.OpenDir(filepath.Join(after.Dir, ledgerdir.Folder)))(t)
		if files.Walk(1, func(chunk.Item) error { return nil }) != nil {
			gaps++
		}
		runWithoutNodes(t, after)
		fixture.Check(t, verifyAsBackup(t, after), seed)
		f := caughtUp(t, after)
		r.checkCopy(t, f)
		fixture.Equal(t, printFeed(t, f, feed.Request{}), want, seed)
	}
	fixture.Equal(t, gaps >= 10, true, gaps)
}

// losePower follows on a slow disk, and copies what is left of the folder after a loss of power.
func (r *recording) losePower(t *testing.T, to string, chance *rand.Rand) {
	remembered := len(r.signs)/4 + chance.IntN(len(r.signs)/2)
	node := r.node("node").upTo(remembered)
	o := r.options(t, node)
	d := installSlowDisk(&o)
	f := caughtUp(t, o) // it saves no state, so the next start audits the remembered root again
	w := fixture.Must(NewWatcher(o.Dir, WatchOptions{Interval: time.Hour}))(t)
	fixture.Check(t, w.Run(t.Context(), f))
	d.slow.Store(true)
	defer close(d.tokens)
	startFeed(t, f)
	for i := remembered; i < len(r.signs); i++ {
		node.upTo(i + 1)
		awaitHead(t, f, r.signs[i], time.Second)
		if synctest.Wait(); chance.IntN(4) == 0 {
			d.sync()
		}
	}
	fixture.Check(t, os.CopyFS(to, os.DirFS(o.Dir)))
	d.cutPower(t, filepath.Join(to, ledgerdir.Folder), chance)
}

// Other followers and backups read only the files that have their final names.
func TestOneRunCompletesTheFilesThatAKillLeftOpen(t *testing.T) {
	r := loadRecording(t, "trio_log")
	files := finalFiles(t, caughtUp(t, r.options(t, r.node("node"))))
	o := r.options(t, r.node("node"))
	o.FS = renameHookFS{o.FS, func() error { return errKilled }}
	f := openFollower(t, o)
	fixture.Fails(t, f.CatchUp(t.Context()), errKilled)
	f.crash()
	fixture.Equal(t, finalFiles(t, f), 0)
	runWithoutNodes(t, o)
	fixture.Equal(t, finalFiles(t, f), files)
}

// renameHookFS is a file system that calls a function before it gives a file its final name.
type renameHookFS struct {
	chunk.FS
	before func() error
}

func (r renameHookFS) Rename(from, to string) error {
	if err := r.before(); err != nil {
		return err
	}
	return r.FS.Rename(from, to)
}

// There is space for entries, but none for a longer name. The service is idle when space is freed.
func TestAFullDiskErrorClearsWithItsCause(t *testing.T) {
	r := loadRecording(t, "trio_log")
	synctest.Test(t, func(t *testing.T) {
		var full, room atomic.Bool
		node := r.node("node").upTo(1)
		o := r.options(t, node)
		o.FS = renameHookFS{o.FS, func() error {
			if full.Store(!room.Load()); full.Load() {
				return syscall.ENOSPC
			}
			return nil
		}}
		f := openFollower(t, o)
		runInBackground(t, f.Run)
		for i, id := range r.signs {
			node.upTo(i + 1)
			awaitHead(t, f, id, time.Second)
			synctest.Wait()
			fixture.Equal(t, strings.Contains(f.Progress().BlockedBy, "disk is full"), full.Load(), id)
		}
		fixture.Equal(t, full.Load(), true)
		room.Store(true)
		time.Sleep(2 * retryInterval)
		fixture.Equal(t, f.Progress().BlockedBy, "")
	})
}

// The disk fails a while after the follower has got the last entries.
func TestAFileThatCannotBeCompletedIsAnError(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	runFor := func(f *Follower, d time.Duration) error {
		ctx, stop := context.WithTimeout(context.Background(), d)
		defer stop()
		return f.Run(ctx)
	}
	for name, run := range map[string]func(*Follower, *mockNode) error{
		"once": func(f *Follower, _ *mockNode) error { return f.CatchUp(context.Background()) },
		"idle": func(f *Follower, _ *mockNode) error { return runFor(f, time.Minute) },
		"stopping": func(f *Follower, _ *mockNode) error {
			return errors.Join(runFor(f, time.Second/2), f.Close())
		},
		"without a node": func(f *Follower, node *mockNode) error {
			f.sources[0].Source = &fadingNode{mockNode: node, at: time.Now().Add(time.Second / 2)}
			return runFor(f, time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := r.node("node")
				o := r.options(t, node)
				o.FS = renameHookFS{o.FS, func() error {
					time.Sleep(3 * time.Second / 2)
					return syscall.EIO
				}}
				fixture.Fails(t, run(openFollower(t, o), node), syscall.EIO)
			})
		})
	}
}

// fadingNode is a node that does not answer after a time.
type fadingNode struct {
	*mockNode
	at time.Time
}

func (f *fadingNode) Claim(ctx context.Context) (Claim, error) {
	if time.Now().After(f.at) {
		return unreachableNode{}.Claim(ctx)
	}
	return f.mockNode.Claim(ctx)
}

func (f *fadingNode) Entries(ctx context.Context, from ledger.Seqno, limit int) ([]byte, error) {
	if _, err := f.Claim(ctx); err != nil {
		return nil, err
	}
	return f.mockNode.Entries(ctx, from, limit)
}

// slowWrites is a file system on which it takes long to begin a file.
type slowWrites struct{ chunk.FS }

func (s slowWrites) Create(name string) (chunk.File, error) {
	time.Sleep(5 * sourceplan.MinStallTimeout)
	return s.FS.Create(name)
}

func TestASlowDiskIsNoFaultOfANode(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	synctest.Test(t, func(t *testing.T) {
		node, said := r.node("node"), &strings.Builder{}
		node.entriesPerResponse = 3
		o := r.options(t, node)
		o.Log = slog.New(slog.NewTextHandler(said, &slog.HandlerOptions{Level: slog.LevelWarn}))
		o.FS = slowWrites{o.FS}
		f := openFollower(t, o)
		runInBackground(t, f.Run)
		awaitHead(t, f, r.end(), time.Hour)
		synctest.Wait()
		fixture.Equal(t, said.String(), "")
	})
}
