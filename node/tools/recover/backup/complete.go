// complete.go finds files that a backup has lost since they were copied, as to a rule of the bucket
// that expires objects. It checks only names and sizes: only Verify reads everything.

package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger/chunk"
)

// lostFilesAdvice is the advice for a backup that has lost ledger files.
const lostFilesAdvice = "remove any rule that expires files here, and " + repairAdvice

// checkChunksPresent returns an error if the chunks up to the run's point have a gap, or another
// size than when they were copied.
func (r *jobRun) checkChunksPresent(ctx context.Context) error {
	list, err := listChunks(ctx, r.To)
	if err != nil {
		return err
	}
	var last uint64
	for i, n := range list {
		if i == 0 && n.First > 1 {
			if ok, err := r.chunkStartsLedger(ctx, n); err != nil {
				return err
			} else if ok {
				last = n.First - 1
			}
		}
		if n.First > last+1 {
			return fmt.Errorf("%w: the backup has lost the ledger files with the entries %d to %d: %s", ErrRefused, last+1, n.First-1, lostFilesAdvice)
		}
		last = max(last, n.Last)
	}
	return r.checkSize(ctx)
}

// chunkStartsLedger reports whether the ledger begins with a stored chunk whose first seqno is not
// 1.
func (r *jobRun) chunkStartsLedger(ctx context.Context, n chunk.Name) (bool, error) {
	dir, err := os.MkdirTemp(r.Staging, "first-")
	if err != nil {
		return false, fmt.Errorf("a folder for temporary files: %w", err)
	}
	defer os.RemoveAll(dir)
	_, err = fetchToFile(ctx, storeFetcher{r.To, ledgerFolder}, Object{Name: n.String()},
		filepath.Join(dir, n.String()))
	return err == nil && dirStartsLedger(dir), err
}

func (r *jobRun) checkSize(ctx context.Context) error {
	list, err := r.To.List(ctx, ledgerFolder)
	if err != nil {
		return err
	}
	var size int64
	for _, o := range list {
		if name := ledgerFolder + "/" + o.Name; isStray(name) {
			return fmt.Errorf("%.140q: %w: %s", name, errStray, strayCost)
		}
		if n, _ := chunk.ParseName(o.Name); n.Last <= r.verified.Last.Seqno {
			size += o.Size
		}
	}
	if r.chunkBytes != 0 && size != r.chunkBytes {
		return fmt.Errorf("%w: the backup's ledger files have %d bytes, and had %d when they were copied: %s", ErrRefused, size, r.chunkBytes, repairAdvice)
	}
	return nil
}

// checkModelsPresent returns an error if a model that backup.json names is not among the stored
// files.
func checkModelsPresent(expected, stored []string) error {
	for _, name := range expected {
		if !slices.Contains(stored, name) {
			return fmt.Errorf("%w: %s names the model %.140q, but its file is missing: %s",
				ErrRefused, manifestName, name, badModelAdvice)
		}
	}
	return nil
}
