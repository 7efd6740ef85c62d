package follow

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/follow/webhook"
	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
)

// unsyncedCountFS is a file system that counts the writes to one file which are not durable.
type unsyncedCountFS struct {
	chunk.FS
	name          string
	writes, dirty int
	most          int // of dirty
}

func (c *unsyncedCountFS) OpenWrite(name string) (chunk.File, error) {
	file, err := c.FS.OpenWrite(name)
	if name == c.name {
		file = unsyncedCountFile{file, c}
	}
	return file, err
}

type unsyncedCountFile struct {
	chunk.File
	of *unsyncedCountFS
}

func (f unsyncedCountFile) WriteAt(b []byte, at int64) (int, error) {
	f.of.writes, f.of.dirty = f.of.writes+1, f.of.dirty+1
	f.of.most = max(f.of.most, f.of.dirty)
	return f.File.WriteAt(b, at)
}

func (f unsyncedCountFile) Sync() error {
	f.of.dirty = 0
	return nil
}

func TestEachWriteToAFeedIsDurableBeforeTheNext(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	synctest.Test(t, func(t *testing.T) {
		node := r.node("node").upTo(1)
		o := r.options(t, node)
		fs := &unsyncedCountFS{FS: o.FS, name: filepath.Join(t.TempDir(), "feed")}
		o.FS = fs
		f := openFollower(t, o)
		runInBackground(t, f.Run)
		runInBackground(t, func(ctx context.Context) error {
			return f.Feeds().Append(ctx, fs.name, feed.Request{})
		})
		for i, id := range r.signs {
			node.upTo(i + 1)
			awaitHead(t, f, id, time.Minute)
			synctest.Wait()
			fixture.Equal(t, f.Progress().Consumers[0].At, id)
			fixture.Equal(t, [...]int{fs.writes, fs.dirty, fs.most}, [...]int{i + 1, 0, 1})
		}
	})
}

// A disk may have later blocks of the last write, and lack earlier ones.
func TestAFeedWithAHoleIsRepaired(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	f := caughtUp(t, r.options(t, r.node("node")))
	whole, name := printFeed(t, f, feed.Request{}), filepath.Join(t.TempDir(), "feed")
	const block = 4096
	for _, back := range []int{block, block + 1, 2 * block, 5 * block} {
		at := len(whole) - back
		fixture.Write(t, name, whole[:at]+strings.Repeat("\x00", block)+whole[at+block:])
		fixture.Check(t, f.Feeds().Append(t.Context(), name, feed.Request{}))
		fixture.Equal(t, string(fixture.File(t, name)) == whole, true, back)
	}
	const other = "\x00\x00 a picture"
	fixture.Write(t, name, other)
	fixture.Fails(t, f.Feeds().Append(t.Context(), name, feed.Request{}), feed.ErrNoFeed)
	fixture.Equal(t, string(fixture.File(t, name)), other)
}

// roundTripFunc lets a test look at each request to a webhook.
type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// The power fails during a request and takes the copy. The node that answers next is behind.
func TestRepeatsAreMarkedAfterALossOfPower(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	synctest.Test(t, func(t *testing.T) {
		node, h, after := r.node("node"), &hookReceiver{t: t}, t.TempDir()
		o, hook := r.options(t, node), h.hook("https://hook.example")
		fixture.Check(t, os.Mkdir(filepath.Join(after, macstore.Folder), 0o755))
		hook.Client.Transport = roundTripFunc(func(req *http.Request) (*http.Response, error) {
			for _, name := range fixture.Must(filepath.Glob(o.Dir + "/follow/hook-*"))(t) {
				fixture.Write(t, filepath.Join(after, macstore.Folder, filepath.Base(name)),
					fixture.File(t, name))
			}
			return h.RoundTrip(req)
		})
		fixture.Check(t, hook.Post(t.Context(), caughtUp(t, o).Feeds(), feed.Request{}))
		o.Dir = after
		node.upTo(1)
		f := openFollower(t, o)
		runInBackground(t, f.Run)
		runInBackground(t, func(ctx context.Context) error {
			return h.hook("https://hook.example").Post(ctx, f.Feeds(), feed.Request{})
		})
		for i, id := range r.signs {
			node.upTo(i + 1)
			awaitHead(t, f, id, time.Minute)
			synctest.Wait()
		}
		_, requests := h.set(false, false)
		fixture.Equal(t, requests, 1+len(r.signs))
	})
}

