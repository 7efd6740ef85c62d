package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/backup"
)

// store is the copy: the ledger files, and the index that proves them to readers.
type store struct {
	*index
	files *chunk.Writer // nil while the follower audits its own files
	// last is the newest entry in the files. It is not committed to them, because a later root may
	// show that it must be replaced.
	last []byte
}

// take opens the ledger files to continue after a head, which may be nil.
func (s *store) take(dir string, fs chunk.FS, head *Signature, has ledger.Seqno) (err error) {
	var last ledger.Seqno
	if head != nil {
		last = head.ID.Seqno
	}
	if has+1 < last {
		return fmt.Errorf("%w: this follower verified up to %v, but %s ends with entry %d: %s",
			ErrRefused, head.ID, dir, has, s.remedy())
	}
	s.files, err = chunk.Continue(dir, min(has, last), chunk.Options{FS: fs})
	if errors.Is(err, chunk.ErrGap) {
		return fmt.Errorf("%w: %w: %s", ErrRefused, err, s.remedy())
	} else if err != nil {
		return err
	}
	s.files.WhenFull(s.full)
	if has < last { // the follower died while it replaced that entry
		err = s.files.Append(head.Entry)
	}
	if head != nil && err == nil {
		s.last, err = s.files.ReadEntry(last)
	}
	return err
}

// append writes verified entries. The first is the newest one in the files, if they have any.
func (s *store) append(entries []ledger.Entry) error {
	head := &entries[len(entries)-1]
	if s.last != nil && bytes.Equal(s.last, entries[0].Raw) {
		entries = entries[1:]
	} else if s.last != nil {
		if err := s.files.Truncate(entries[0].Seqno - 1); err != nil {
			return err
		}
	}
	size := 0
	for i := range entries {
		size += len(entries[i].Raw)
	}
	run := make([]byte, 0, size)
	for i := range entries {
		run = append(run, entries[i].Raw...)
	}
	if err := s.files.Append(run); err != nil {
		return err
	}
	s.last = append(s.last[:0], head.Raw...)
	return s.files.Commit(head.Seqno - 1)
}

// entries returns the bytes of the entries from first to last, if they are at most limit.
func (s *store) entries(first, last ledger.Seqno, limit int) (run []byte, err error) {
	for first <= last && len(run) <= limit {
		more, to, err := s.files.ReadRun(first, last, limit-len(run))
		if err != nil {
			return nil, err
		}
		if first = to + 1; run == nil {
			run = more
		} else {
			run = append(run, more...)
		}
	}
	return run, nil
}

func (s *store) close() (err error) {
	if s.files != nil {
		err = s.files.Close()
	}
	return errors.Join(err, s.index.close())
}

// setAside takes everything after a seqno out of the ledger files of a follower's folder, and
// returns where it is now. A file that also has earlier entries is copied, and stays as an open
// one for chunk.Continue to cut. After an interruption the files still have no gap.
func setAside(dir string, last ledger.Seqno) (string, error) {
	files := filepath.Join(dir, ledgerFolder)
	names, err := chunkNames(files)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Join(dir, asideFolder), 0o755); err != nil {
		return "", err
	}
	to, err := os.MkdirTemp(filepath.Join(dir, asideFolder), fmt.Sprintf("after-%d-", last))
	if err != nil {
		return "", err
	}
	for _, n := range slices.Backward(names) {
		from := filepath.Join(files, n.String())
		if n.First > last {
			err = os.Rename(from, filepath.Join(to, n.String()))
		} else if n.Last == 0 || n.Last > last {
			name := path.Join(asideFolder, filepath.Base(to), n.String())
			if err = backup.Dir(dir).Put(context.Background(), name, from); err == nil {
				err = os.Rename(from, filepath.Join(files, chunk.Name{First: n.First}.String()))
			}
		}
		if err != nil {
			return "", err
		}
	}
	return to, errors.Join(chunk.OS.SyncDir(to), chunk.OS.SyncDir(files))
}

// chunkNames returns the names of the ledger files in a folder, in order.
func chunkNames(dir string) (names []chunk.Name, err error) {
	list, err := chunk.OS.List(dir)
	for _, s := range list {
		if n, ok := chunk.ParseName(s); ok && !n.Ignored {
			names = append(names, n)
		}
	}
	slices.SortFunc(names, func(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) })
	return names, err
}
