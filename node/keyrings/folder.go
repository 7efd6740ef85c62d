package keyrings

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
)

const (
	// tempName is that of a file while it is written. It is always the same, so that crashes leave
	// no more than one behind.
	tempName = "keyring.tmp"
	// scrubsPerRewrite: a file is read again after so many times its rewriteInterval.
	scrubsPerRewrite = 10
)

// folder has the files of the keyring on the node's disk. It is made with the first of them.
type folder struct {
	fs  chunk.FS
	dir string

	// verified has the time at which each good file is read again.
	verified map[keyring.Name]time.Time
	damaged  []keyring.Name
	hasTemp  bool
	// durable is the file that this process wrote last. One that it only found may not be synced.
	durable keyring.Name
	// needsSync: a removal may not be durable yet.
	needsSync bool
}

func (f *folder) path(name string) string { return filepath.Join(f.dir, name) }

// scan lists the folder, and verifies the files that are new, damaged or due. A file that cannot be
// read is an error of the disk, since it may be whole and the last copy.
func (f *folder) scan(now time.Time) (readErr error) {
	entries, err := f.fs.List(f.dir)
	before := f.verified
	f.verified, f.damaged = map[keyring.Name]time.Time{}, nil
	f.hasTemp = slices.Contains(entries, tempName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("keyring.directory cannot be listed: %w", err)
	}
	for _, entry := range entries {
		name, ok := keyring.ParseName(entry)
		if !ok {
			continue
		}
		if now.Before(before[name]) {
			f.verified[name] = before[name]
		} else if file, err := f.read(name); err == nil {
			f.markVerified(name, len(file), now)
		} else {
			f.damaged = append(f.damaged, name)
			if !errors.Is(err, keyring.ErrDamaged) {
				readErr = fmt.Errorf("a file in keyring.directory cannot be read: %w", err)
			}
		}
	}
	return readErr
}

func (f *folder) markVerified(name keyring.Name, size int, now time.Time) {
	f.verified[name] = now.Add(scrubsPerRewrite * rewriteInterval(size))
}

// read returns a verified file. Any goroutine may call it.
func (f *folder) read(name keyring.Name) ([]byte, error) {
	file, err := f.readBounded(name.String(), keyring.MaxFileSize)
	if err != nil {
		return nil, err
	}
	if inside, err := keyring.Verify(file); err != nil || inside != name {
		return nil, keyring.ErrDamaged
	}
	return file, nil
}

// readBounded returns keyring.ErrDamaged for a file that is too large.
func (f *folder) readBounded(name string, maxSize int64) ([]byte, error) {
	in, err := f.fs.Open(f.path(name))
	if err != nil {
		return nil, err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return nil, err
	}
	if size < 0 || size > maxSize {
		return nil, keyring.ErrDamaged
	}
	file := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(in, 0, size), file); err != nil {
		return nil, err
	}
	return file, nil
}

// replaceAll makes a file the only one. It removes nothing before that one is durable.
func (f *folder) replaceAll(file sealedFile, now time.Time) error {
	if _, ok := f.verified[file.name]; !ok || f.durable != file.name || f.hasTemp {
		if err := f.write(file.name.String(), file.content); err != nil {
			return fmt.Errorf("keyring.directory cannot be written: %w", err)
		}
		f.durable = file.name
		f.markVerified(file.name, len(file.content), now)
	}
	if err := f.removeOthers(file.name); err != nil {
		return fmt.Errorf("an older file in keyring.directory cannot be removed: %w", err)
	}
	return nil
}

func (f *folder) write(name string, content []byte) error {
	if err := errors.Join(f.fs.MkdirAll(f.dir), f.remove(tempName)); err != nil {
		return err
	}
	out, err := f.fs.Create(f.path(tempName))
	if err != nil {
		return err
	}
	_, err = out.WriteAt(content, 0)
	if err = errors.Join(err, out.Sync(), out.Close()); err == nil {
		err = f.fs.Rename(f.path(tempName), f.path(name))
	}
	if err != nil {
		return errors.Join(err, f.remove(tempName))
	}
	// The folder may be new, so its own name must be durable too.
	if err := f.fs.SyncDir(filepath.Dir(f.dir)); err != nil &&
		!atomicfile.IsDirSyncUnsupported(err) {
		return err
	}
	return f.fs.SyncDir(f.dir)
}

func (f *folder) removeOthers(current keyring.Name) error {
	for name := range f.verified {
		// A later file of this era is from before a restart, and the node will catch up with it.
		if name.ID != current.ID || name.Era != current.Era ||
			name.Generation < current.Generation {
			if err := f.remove(name.String()); err != nil {
				return err
			}
			delete(f.verified, name)
		}
	}
	for ; len(f.damaged) > 0; f.damaged = f.damaged[1:] {
		if f.damaged[0] == current {
			continue // it was written anew
		}
		if err := f.remove(f.damaged[0].String()); err != nil {
			return err
		}
	}
	if !f.needsSync {
		return nil
	}
	err := f.fs.SyncDir(f.dir)
	f.needsSync = err != nil
	return err
}

func (f *folder) remove(name string) error {
	err := f.fs.Remove(f.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	f.needsSync = true
	return err
}