func TestNewLinesHaveNoMarkAfterAnOrderlyEnd(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	node, h := r.node("node"), &hookReceiver{t: t}
	o, hook := r.options(t, node), h.hook("https://hook.example")
	hook.Client.Transport = roundTripFunc(func(req *http.Request) (*http.Response, error) {
		fixture.Equal(t, req.Header.Get("x-concordat-repeats"), "")
		return h.RoundTrip(req)
	})
	for i := range r.signs {
		synctest.Test(t, func(t *testing.T) {
			node.upTo(i + 1)
			f := openFollower(t, o)
			runInBackground(t, func(ctx context.Context) error {
				return hook.Post(ctx, f.Feeds(), feed.Request{})
			})
			synctest.Wait()
			fixture.Check(t, f.CatchUp(t.Context()))
			synctest.Wait()
		})
	}
	fixture.Equal(t, h.got, r.wholeFeed(t))
}

// The power fails after consumers got lines and before the copy has them. The service is then
// recovered without these, so the follower knows of no loss.
func TestAConsumerThatIsAheadOfARecoveryIsToldWhatToDo(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	f, h := caughtUp(t, r.options(t, r.node("node"))), &hookReceiver{t: t}
	gone := feed.Request{After: ledger.TxID{View: 1, Seqno: r.end().Seqno}}
	name := filepath.Join(t.TempDir(), "feed")
	fixture.Write(t, name, feed.LineStart+gone.After.String()+"\"}\n")
	err := f.Feeds().Append(t.Context(), name, feed.Request{})
	fixture.Fails(t, err, verified.ErrUnknown)
	fixture.Fails(t, err, "take the lines that the ledger lacks out of "+name)

	hook := h.hook("https://hook.example")
	file := hook.StateFile(f.macFiles)
	fixture.Check(t, f.macFiles.Save(file, webhook.State{
		Cursor: feed.Cursor{Read: gone.After, Sent: gone.After},
	}, nil))
	file = filepath.Join(f.opts.Dir, macstore.Folder, file)
	err = hook.Post(t.Context(), f.Feeds(), feed.Request{})
	fixture.Fails(t, err, verified.ErrUnknown)
	fixture.Fails(t, err, "remove "+file)
	fixture.Check(t, os.Remove(file))
	kept := feed.Request{After: r.signs[2]}
	fixture.Check(t, hook.Post(t.Context(), f.Feeds(), kept))
	fixture.Equal(t, h.got, printFeed(t, f, kept))
}

func TestAWrongAfterIsNotRememberedForAWebhook(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	f, h := caughtUp(t, r.options(t, r.node("node"))), &hookReceiver{t: t}
	hook, feed := h.hook("https://hook.example"), feed.Request{After: r.signs[2]}
	wrong := feed
	wrong.After.View++
	fixture.Fails(t, hook.Post(t.Context(), f.Feeds(), wrong), verified.ErrUnknown)
	fixture.Check(t, hook.Post(t.Context(), f.Feeds(), feed))
	fixture.Equal(t, h.got, printFeed(t, f, feed))
}

// gatedIndexFS is a file system on which the index waits for each sync.
type gatedIndexFS struct {
	chunk.FS
	synced chan error
}

func (s gatedIndexFS) Create(name string) (chunk.File, error) {
	file, err := s.FS.Create(name)
	if filepath.Base(name) == "index" {
		file = gatedIndexFile{file, s.synced}
	}
	return file, err
}

type gatedIndexFile struct {
	chunk.File
	synced chan error
}

func (f gatedIndexFile) Sync() error { return <-f.synced }

func TestTheFollowerGoesOnWhileItSaves(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	for _, result := range []error{nil, errKilled} {
		synctest.Test(t, func(t *testing.T) {
			node := r.node("node").upTo(1)
			o := r.options(t, node)
			fs := gatedIndexFS{o.FS, make(chan error, 1)}
			o.FS = fs
			f := openFollower(t, o)
			sealed := func() ledger.Seqno {
				var s resumeState
				fixture.Must(f.macFiles.Load(macstore.StateName, &s))(t)
				return s.headSeqno()
			}
			time.Sleep(saveInterval)
			fixture.Check(t, f.CatchUp(t.Context()))
			node.upTo(2)
			fixture.Check(t, f.CatchUp(t.Context()))
			fixture.Equal(t, f.Head().ID, r.signs[1])
			fixture.Equal(t, sealed(), 0)
			fs.synced <- result
			synctest.Wait()
			node.upTo(3)
			if err := f.CatchUp(t.Context()); result == nil {
				fixture.Check(t, err)
				fixture.Equal(t, sealed(), r.signs[0].Seqno)
			} else {
				fixture.Fails(t, err, errUnsynced)
				fixture.Check(t, f.Close())
				fixture.Equal(t, sealed(), 0)
			}
		})
	}
}

// syncHookFS is a file system that calls a function in the place of each sync of a ledger file.
type syncHookFS struct {
	chunk.FS
	sync func() error
}

func (s syncHookFS) Create(name string) (chunk.File, error) {
	file, err := s.FS.Create(name)
	if _, ok := chunk.ParseName(filepath.Base(name)); ok {
		file = syncHookFile{file, s.sync}
	}
	return file, err
}

type syncHookFile struct {
	chunk.File
	sync func() error
}

