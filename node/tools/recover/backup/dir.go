package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/foreign"
)

// Dir is a Store in a directory.
type Dir string

// Incoming is the folder of a Dir for files that are not whole yet.
const Incoming = ".incoming"

func (d Dir) objectPath(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// Put implements Store.
func (d Dir) Put(_ context.Context, name, file string) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	same, err := d.hasSameContent(name, in)
	if err != nil || same {
		return err
	}
	if _, err := in.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return d.writeAtomically(name, in)
}

// Overwrite implements Store.
func (d Dir) Overwrite(_ context.Context, name, file string) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	return d.writeAtomically(name, in)
}

// hasSameContent compares an object with a file, if there is an object of that name. Like List it
// ignores links, because their targets may belong to somebody else.
func (d Dir) hasSameContent(name string, file io.Reader) (bool, error) {
	info, err := os.Lstat(d.objectPath(name))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err == nil && !info.Mode().IsRegular() {
		err = ConflictError(d.objectPath(name))
	}
	if err != nil {
		return false, err
	}
	old, err := os.Open(d.objectPath(name))
	if err != nil {
		return false, err
	}
	defer old.Close()
	a, _, err := hashReader(old)
	if err != nil {
		return false, err
	}
	b, _, err := hashReader(file)
	if err != nil {
		return false, err
	}
	if a != b {
		return false, ConflictError(d.objectPath(name))
	}
	return true, nil
}

// ConflictError returns the error of a Store that has other content under a name.
func ConflictError(name string) error {
	return fmt.Errorf("%w: %s holds something else already: the backup there is of another ledger, or was damaged; check it with backup verify, or choose another place", ErrRefused, name)
}

// writeAtomically puts a file into its place once all of it is on the disk.
func (d Dir) writeAtomically(name string, from io.Reader) error {
	for _, dir := range []string{
		string(d), d.objectPath(Incoming), filepath.Dir(d.objectPath(name)),
	} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	err := atomicfile.Write(d.objectPath(name), from, atomicfile.Options{
		TempDir: d.objectPath(Incoming), TempPattern: filepath.Base(name) + "-", Mode: 0o644,
	})
	if err != nil {
		return err
	}
	// The folder may be new itself, so its own name is made durable too.
	return atomicfile.SyncDir(string(d))
}

// Replace implements Store.
func (d Dir) Replace(_ context.Context, name string, content []byte) error {
	return d.writeAtomically(name, bytes.NewReader(content))
}

// Remove implements Store. It first makes the other names in the folder durable, since a process
// may have crashed just after it wrote the file that takes this one's place.
func (d Dir) Remove(_ context.Context, name string) error {
	file := d.objectPath(name)
	err := atomicfile.SyncDir(filepath.Dir(file))
	if err == nil {
		err = os.Remove(file)
	}
	if err == nil {
		err = atomicfile.SyncDir(filepath.Dir(file))
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// Open implements Store.
func (d Dir) Open(_ context.Context, name string) (io.ReadCloser, error) {
	f, err := os.Open(d.objectPath(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", d.objectPath(name), ErrNotFound)
	}
	return f, err
}

// List implements Store.
func (d Dir) List(_ context.Context, folder string) ([]Object, error) {
	entries, err := foreign.ReadDir(d.objectPath(folder))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	list := make([]Object, 0, len(entries))
	for _, e := range entries {
		info, err := e.Info()
		if errors.Is(err, os.ErrNotExist) {
			continue // a node renames its files of models when they are whole
		}
		if err != nil {
			return nil, err
		}
		if info.Mode().IsRegular() {
			list = append(list, storedObject(e.Name(), info.Size(), info.ModTime()))
		}
	}
	return list, err
}
