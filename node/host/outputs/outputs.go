// Package outputs writes the files that a node leaves for its operator: certificates, addresses,
// its PID, sealed secrets, its log.
//
// Each file appears with its whole content, also after a power cut. Files of other programs are
// never lost: see Preserve and PIDFile.
package outputs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/chunk"
)

// ReadableMode is the mode of files that all users may read, whatever the umask.
const ReadableMode os.FileMode = 0o644

// Write makes a file appear with its whole content, in place of an existing one. With mode 0 it
// gets the default mode of a new file.
func Write(fs chunk.FS, path string, content []byte, mode os.FileMode) error {
	// nodes that share a folder may write the same file at once
	unfinished := path + "." + rand.Text() + ".tmp"
	f, err := fs.Create(unfinished)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, 0)
	if real, ok := f.(chmoder); ok && mode != 0 && err == nil {
		err = setMode(real, mode)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = fs.Rename(unfinished, path)
	}
	if err != nil {
		_ = fs.Remove(unfinished)
		return err
	}
	return syncDir(fs, filepath.Dir(path))
}

type chmoder interface{ Chmod(os.FileMode) error }

// setMode changes a file's mode, where the system can. EGo cannot: there the file keeps the mode
// that it was created with.
func setMode(f chmoder, mode os.FileMode) error {
	if err := f.Chmod(mode); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}

// CreateReadable does what os.CreateTemp does for a pattern with a star, with ReadableMode.
// Where modes cannot be changed, the umask applies.
func CreateReadable(dir, pattern string) (*os.File, error) {
	name := filepath.Join(dir, strings.Replace(pattern, "*", rand.Text(), 1))
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, ReadableMode)
	if err != nil {
		return nil, err
	}
	if err := setMode(f, ReadableMode); err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(name))
	}
	return f, nil
}

// syncDir makes the names in a folder durable, where the system can.
func syncDir(fs chunk.FS, dir string) error {
	if err := fs.SyncDir(dir); !atomicfile.IsDirSyncUnsupported(err) {
		return err
	}
	return nil
}

// Preserve gives a file that is about to be replaced a second name, the first free one of path.1,
// path.2 and so on. It returns that name, "" if there is no file. The file keeps its own name
// meanwhile.
func Preserve(path string) (preserved string, err error) {
	info, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	for n := 1; ; n++ {
		preserved = fmt.Sprintf("%s.%d", path, n)
		if _, err := os.Lstat(preserved); err == nil {
			continue
		}
		if err = os.Link(path, preserved); errors.Is(err, os.ErrExist) {
			continue // another process was faster
		}
		if err != nil { // some file systems allow a file only one name
			err = os.Rename(path, preserved)
		}
		return preserved, err
	}
}