func (f syncHookFile) Sync() error { return f.sync() }

// After a loss of power the copy must have the remembered root, or it is refused as a backup.
func TestTheCopyIsDurableBeforeItsRootIsRemembered(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	o := r.options(t, r.node("node"))
	o.FS = syncHookFS{o.FS, func() error {
		fixture.Fails(t, fixture.Err(memdir.In(o.Dir).Root()), os.ErrNotExist, "a late sync")
		return nil
	}}
	runWatcherOnce(t, o)
	fixture.Equal(t, fixture.Must(memdir.In(o.Dir).Root())(t).ID, r.end())
}

// After a failed sync the next one succeeds, and writes only what was written since.
func TestNoRootIsRememberedAfterAFailedSync(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	o := r.options(t, r.node("node"))
	var next error
	o.FS = syncHookFS{o.FS, func() (err error) {
		err, next = next, nil
		return err
	}}
	f := caughtUp(t, o)
	next = syscall.EIO
	w := fixture.Must(NewWatcher(o.Dir, WatchOptions{
		Interval: time.Hour, AlertTimeout: time.Hour,
	}))(t)
	fixture.Check(t, w.Run(t.Context(), f)) // it tries twice
	fixture.Fails(t, fixture.Err(memdir.In(o.Dir).Root()), os.ErrNotExist)
	fixture.SlicesEqual(t, alertSubjects(w.status.Load(), alert.Trouble), []string{"the memory"})
	f.crash()

	fs := &unsyncedCountFS{FS: o.FS, name: openFile(t, f)}
	o.FS = fs
	fixture.Equal(t, runWatcherOnce(t, o).Remembered, r.end().String())
	fixture.Equal(t, fs.writes > 0 && fs.dirty == 0, true, "written again, and synced")
}

// unreachableNode is a node that does not answer.
type unreachableNode struct{ *mockNode }

func (unreachableNode) Claim(context.Context) (Claim, error) {
	return Claim{}, errors.New("no route")
}

// verifyAsBackup verifies a follower's folder with the certificate in it.
func verifyAsBackup(t *testing.T, o Options) error {
	return fixture.Err(memdir.Verify(o.Dir, &backup.Check{ServiceCert: fixture.File(t, o.Dir,
		certName)}))
}

// runWithoutNodes runs a follower once while no node answers, as on the day of a recovery.
func runWithoutNodes(t *testing.T, o Options) {
	o.Sources, o.FS = []Source{unreachableNode{&mockNode{}}}, &faultyDisk{FS: chunk.OS}
	f := openFollower(t, o)
	fixture.Fails(t, f.CatchUp(t.Context()), "no route")
	fixture.Check(t, f.Close())
}

// The ledger and the certificate cannot change in one step.
func TestOneRunMendsAKillWithinARecovery(t *testing.T) {
	r, again := loadRecording(t, "recover_twice_log"), newReplayer(t)
	last := slices.IndexFunc(r.signs, func(id ledger.TxID) bool { return id.Seqno == 43 })
	refused := 0
	for dies := range int64(8) {
		node := r.node("node").upTo(last + 1)
		o := r.options(t, node)
		o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), again
		runWatcherOnce(t, o)
		f, d := openFollower(t, o), o.FS.(*faultyDisk)
		d.dies = d.changes.Load() + 1 + dies
		node.upTo(len(r.signs))
		fixture.Fails(t, f.CatchUp(t.Context()), errKilled)
		f.crash()
		if err := verifyAsBackup(t, o); err != nil {
			fixture.Fails(t, err, "run it once")
			refused++
		}
		runWithoutNodes(t, o)
		fixture.Check(t, verifyAsBackup(t, o))
	}
	fixture.Equal(t, refused > 0, true)
}

// A loss of power may leave zeros after the remembered root. Zeros in that root are damage.
func TestOneRunMendsATornEnd(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	for _, damage := range []int{0, 100} {
		o := r.options(t, r.node("node"))
		f := caughtUp(t, o)
		w := fixture.Must(NewWatcher(o.Dir, WatchOptions{Interval: time.Hour}))(t)
		fixture.Check(t, w.Run(t.Context(), f))
		f.crash()
		name := openFile(t, f)
		b := fixture.File(t, name)
		fixture.Write(t, name, append(b[:len(b)-damage], make([]byte, 4096)...))
		fixture.Fails(t, verifyAsBackup(t, o), "run it once")
		runWithoutNodes(t, o)
		fixture.Equal(t, verifyAsBackup(t, o) == nil, damage == 0, damage)
	}
}

// openFile returns the newest ledger file.
func openFile(t *testing.T, f *Follower) string {
	names := fixture.Must(ledgerdir.Select(1, ledgerdir.NewestFirst,
		func(chunk.Name) bool { return true },
		f.Ledger()))(t)
	return filepath.Join(f.Ledger(), names[0].String())
}
