package chunk_test

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// Each disk operation of a scenario fails once, in every way it can. The writer names the file and
// stops, and what was synced can still be read.
func TestEveryDiskErrorStopsTheWriter(t *testing.T) {
	type fault struct {
		err   error
		short int
	}
	stops := 0
	faults := []fault{{syscall.EIO, -1}, {syscall.ENOSPC, 2}, {syscall.ENOSPC, 0}, {nil, 3}}
	for seed := range uint64(4) {
		for _, f := range faults {
			for at := range fixture.Rounds(t) {
				d := newDriver(t, seed)
				count, hit := 0, ""
				d.fs.fail = func(op, name string) (error, int) {
					count++
					if count == at && (f.err != nil || op == "write") {
						hit = op + " " + name
						return f.err, f.short
					}
					return nil, -1
				}
				if faultStep(t, d, &hit) {
					checkStopped(t, d, fmt.Sprintf("seed %d, %v/%d at operation %d (%s)", seed,
						f.err, f.short, at, hit))
					stops++
				}
				if count < at {
					break // the whole scenario ran
				}
			}
		}
	}
	if stops < 500 {
		t.Errorf("only %d faults were met", stops)
	}
}

// faultStep runs the driver until the fault happened. It returns false if it never did.
func faultStep(t *testing.T, d *driver, hit *string) bool {
	t.Helper()
	for range 60 {
		what, err := d.step()
		if *hit == "" && err == nil {
			continue
		}
		var where *chunk.Error
		if err == nil || !errors.As(err, &where) || !strings.HasPrefix(where.File, testDir) {
			t.Fatalf("%s met %s and returned %v", what, *hit, err)
		}
		return true
	}
	return false
}

func checkStopped(t *testing.T, d *driver, when string) {
	t.Helper()
	d.fs.fail = func(op, name string) (error, int) {
		t.Fatalf("%s: the writer went on with %s %s", when, op, name)
		return nil, -1
	}
	next := makeEntry(d.rng, d.w.Next(), 0)
	for what, err := range map[string]error{
		"append": d.w.Append(next), "sync": d.w.Sync(), "commit": d.w.Commit(1),
		"truncate": d.w.Truncate(1), "end recovery": d.w.EndRecovery(),
	} {
		if !errors.Is(err, chunk.ErrFailed) {
			t.Fatalf("%s: %s afterwards: %v", when, what, err)
		}
	}
	d.fs.fail = nil
	dir := openUndamaged(t, d.fs, when)
	expectEntries(t, dir.ReadEntry, d.entries[:min(d.durable, len(d.entries))], when)
}

// A write without an error that writes fewer bytes than asked for.
func TestShortWriteNamesTheByte(t *testing.T) {
	d := newDriver(t, 1)
	fixture.Check(t, d.append(1))
	end := 8 + len(d.entries[0])
	d.fs.fail = func(op, _ string) (error, int) { return nil, 10 }
	err := d.w.Append(makeEntry(d.rng, 2, 0))
	var where *chunk.Error
	if !errors.As(err, &where) || where.Offset != int64(end+10) ||
		!strings.Contains(err.Error(), "ledger_1") {
		t.Errorf("%v, want byte %d of ledger_1", err, end+10)
	}
}

// Readers and a background sync run beside the owner.
func TestConcurrentReadersAndSync(t *testing.T) {
	d := newDriver(t, 7)
	var group sync.WaitGroup
	stop := make(chan struct{})
	group.Go(func() {
		rng := rand.New(rand.NewPCG(9, 9))
		for {
			select {
			case <-stop:
				return
			default:
			}
			seqno := ledger.Seqno(1 + rng.IntN(300))
			if raw, err := d.w.ReadEntry(seqno); err == nil && len(raw) < 61 {
				t.Errorf("entry %d has %d bytes", seqno, len(raw))
			}
			fixture.NoError(t, d.w.Sync())
		}
	})
	for range 1500 {
		if what, err := d.step(); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	close(stop)
	group.Wait()
	d.readAll(t)
}

// A Sync beside the owner may find a file that was completed or rolled back meanwhile. The
// operating system's error for that is the one that the writer expects, and not a disk error.
func TestSyncOfClosedFileReturnsErrClosed(t *testing.T) {
	f := fixture.Must(chunk.OS.Create(filepath.Join(t.TempDir(), "ledger_1")))(t)
	fixture.Check(t, f.Close())
	fixture.Fails(t, f.Sync(), fs.ErrClosed, "sync")
	fixture.Fails(t, fixture.Err(f.ReadAt(make([]byte, 1), 0)), fs.ErrClosed, "read")
}

// failsOnce is a disk with one file. Its first sync calls a function and fails, and later ones
// succeed, as on Linux.
type failsOnce struct {
	chunk.FS
	chunk.File
	told   atomic.Bool
	during func()
}

func (f *failsOnce) Create(name string) (_ chunk.File, err error) {
	f.File, err = f.FS.Create(name)
	return f, err
}

func (f *failsOnce) Sync() error {
	if f.told.Swap(true) {
		return nil
	}
	f.during()
	return syscall.EIO
}

// Sync and Commit may sync one file at the same time. If one of them fails, both do.
func TestTwoSyncsShareAnError(t *testing.T) {
	for first := range 2 {
		disk := &failsOnce{FS: chunk.OS}
		w := fixture.Must(chunk.Open(t.TempDir(), chunk.Options{FS: disk}))(t)
		fixture.Check(t, w.Append(makeEntry(rand.New(rand.NewPCG(1, 1)), 1, ledger.FlagChunkAfter)))
		calls := []func() error{w.Sync, func() error { return w.Commit(1) }}
		second := make(chan error, 1)
		disk.during = func() {
			go func() { second <- calls[1-first]() }()
			time.Sleep(100 * time.Millisecond) // lets it overtake, if it can
		}
		fixture.Fails(t, calls[first](), syscall.EIO, first)
		fixture.Fails(t, <-second, syscall.EIO, first)
		_ = w.Close()
	}
}
