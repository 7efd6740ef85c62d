// staging.go keeps the files that Backfill fetches in their own folder, until all are proven. The
// files of each gap have a folder in it.

package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
)

// listStaged returns the complete files of earlier attempts, and removes all others.
func (b *backfillAttempt) listStaged() (*chunk.Dir, error) {
	if !b.resume {
		return &chunk.Dir{}, os.RemoveAll(b.stagingDir)
	}
	gaps, err := pathsIn(b.stagingDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, gap := range gaps {
		if err := removeIncomplete(gap); err != nil {
			return nil, err
		}
	}
	return chunk.DirOptions{CommittedOnly: true}.Open(gaps...)
}

func removeIncomplete(dir string) error {
	paths, err := pathsIn(dir)
	for _, path := range paths {
		if n, ok := chunk.ParseName(filepath.Base(path)); !ok || !n.Committed {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

// pathsIn lists a folder. Unlike filepath.Glob, it does not take an error for an empty folder.
func pathsIn(dir string) (paths []string, err error) {
	names, err := chunk.OS.List(dir)
	for _, name := range names {
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths, err
}

// reuseStaged checks the file of an earlier attempt with which the gap from first to last begins,
// if there is one. A file that fails the check is removed, so that its entries are fetched again.
func (b *backfillAttempt) reuseStaged(ctx context.Context,
	first, last ledger.Seqno) (found bool, err error) {
	if b.files != nil {
		return false, nil
	}
	staged := b.staged.Chunks()
	i := slices.IndexFunc(staged, func(i chunk.Info) bool { return i.First == first })
	if i < 0 || staged[i].Last > last {
		return false, nil
	}
	err = b.staged.Walk(first, func(it chunk.Item) error {
		if err := b.verifyEntry(it); err != nil || it.Seqno < staged[i].Last {
			return errors.Join(err, ctx.Err())
		}
		return errStopWalk
	})
	if !errors.Is(err, errStopWalk) {
		return true, errors.Join(err, os.Remove(staged[i].Path))
	}
	b.verified = append(b.verified, staged[i].Path)
	return true, nil
}

// stageEntry adds an entry to the files of the gap that ends at `to`.
func (b *backfillAttempt) stageEntry(ctx context.Context, it chunk.Item, to ledger.Seqno) error {
	if b.files == nil {
		if err := b.beginGap(ctx, it.Seqno); err != nil {
			return err
		}
	}
	b.buf = append(b.buf, it.Raw...)
	if len(b.buf) < pieceBytes && it.Seqno != to {
		return nil
	}
	for b.HasFreeSpace != nil && !b.HasFreeSpace(b.Dir, int64(len(b.buf))) {
		if !b.awaitFreeSpace(ctx, errReserve) {
			return ctx.Err()
		}
	}
	err := b.files.AppendCommitted(b.buf)
	b.buf = b.buf[:0]
	if err != nil || it.Seqno != to {
		return err
	}
	return b.endGap(to)
}

var errReserve = fmt.Errorf("%w beyond ledger.free_space_reserve", syscall.ENOSPC)

// diskFullRetryDelay is the time between two attempts to write to a full disk.
const diskFullRetryDelay = time.Second

// awaitFreeSpace delays a write to a full disk, and reports whether to repeat it.
func (b *backfillAttempt) awaitFreeSpace(ctx context.Context, cause error) (tryAgain bool) {
	if b.shouldWarn("room") {
		b.Log.Warn("the copy of the ledger before the snapshot waits for free space: make room, and keep the nodes that have that ledger", "err", cause)
	}
	_ = retry.Sleep(ctx, diskFullRetryDelay)
	b.idle += diskFullRetryDelay
	return ctx.Err() == nil
}

func (b *backfillAttempt) beginGap(ctx context.Context, first ledger.Seqno) (err error) {
	b.gap = filepath.Join(b.stagingDir, strconv.FormatUint(first, 10))
	if err := os.RemoveAll(b.gap); err != nil {
		return err
	}
	b.files, err = chunk.Open(b.gap, chunk.Options{FS: b.FS, First: first, NoSync: b.NoSync})
	if err == nil {
		b.files.OnDiskFull(func(err error) bool { return b.awaitFreeSpace(ctx, err) })
	}
	return err
}

func (b *backfillAttempt) endGap(last ledger.Seqno) error {
	err := errors.Join(b.files.Sync(), b.files.Close())
	b.files = nil
	if err != nil {
		return err
	}
	// The entry after the gap may begin a new file, as the first one of a recovered service does.
	// Then the last entry of the gap has no flag that ends the file, but Recover ends it.
	end, err := chunk.Recover(b.gap, last, chunk.Options{FS: b.FS, NoSync: b.NoSync})
	if err != nil {
		return err
	}
	paths, err := pathsIn(b.gap)
	b.verified = append(b.verified, paths...)
	return errors.Join(err, end.Close())
}

// installStaged moves the new files into the ledger directory, and quarantines the suspects.
func (b *backfillAttempt) installStaged() error {
	for _, path := range b.verified {
		base := filepath.Base(path)
		if err := b.suspects.quarantine(base); err != nil {
			return err
		}
		if err := os.Rename(path, filepath.Join(b.Dir, base)); err != nil {
			return err
		}
	}
	if err := b.suspects.quarantineAll(); err != nil {
		return err
	}
	if !b.NoSync {
		if err := chunk.OS.SyncDir(b.Dir); err != nil {
			return err
		}
	}
	return b.Adopt(b.To.Last.Seqno)
}
