// watch.go notices when another program changes the open files of a writer. A sync proves only that
// a descriptor's data is on some disk, and not that the next start will find it.

package chunk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// UnusableSuffix marks a file that was replaced. One named .ignored would count as evidence of what
// a recovery left out, and could overwrite such evidence.
const UnusableSuffix = ".unusable"

// restoringName is that of a file while it is written again.
const restoringName = ".restoring"

// The changes that a writer cannot undo.
var (
	ErrFolderChanged = errors.New("the folder was removed, moved or mounted over while it was in use: check its mount and any job that cleans it up")
	ErrFileChanged   = errors.New("another program has cut this file, or copied another over it, while it was in use: exclude the folder from jobs that rotate or clean up files")
)

// CheckFiles compares the folder and the open files with what their paths name now. It writes a
// file again that was removed, moved or replaced, and returns its name. Any other change stops the
// writer. Any goroutine may call it.
func (w *Writer) CheckFiles() (restored []string, err error) {
	if w.checkUsable() != nil {
		return nil, nil // the owner knows, or has closed the writer
	}
	restored, name, err := w.watch.check()
	if err != nil {
		return restored, w.recordFailure(name, -1, "check", err)
	}
	return restored, nil
}

// watchedFS knows the files that were opened through it for writing.
type watchedFS struct {
	FS
	dir string
	// absDir is where the next start looks. A relative path follows a working folder that is moved.
	absDir string

	// mu is held by a check, and by all that changes files or written bytes. No append takes it.
	mu    sync.Mutex
	files map[string]*watchedFile // by path
	// folder is nil before the first check. While it is open, no other folder gets its inode.
	folder *os.File
	// hasInodes is false on a file system that gives a file another identity at each look.
	hasInodes bool
	restored  []string // since the last check
}

func newWatchedFS(inner FS, dir string) *watchedFS {
	abs, err := filepath.Abs(dir)
	if err != nil {
		abs = dir
	}
	return &watchedFS{FS: inner, dir: dir, absDir: abs, files: map[string]*watchedFile{}}
}

// Create implements FS.
func (w *watchedFS) Create(path string) (File, error) { return w.open(w.FS.Create, path) }

// OpenWrite implements FS.
func (w *watchedFS) OpenWrite(path string) (File, error) { return w.open(w.FS.OpenWrite, path) }

// open watches only files of the operating system.
func (w *watchedFS) open(open func(string) (File, error), path string) (File, error) {
	inner, err := open(path)
	file, ok := inner.(osFile)
	if !ok {
		return inner, err
	}
	f := &watchedFile{fs: w, file: file}
	if err := f.markEnd(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	w.watchAt(path, f)
	return f, nil
}

// Rename implements FS. A file that is completed gets no later check, so it gets one now.
func (w *watchedFS) Rename(from, to string) error {
	f, err := w.unwatch(from)
	if err != nil {
		return err
	}
	// The lock is free meanwhile, so that a slow rename keeps no other file from being opened.
	if err := w.FS.Rename(from, to); err != nil {
		w.watchAt(from, f)
		return err
	}
	w.watchAt(to, f)
	return nil
}

// unwatch checks the file at a path for the last time. It returns nil if none is open there.
func (w *watchedFS) unwatch(path string) (*watchedFile, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.files[path]
	if f == nil {
		return nil, nil
	}
	delete(w.files, path)
	return f, w.checkFile(f)
}

func (w *watchedFS) watchAt(path string, f *watchedFile) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f != nil {
		f.path, w.files[path] = path, f
	}
}

// Remove implements FS.
func (w *watchedFS) Remove(path string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, isOpen := w.files[path]
	err := w.FS.Remove(path)
	if err == nil || isOpen && errors.Is(err, fs.ErrNotExist) {
		delete(w.files, path)
		return nil
	}
	return err
}

func (w *watchedFS) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.folder != nil {
		_ = w.folder.Close() // it was only looked at
	}
	w.folder = nil
	clear(w.files)
}

// check returns the name of the file that an error is about, "" for the folder.
func (w *watchedFS) check() (restored []string, name string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.folder == nil && (w.FS == OS || len(w.files) > 0) {
		if err := w.openFolder(); err != nil {
			return nil, "", err
		}
	}
	if err := w.checkFolder(); err != nil {
		return nil, "", err
	}
	for path, f := range w.files {
		if err := w.checkFile(f); err != nil {
			return nil, filepath.Base(path), err
		}
	}
	restored, w.restored = w.restored, nil
	return restored, "", nil
}

func (w *watchedFS) openFolder() (err error) {
	if w.folder, err = os.Open(w.dir); errors.Is(err, fs.ErrNotExist) {
		return ErrFolderChanged
	} else if err != nil {
		return err
	}
	w.hasInodes = true
	w.hasInodes, err = w.isAt(w.folder, w.dir)
	if _, errAbs := os.Stat(w.absDir); errors.Is(errAbs, fs.ErrPermission) {
		w.absDir = w.dir // this user may not pass through the folders above
	}
	return err
}

// isAt reports whether a path names an open file.
func (w *watchedFS) isAt(file *os.File, path string) (bool, error) {
	named, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	opened, errOpened := file.Stat()
	if err := errors.Join(err, errOpened); err != nil {
		return false, err
	}
	return !w.hasInodes || os.SameFile(named, opened), nil
}

func (w *watchedFS) checkFolder() error {
	if w.folder == nil {
		return nil
	}
	isThere, err := w.isAt(w.folder, w.absDir)
	if err == nil && !isThere {
		return ErrFolderChanged
	}
	return err
}

// checkFile does nothing before the first check.
func (w *watchedFS) checkFile(f *watchedFile) error {
	if w.folder == nil {
		return nil
	}
	if err := f.checkMarks(); err != nil {
		return err
	}
	if isThere, err := w.isAt(f.file.File, f.path); isThere || err != nil {
		return err
	}
	if err := w.checkFolder(); err != nil {
		return err
	}
	if err := w.restore(f); err != nil {
		return fmt.Errorf("it was removed, moved or replaced, and cannot be written again: %w", err)
	}
	w.restored = append(w.restored, filepath.Base(f.path))
	return nil
}

// restore copies a file from its descriptor to its path, and goes on with that copy.
func (w *watchedFS) restore(f *watchedFile) error {
	f.fileMu.Lock()
	defer f.fileMu.Unlock()
	temp := filepath.Join(w.dir, restoringName)
	_ = os.Remove(temp) // a crash may have left it; if it stays, the next line fails
	copied, err := os.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return err
	}
	if _, err = io.Copy(copied, io.NewSectionReader(f.file, 0, maxFileSize)); err == nil {
		err = copied.Sync()
	}
	if err == nil {
		_ = os.Rename(f.path, f.path+UnusableSuffix) // there is seldom another file
		err = os.Rename(temp, f.path)
	}
	if err != nil {
		return errors.Join(err, copied.Close(), os.Remove(temp))
	}
	_ = f.file.Close() // the copy has all that it had
	f.file = osFile{copied}
	return w.SyncDir(w.dir)
}
