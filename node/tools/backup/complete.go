// complete.go finds files that a backup has lost since they were copied, as to a rule of the bucket
// that expires objects. It judges by names and sizes: only Verify reads everything.

package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger/chunk"
)

// copyAgain is the advice for a backup that has lost ledger files.
const copyAgain = "remove any rule that expires files here; then put them back, or remove " +
	manifestName + " and run the backup again from a source that has the whole ledger"

// checkChunks returns an error if the chunks up to the run's point have a gap, or another size than
// when they were copied.
func (r *run) checkChunks(ctx context.Context) error {
	list, err := listed(ctx, r.To)
	if err != nil {
		return err
	}
	var last uint64
	for i, n := range list {
		if i == 0 && n.First > 1 {
			if ok, err := r.beginsWith(ctx, n); err != nil {
				return err
			} else if ok {
				last = n.First - 1
			}
		}
		if n.First > last+1 {
			return fmt.Errorf("%w: the backup has lost the ledger files with the entries %d to %d, and cannot be restored: %s", ErrRefused, last+1, n.First-1, copyAgain)
		}
		last = max(last, n.Last)
	}
	return r.checkSize(ctx)
}

// beginsWith reports whether the ledger begins with a stored chunk whose first seqno is not 1.
func (r *run) beginsWith(ctx context.Context, n chunk.Name) (bool, error) {
	dir, err := os.MkdirTemp(r.Staging, "first-")
	if err != nil {
		return false, fmt.Errorf("a folder for temporary files: %w", err)
	}
	defer os.RemoveAll(dir)
	_, err = fetch(ctx, stored{r.To, ledgerFolder}, Object{Name: n.String()},
		filepath.Join(dir, n.String()))
	return err == nil && begins(dir), err
}

func (r *run) checkSize(ctx context.Context) error {
	if r.chunkBytes == 0 {
		return nil
	}
	list, err := r.To.List(ctx, ledgerFolder)
	if err != nil {
		return err
	}
	var size int64
	for _, o := range list {
		if n, _ := chunk.ParseName(o.Name); n.Last <= r.at.Last.Seqno {
			size += o.Size
		}
	}
	if size != r.chunkBytes {
		return fmt.Errorf("%w: the backup's ledger files have %d bytes, and had %d when they were copied: find the damaged one with backup verify, and replace it", ErrRefused, size, r.chunkBytes)
	}
	return nil
}

// checkModels returns an error if a model that backup.json names is not among the stored files.
func checkModels(promised, stored []string) error {
	for _, name := range promised {
		if !slices.Contains(stored, name) {
			return fmt.Errorf("%w: %s names the model %.140q, but its file is missing: %s",
				ErrRefused, manifestName, name, withoutModel)
		}
	}
	return nil
}
