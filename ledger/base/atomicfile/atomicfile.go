// Package atomicfile writes files that appear with their whole content or not at all, also after a
// power cut. It writes a temporary file, syncs it, renames it, and syncs the folder.
//
// A crash may leave the temporary file behind. Code that writes through a chunk.FS, to let tests
// inject faults, takes these steps itself.
package atomicfile

import (
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// Options change how Write works. With the zero value it replaces an existing file by one that only
// its owner may read.
type Options struct {
	// TempDir is the folder of the temporary file, on the target's file system. The default is the
	// target's folder.
	TempDir string
	// TempPattern names the temporary file, as for os.CreateTemp. The default is the target's name,
	// a dot and a number.
	TempPattern string
	// Mode replaces 0600, whatever the umask. It must be 0 under EGo, which cannot change modes.
	Mode os.FileMode
	// UsesUmask takes the umask from Mode, as os.WriteFile does.
	UsesUmask bool
	// KeepExisting leaves an existing target as it is, without an error: the first of several
	// writers wins. It needs a file system with hard links.
	KeepExisting bool
	// DirSyncOptional accepts a folder that cannot be synced: see IsDirSyncUnsupported.
	DirSyncOptional bool
}

// Write stores content under path, durably. After an error the path has its old content, or the new
// one if only the sync of the folder failed.
func Write(path string, content io.Reader, o Options) error {
	dir := filepath.Dir(path)
	temp, err := createTemp(cmp.Or(o.TempDir, dir),
		cmp.Or(o.TempPattern, filepath.Base(path)+".*"), cmp.Or(o.Mode, 0o600))
	if err != nil {
		return err
	}
	if err := o.fillAndInstall(temp, path, content); err != nil {
		_ = os.Remove(temp.Name())
		return err
	}
	if err := SyncDir(dir); !o.DirSyncOptional || !IsDirSyncUnsupported(err) {
		return err
	}
	return nil
}

// createTemp is os.CreateTemp with a mode.
func createTemp(dir, pattern string, mode os.FileMode) (*os.File, error) {
	prefix, suffix := pattern, ""
	if i := strings.LastIndexByte(pattern, '*'); i >= 0 {
		prefix, suffix = pattern[:i], pattern[i+1:]
	}
	name := prefix + strconv.FormatUint(rand.Uint64(), 10) + suffix
	return os.OpenFile(filepath.Join(dir, name), os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
}

// fillAndInstall writes content to temp, closes it and gives it the name path.
func (o Options) fillAndInstall(temp *os.File, path string, content io.Reader) error {
	_, err := io.Copy(temp, content)
	if err == nil && o.Mode != 0 && !o.UsesUmask {
		_ = temp.Chmod(o.Mode) // some shares refuse it, and the file has no more than this mode
	}
	switch {
	case err != nil:
		return errors.Join(err, temp.Close())
	case o.KeepExisting:
		return syncAndLink(temp, path)
	}
	return SyncAndRename(temp, path)
}

// SyncAndRename closes a temporary file and moves it to path once its content is durable. It is for
// callers that write the file themselves. The name is durable only after SyncDir.
func SyncAndRename(temp *os.File, path string) error {
	if err := errors.Join(temp.Sync(), temp.Close()); err != nil {
		return err
	}
	return os.Rename(temp.Name(), path)
}

// syncAndLink is SyncAndRename, but discards temp if path exists.
func syncAndLink(temp *os.File, path string) error {
	if err := errors.Join(temp.Sync(), temp.Close()); err != nil {
		return err
	}
	if err := os.Link(temp.Name(), path); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	_ = os.Remove(temp.Name()) // the target is whole in any case
	return nil
}

// SyncDir makes the created, renamed and removed names in a folder durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// IsDirSyncUnsupported reports whether an error of SyncDir means that the folder can never be
// synced, and not that the disk failed. Some file systems refuse to sync folders, and some folders
// are writable but not readable.
func IsDirSyncUnsupported(err error) bool {
	return errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) ||
		errors.Is(err, os.ErrPermission)
}
