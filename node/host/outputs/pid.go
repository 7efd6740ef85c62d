package outputs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"concordat/ledger/chunk"
)

// PIDFile is a file with the process id of this node. Its lock, which ends with the process, shows
// that the node runs. The id alone would not: ids are reused, and the first process of a container
// always has the same one.
type PIDFile struct {
	path string
	file *os.File // open, to keep the lock
}

// maxPID is larger than a process id with a line end.
const maxPID = 32

// CheckPIDFileFree refuses a path with the PID file of a running node, or with another kind of
// file.
func CheckPIDFileFree(path string) error {
	f, err := lockExistingPIDFile(path)
	if f != nil {
		_ = f.Close() // only read
	}
	return err
}

// lockExistingPIDFile locks the PID file of an earlier node; nil for none.
func lockExistingPIDFile(path string) (*os.File, error) {
	for {
		f, err := os.Open(path)
		if errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%w: name another file, or let this node read and replace it",
				err)
		}
		text, err := readPID(f)
		if err == nil && !TryLock(f) {
			err = fmt.Errorf("the node with PID %s runs and has the PID file %s: stop it first, or give this one a folder of its own", text, path)
		}
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		if isSameFile(f, path) {
			return f, nil
		}
		_ = f.Close() // another node replaced or removed it meanwhile
	}
}

// readPID reads what a node wrote, or what a power cut left of it: nothing, or zeros.
func readPID(f *os.File) (string, error) {
	b, err := io.ReadAll(io.LimitReader(f, maxPID+1))
	if err != nil {
		return "", err
	}
	text := strings.Trim(string(b), "\x00 \r\n")
	if strings.Trim(text, "0123456789") != "" || len(b) > maxPID {
		return "", fmt.Errorf("%s exists and is no PID file: name another file", f.Name())
	}
	return text, nil
}

func isSameFile(f *os.File, path string) bool {
	mine, err := f.Stat()
	if err != nil {
		return false
	}
	there, err := os.Stat(path)
	return err == nil && os.SameFile(mine, there)
}

// WritePID writes the id of this process, unless a running node has the file.
func WritePID(path string) (*PIDFile, error) {
	f, err := CreateReadable(filepath.Dir(path), ".concordat-*")
	if err != nil {
		return nil, err
	}
	_, err = f.WriteString(strconv.Itoa(os.Getpid()))
	if err = errors.Join(err, f.Sync()); err == nil {
		TryLock(f) // no other process knows this file
		err = installPIDFile(f.Name(), path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return &PIDFile{path, f}, syncDir(chunk.OS, filepath.Dir(path))
}

// installPIDFile moves a file to a path that is free, or that an ended node left.
func installPIDFile(file, path string) error {
	for {
		old, err := lockExistingPIDFile(path)
		if err != nil {
			return err
		}
		// another node that wants this path waits for the lock, or sees the new file
		if old != nil {
			return errors.Join(os.Rename(file, path), old.Close())
		}
		switch err := os.Link(file, path); {
		case err == nil:
			return os.Remove(file)
		case !errors.Is(err, os.ErrExist): // some file systems allow a file only one name
			return os.Rename(file, path)
		}
	}
}

// Remove deletes the file when the node ends. If another node has written one in the meantime, that
// stays.
func (p *PIDFile) Remove() error {
	if p == nil {
		return nil
	}
	var err error
	if isSameFile(p.file, p.path) {
		err = os.Remove(p.path)
	}
	return errors.Join(err, p.file.Close())
}
