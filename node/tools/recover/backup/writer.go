package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/host/outputs"
)

// writer.go lets one run at a time write a backup. Neither store keeps anything that a killed run
// could leave behind: a folder has a lock of the kernel, and a bucket has conditional writes.

// ErrBusy means that another run writes the backup.
var ErrBusy = errors.New("another run writes this backup")

const (
	lockName = "backup.lock"
	// busyTimeout is how long a run waits for other ones, and busyInterval how often it looks.
	busyTimeout  = 10 * time.Minute
	busyInterval = 250 * time.Millisecond
)

// claimedNames are the objects that a run replaces. A remote store writes each only in the version
// with which the run began.
var claimedNames = []string{manifestName, tailName, certName, waitingName}

// asOnlyWriter does some work while no other run writes. It begins anew if one has come between.
func (j *Job) asOnlyWriter(ctx context.Context, work func() error) error {
	deadline := time.Now().Add(busyTimeout)
	for isFirst := true; ; isFirst = false {
		release, err := j.To.Claim(ctx)
		if err == nil {
			err = work()
			release()
		}
		switch {
		case !errors.Is(err, ErrBusy):
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("%w: run the command again when that has ended", err)
		case isFirst && j.OnBusy != nil:
			j.OnBusy()
		}
		if err := retry.Sleep(ctx, busyInterval); err != nil {
			return err
		}
	}
}

// HasHadRun reports whether a run has begun in a folder, even if it copied nothing.
func HasHadRun(dir string) bool {
	_, err := os.Lstat(Dir(dir).objectPath(lockName))
	return err == nil
}

// Claim implements Store.
func (d Dir) Claim(context.Context) (release func(), err error) {
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(d.objectPath(lockName), os.O_RDWR|os.O_CREATE, 0o644)
	if errors.Is(err, os.ErrPermission) { // a run of another user may have made the file
		if lock, _ = os.Open(d.objectPath(lockName)); lock != nil {
			err = nil
		}
	}
	if err != nil {
		return nil, err
	}
	release = func() { _ = lock.Close() } // nothing was written
	if !outputs.TryLock(lock) {
		release()
		return nil, ErrBusy
	}
	return release, nil
}
