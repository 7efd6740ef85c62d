// Package folderlock lets commands that run side by side in one folder, such as `join --wait` and
// `up`, take turns at changing a file there.
package folderlock

import (
	"context"
	"errors"
	"os"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/host/outputs"
)

const interval = 100 * time.Millisecond

// Await returns when this process has the lock of a folder.
func Await(ctx context.Context, path string) (unlock func(), err error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	for !outputs.TryLock(dir) {
		if err := retry.Sleep(ctx, interval); err != nil {
			return nil, errors.Join(err, dir.Close())
		}
	}
	return func() { _ = dir.Close() }, nil // nothing was written
}
