package follow

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/reader"
	"concordat/ledger/receipt"
	"concordat/node/tools/follow/internal/ledgerdir"
)

// Folder is a ledger in folders of this machine, to which a node may still write.
type Folder struct {
	Dirs []string // as for chunk.OpenDir
	// Uncommitted also reads the files that are not committed. A running service may still take
	// back what is signed there.
	Uncommitted bool

	mu struct {
		sync.Mutex
		window *ledgerdir.Window // that was read last
		listed time.Time
	}
}

const (
	// listInterval is the least time between two listings of the files of a Folder.
	listInterval = 500 * time.Millisecond
	// folderResponseBytes is the size of a response of a Folder.
	folderResponseBytes = 1 << 20
)

func (f *Folder) String() string { return strings.Join(f.Dirs, ",") }

func (f *Folder) ledgerDirs() ledgerdir.Dirs {
	return ledgerdir.Dirs{Paths: f.Dirs, CommittedOnly: !f.Uncommitted}
}

// WindowAt returns files from a seqno on. It reads the folders again unless they were known to have
// it, or did not have it a moment ago.
func (f *Folder) windowAt(seqno ledger.Seqno) (*ledgerdir.Window, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w := f.mu.window; w != nil && seqno >= w.From &&
		(seqno <= w.Last() || !w.More && time.Since(f.mu.listed) < listInterval) {
		return w, nil
	}
	w, err := f.ledgerDirs().WindowAt(seqno)
	if err == nil {
		f.mu.window, f.mu.listed = w, time.Now()
	}
	return w, err
}

// invalidateWindow makes the next call list the files again, because they may have been renamed or
// repaired.
func (f *Folder) invalidateWindow(err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.window = nil
	return err
}

// Claim implements Source.
func (f *Folder) Claim(context.Context) (Claim, error) {
	d, err := f.ledgerDirs().OpenTail()
	if err != nil {
		return Claim{}, err
	}
	for seqno := d.Last(); seqno >= max(d.First(), 1); seqno-- {
		e, err := d.Parse(seqno)
		if err != nil {
			return Claim{}, err
		}
		if receipt.IsSignature(e.Public.Writes) {
			return Claim{Commit: e.ID()}, nil
		}
	}
	return Claim{}, nil
}

// errResponseFull ends a walk early.
var errResponseFull = errors.New("enough")

// Entries implements Source.
func (f *Folder) Entries(ctx context.Context, from ledger.Seqno, _ int) (run []byte, err error) {
	w, err := f.windowAt(from)
	if err == nil {
		err = w.CheckNoGap(from)
	}
	if err != nil {
		return nil, f.invalidateWindow(err)
	}
	err = reader.DirSource(w.Dir, from)(ctx, func(it chunk.Item) error {
		run = append(run, it.Raw...)
		if len(run) >= folderResponseBytes {
			return errResponseFull
		}
		return nil
	})
	if len(run) == 0 && err != nil { // else the next call meets the error again
		return nil, f.invalidateWindow(err)
	}
	return run, nil
}
