// offload.go removes the ledger files of a node that the archive has.

package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"concordat/ledger/chunk"
)

// compareBytes is the part of a file that is compared at once.
const compareBytes = 256 << 10

var errDiffers = errors.New("the archive has other bytes than this node, so the file stays here")

// Discarder removes ledger files; *chunk.Writer is one.
type Discarder interface {
	Discard(file chunk.Name, confirm func() error) error
}

// Offload removes those of some committed files in dir that the archive has, byte for byte. It
// stops when the server fails. A file that is not there yet is no reason for a warning. mayRemove
// has the last word on each file.
func (a *Archive) Offload(ctx context.Context, dir string, names []chunk.Name, from Discarder,
	mayRemove func(chunk.Name) bool) {
	if len(names) == 0 || a.Refresh(ctx) != nil {
		return
	}
	var removed []chunk.Name
	for _, name := range names {
		f, ok := a.findFile(name.First)
		if !ok || ctx.Err() != nil {
			continue
		}
		err := a.compareFile(dir, name, f)
		if err == nil && !mayRemove(name) {
			continue
		}
		if err == nil {
			err = from.Discard(name, func() error {
				_, err := a.fetchRange(f, 0, 1)
				return err
			})
		}
		if err == nil {
			removed = append(removed, name)
		} else if a.Warn(err); !errors.Is(err, errDiffers) {
			break
		}
	}
	if len(removed) > 0 {
		a.cfg.Log.Info("ledger files are removed that the archive has", "from", removed[0].String(),
			"to", removed[len(removed)-1].String(), "files", len(removed))
	}
}

// compareFile compares a file of this node with the archive's, which it fetches whole.
func (a *Archive) compareFile(dir string, name chunk.Name, f file) error {
	local, err := chunk.OS.Open(filepath.Join(dir, name.String()))
	if err != nil {
		return err
	}
	defer local.Close()
	size, err := local.Size()
	if err != nil {
		return err
	}
	if name != f.name() || size != f.size {
		return fmt.Errorf("%s: %w", name, errDiffers)
	}
	return a.streamRange(f, 0, size, func(body io.Reader) error {
		here, there := make([]byte, min(size, compareBytes)), make([]byte, min(size, compareBytes))
		for at := int64(0); at < size; at += compareBytes {
			n := min(size-at, compareBytes)
			if err := readFull(body, there[:n]); err != nil {
				return err
			}
			if _, err := local.ReadAt(here[:n], at); err != nil {
				return err
			}
			if !bytes.Equal(here[:n], there[:n]) {
				return errDiffers
			}
		}
		return nil
	})
}
