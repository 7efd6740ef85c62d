package chunk

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"concordat/ledger"
)

// Discard removes a complete file whose copy is in no directory. Its entries are not found any
// more. The caller must have verified the copy. confirm looks for it again while the file is moved
// aside, because the copy may be this very file. After an error the file stays. During a recovery
// Discard removes nothing. Any goroutine may call it.
func (w *Writer) Discard(name Name, confirm func() error) error {
	path := filepath.Join(w.dir, name.String())
	aside := path + suffixIgnored
	w.adoptMu.Lock() // or a listing that still has the file would index it again
	if !w.switchToArchive([]Name{name}, &Dir{fileIndex: fileIndex{src: w.fs}}) {
		w.adoptMu.Unlock()
		return fmt.Errorf("%w: a recovery goes on", ErrNotArchived)
	}
	err := w.fs.Rename(path, aside)
	w.adoptMu.Unlock()
	if err != nil {
		return errors.Join(err, w.Adopt(name.Last))
	}
	if err := confirm(); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", ErrNotArchived, err), w.fs.Rename(aside, path),
			w.Adopt(name.Last))
	}
	return w.fs.Remove(aside)
}

// Lacks reports whether no file has an entry, although one has a later entry. It reads no file. Any
// goroutine may call it.
func (w *Writer) Lacks(seqno ledger.Seqno) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	_, completed := w.mu.completed.findFile(seqno)
	_, archived := w.mu.archive.findFile(seqno)
	if completed || archived {
		return false
	}
	if len(w.mu.open) > 0 {
		return seqno < w.mu.open[0].name.First
	}
	return slices.ContainsFunc(w.mu.completed.infos, func(i Info) bool { return i.First > seqno })
}
