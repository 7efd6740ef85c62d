package keyrings

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
)

// scrubsPerRewrite: a file is read again after so many times its rewriteInterval.
const scrubsPerRewrite = 10

// folder has the files of the keyring on the node's disk. It is made with the first of them.
type folder struct {
	fs  chunk.FS
	dir string

	verified map[keyring.Name]goodFile
	damaged  []keyring.Name
	// foreign are the files of other services, which are neither read nor removed.
	foreign []keyring.Name
	// unfinished are the entries that a crash has left of this service's files.
	unfinished []string
	// durable is the file that this process wrote last. One that it only found may not be synced.
	durable keyring.Name
	// needsSync: a removal may not be durable yet.
	needsSync bool
}

func (f *folder) path(name string) string { return filepath.Join(f.dir, name) }

// scan lists the folder, and verifies the files that are new, damaged or due. A file that cannot be
// read is an error of the disk, since it may be whole and the last copy.
func (f *folder) scan(record keyring.Record, now time.Time) (readErr error) {
	entries, err := f.fs.List(f.dir)
	before := f.verified
	f.verified, f.damaged = map[keyring.Name]goodFile{}, nil
	f.foreign, f.unfinished = nil, nil
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("keyring.directory cannot be listed: %w", err)
	}
	for _, entry := range entries {
		switch name, ok := f.nameOf(entry); {
		case !ok:
		case !record.Owns(name):
			f.foreign = append(f.foreign, name)
		case entry != name.String():
			f.unfinished = append(f.unfinished, entry)
		case now.Before(before[name].due) && f.hasEnd(name, before[name]):
			f.verified[name] = before[name]
		default:
			readErr = cmp.Or(f.verify(name, now), readErr)
		}
	}
	return readErr
}

// nameOf returns the file that an entry is, or was to become.
func (f *folder) nameOf(entry string) (keyring.Name, bool) {
	if entry != keyring.LegacyTempName {
		return keyring.ParseName(strings.TrimSuffix(entry, keyring.TempSuffix))
	}
	in, err := f.fs.Open(f.path(entry))
	if err != nil {
		return keyring.Name{}, false
	}
	defer in.Close()
	var header [keyring.HeaderSize]byte
	n, _ := in.ReadAt(header[:], 0) // the file may be shorter
	return keyring.NameInHeader(header[:n])
}

func (f *folder) verify(name keyring.Name, now time.Time) error {
	file, err := f.read(name)
	if err == nil {
		f.markVerified(name, file, now)
		return nil
	}
	if f.damaged = append(f.damaged, name); errors.Is(err, keyring.ErrDamaged) {
		return nil
	}
	return fmt.Errorf("a file in keyring.directory cannot be read: %w", err)
}

func (f *folder) checkNoForeign() error {
	if len(f.foreign) == 0 {
		return nil
	}
	return fmt.Errorf("keyring.directory also has keyring_%s_* of another service, which stays: give each node a folder of its own", f.foreign[0].ID)
}

// goodFile is what is remembered of a verified file.
type goodFile struct {
	due  time.Time // when it is read again
	size int64
	end  [16]byte // its last bytes
}

func (f *folder) markVerified(name keyring.Name, content []byte, now time.Time) {
	size := len(content)
	good := goodFile{due: now.Add(scrubsPerRewrite * rewriteInterval(size)), size: int64(size)}
	copy(good.end[:], content[size-len(good.end):]) // a keyring's header is longer
	f.verified[name] = good
}

// hasEnd reports whether a file still ends as it did. One that was cut or replaced does not.
func (f *folder) hasEnd(name keyring.Name, good goodFile) bool {
	in, err := f.fs.Open(f.path(name.String()))
	if err != nil {
		return false
	}
	defer in.Close()
	var end [len(good.end) + 1]byte
	n, _ := in.ReadAt(end[:], good.size-int64(len(good.end))) // it meets the end of the file
	return bytes.Equal(end[:n], good.end[:])
}

// read returns a verified file. Any goroutine may call it.
func (f *folder) read(name keyring.Name) ([]byte, error) {
	file, err := f.readBounded(name.String())
	if err != nil {
		return nil, err
	}
	if inside, err := keyring.Verify(file); err != nil || inside != name {
		return nil, keyring.ErrDamaged
	}
	return file, nil
}

// readBounded returns keyring.ErrDamaged for a file that is too large.
func (f *folder) readBounded(name string) ([]byte, error) {
	in, err := f.fs.Open(f.path(name))
	if err != nil {
		return nil, err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return nil, err
	}
	if size < 0 || size > keyring.MaxFileSize {
		return nil, keyring.ErrDamaged
	}
	file := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(in, 0, size), file); err != nil {
		return nil, err
	}
	return file, nil
}

// replaceAll makes a file the only one. It removes no whole one before that one is durable.
func (f *folder) replaceAll(file sealedFile, now time.Time) error {
	for ; len(f.unfinished) > 0; f.unfinished = f.unfinished[1:] { // they may fill the disk
		if err := f.remove(f.unfinished[0]); err != nil {
			return fmt.Errorf("an unfinished file in keyring.directory cannot be removed: %w", err)
		}
	}
	if _, ok := f.verified[file.name]; !ok || f.durable != file.name {
		if err := f.write(file.name.String(), file.content); err != nil {
			return fmt.Errorf("keyring.directory cannot be written: %w", err)
		}
		f.durable = file.name
		f.markVerified(file.name, file.content, now)
	}
	if err := f.removeOthers(file.name); err != nil {
		return fmt.Errorf("an older file in keyring.directory cannot be removed: %w", err)
	}
	return nil
}

func (f *folder) write(name string, content []byte) error {
	tempName := name + keyring.TempSuffix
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
