package transfer_test

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/cluster/transfer"
	"concordat/tests/fixture"
)

// faultyFS asks before each change whether it fails.
type faultyFS struct {
	chunk.FS
	fault func(op, name string) error
}

func (f faultyFS) Create(name string) (chunk.File, error) {
	if err := f.fault("create", name); err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	file, err := f.FS.Create(name)
	return faultyFile{file, name, f.fault}, err
}

func (f faultyFS) Rename(from, to string) error {
	if err := f.fault("rename", from); err != nil {
		return err
	}
	return f.FS.Rename(from, to)
}

func (f faultyFS) SyncDir(dir string) error { return f.fault("sync", dir) }

type faultyFile struct {
	chunk.File
	name  string
	fault func(op, name string) error
}

func (f faultyFile) WriteAt(b []byte, at int64) (int, error) {
	if err := f.fault("write", f.name); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}

// Sync writes nothing to the disk, which would only take time.
func (f faultyFile) Sync() error { return f.fault("sync", f.name) }

// failWith lets the changes of the new files fail as fault says.
func (w *testEnv) failWith(fault func(op, name string) error) {
	w.adjust = func(b *transfer.Backfill) { b.FS, b.NoSync = faultyFS{chunk.OS, fault}, false }
}

// completes runs the copy to its end, and checks the result.
func (w *testEnv) completes(about ...any) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Hour)
	defer cancel()
	fixture.Check(w.t, w.runUntil(ctx), about...)
	w.whole()
}

func (w *testEnv) whole() {
	w.t.Helper()
	w.same()
	fixture.Equal(w.t, w.adopted, w.loaded.Origin.Last.Seqno, "adopted")
	fixture.Fails(w.t, fixture.Err(os.Stat(filepath.Join(w.dir, transfer.StagingDir))),
		os.ErrNotExist)
}

// Each change of the new files fails once.
func TestNoErrorEndsTheCopy(t *testing.T) {
	fixture.Shared(t) // a skip in a bubble would end only its round
	causes := []error{syscall.ENOSPC, syscall.EMFILE, syscall.EIO}
	for at := range fixture.Rounds(t) {
		reached := false
		synctest.Test(t, func(t *testing.T) {
			w, changes, cause := recovered(t), 0, causes[(at-1)%len(causes)]
			w.failWith(func(string, string) error {
				changes++
				if changes == at {
					return cause
				}
				return nil
			})
			w.completes("change", at, cause)
			reached = changes >= at
			fixture.Equal(t, strings.Contains(w.said.String(), cause.Error()), reached, &w.said)
			if !reached && changes < 20 {
				t.Errorf("only %d changes were tried", changes)
			}
		})
		if !reached {
			break
		}
	}
}

// lastFile fails at the last file of the ledger, for as long as failing says.
func lastFile(op string, cause error, failing func() bool) func(op, name string) error {
	return func(now, name string) error {
		if now == op && filepath.Base(name) == "ledger_70" && failing() {
			return cause
		}
		return nil
	}
}

func TestTheCopyKeepsWhatItFetched(t *testing.T) {
	fixture.Shared(t)
	for op, cause := range map[string]error{
		"write": syscall.ENOSPC, "sync": syscall.ENOSPC, "rename": syscall.EIO,
	} {
		synctest.Test(t, func(t *testing.T) {
			w, early := recovered(t), 0
			var mended atomic.Bool
			w.liars.Store(1 << 30)
			w.spoil = func(s ledger.Seqno, raw []byte) []byte {
				if s < 70 {
					early++
				}
				return raw
			}
			w.failWith(lastFile(op, cause, func() bool { return !mended.Load() }))
			w.waits(func() { mended.Store(true) })
			w.whole()
			fixture.Equal(t, early, 69, op, "entries of complete files were fetched")
			fixture.Equal(t, strings.Count(w.said.String(), "level=WARN"), 1, op, &w.said)
		})
	}
}

// The disk that failed may have damaged what it took before.
func TestStagedFilesAreVerifiedAgain(t *testing.T) {
	fixture.Shared(t)
	for name, h := range damageCases(t) {
		if h.file != "ledger_13-34.committed" {
			continue // the last file is not kept
		}
		synctest.Test(t, func(t *testing.T) {
			w, failed := recovered(t), false
			w.failWith(lastFile("rename", syscall.EIO, func() bool {
				if failed {
					return false
				}
				path := filepath.Join(w.dir, transfer.StagingDir, "1", h.file)
				fixture.Write(t, path, h.do(fixture.File(t, path)))
				failed = true
				return true
			}))
			w.completes(name)
			fixture.Equal(t, failed, true, name)
		})
	}
}

func TestTheCopyLeavesTheReserveFree(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		w := recovered(t)
		var room atomic.Bool
		w.adjust = func(b *transfer.Backfill) {
			b.HasFreeSpace = func(string, int64) bool { return room.Load() }
		}
		w.waits(func() {
			fixture.Contains(t, w.said.String(), "ledger.free_space_reserve")
			fixture.Equal(t, len(fixture.Find(t, w.dir, transfer.StagingDir, "*", "*")), 0, "files")
			room.Store(true)
		})
		w.whole()
	})
}

func TestTheLedgerAdoptsTheFilesAtASecondAttempt(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		w, attempts := recovered(t), 0
		w.adjust = func(b *transfer.Backfill) {
			adopt := b.Adopt
			b.Adopt = func(upTo ledger.Seqno) error {
				if attempts++; attempts == 1 {
					return syscall.EMFILE
				}
				return adopt(upTo)
			}
		}
		w.completes()
		fixture.Equal(t, w.asked, 77, "entries were fetched")
	})
}
