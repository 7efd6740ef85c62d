// mend.go writes ledger files anew from the entries of other copies.

package scrub

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/serve/historical"
)

// stagingDir is the folder in the ledger directory that has a copy until it is verified.
const stagingDir = "mending"

var (
	errNoCopy    = errors.New("no node, read-only directory or archive has a good copy")
	errDiskLow   = errors.New("the disk has less free than ledger.free_space_warning")
	errFileEnded = errors.New("the file ends here")
)

// mend replaces a file, or fills a gap file by file.
func (l *Ledger) mend(ctx context.Context, f File, pace func(int) error) error {
	rest, _ := chunk.ParseName(f.Name)
	staging := filepath.Join(l.Dirs[0], stagingDir)
	defer os.RemoveAll(staging)
	for rest.First <= rest.Last {
		if f.Missing && l.IsDiskLow() {
			return errDiskLow
		}
		name, err := l.stageGoodCopy(ctx, staging, rest, f.Missing, pace)
		if err == nil {
			err = l.install(staging, name)
		}
		if err != nil {
			return err
		}
		rest.First = name.Last + 1
	}
	return nil
}

func (l *Ledger) adopt(f File) error {
	name, _ := chunk.ParseName(f.Name)
	return l.Adopt(name.Last)
}

// listSources returns all that may have a file, the nearest first.
func (l *Ledger) listSources(name chunk.Name) (list []historical.ReadFunc) {
	for _, dir := range l.Dirs[1:] {
		list = append(list, func(first, last ledger.Seqno, size int) ([]byte, ledger.Seqno, error) {
			return chunk.ReadRunFromFile(chunk.OS, dir, name, first, last, size)
		})
	}
	list = append(list, l.Peers()...)
	if l.Archive != nil { // it may have got the file since it was listed
		list = append(list, l.Archive.ReadRun)
	}
	return list
}

// stageGoodCopy tries one source after the other, until a file in dir verifies.
func (l *Ledger) stageGoodCopy(ctx context.Context, dir string, want chunk.Name, isGap bool,
	pace func(int) error) (chunk.Name, error) {
	failed := errNoCopy
	if l.Archive != nil {
		l.Archive.DropCache()
		defer l.Archive.DropCache() // readers must not get a copy that proved bad
	}
	for _, source := range l.listSources(want) {
		if ctx.Err() != nil {
			return want, ctx.Err()
		}
		name, err := l.stageCopy(dir, source, want, pace)
		if !isGap {
			name = want // a shorter file would leave the bad one in use
		}
		if err == nil {
			err = l.verifyIn(dir, name, pace)
		}
		if err == nil {
			return name, nil
		}
		failed = fmt.Errorf("%w; %w", failed, err)
	}
	return want, failed
}

// stageCopy empties dir, and writes the first file of the wanted entries into it.
func (l *Ledger) stageCopy(dir string, source historical.ReadFunc, want chunk.Name,
	pace func(int) error) (chunk.Name, error) {
	if err := os.RemoveAll(dir); err != nil {
		return want, err
	}
	w, err := chunk.Open(dir, chunk.Options{FS: l.FS, First: want.First})
	if err != nil {
		return want, err
	}
	err = walkSource(source, want, paced(func(raw []byte) error {
		return appendToFile(w, want.First, raw)
	}, pace))
	if errors.Is(err, errFileEnded) {
		err = nil
	}
	want.Last = w.Next() - 1
	if err := errors.Join(err, w.Close()); err != nil {
		return want, err
	}
	// Recover completes the file even if no flag ends it, as before a recovery of the service.
	w, err = chunk.Recover(dir, want.Last, chunk.Options{FS: l.FS})
	if err != nil {
		return want, err
	}
	return want, w.Close()
}

// appendToFile adds an entry to the file that begins with first, as far as the flags let it go.
func appendToFile(w *chunk.Writer, first ledger.Seqno, raw []byte) error {
	header, _ := ledger.ParseHeader(raw) // the writer refuses a bad one
	if header.Flags&ledger.FlagChunkBefore != 0 && w.Next() > first {
		return errFileEnded
	}
	err := w.AppendCommitted(raw)
	if err == nil && header.Flags&ledger.FlagChunkAfter != 0 {
		return errFileEnded
	}
	return err
}

// install moves a verified file into the ledger directory. The bad one gets another name.
func (l *Ledger) install(staging string, name chunk.Name) error {
	path := filepath.Join(l.Dirs[0], name.String())
	err := l.FS.Rename(path, path+chunk.UnusableSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := l.FS.Rename(filepath.Join(staging, name.String()), path); err != nil {
		return err
	}
	return l.FS.SyncDir(l.Dirs[0])
}
