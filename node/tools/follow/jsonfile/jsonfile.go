// Package jsonfile reads, lists and replaces small files in folders that others may write to.
package jsonfile

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"concordat/ledger/base/textfile"
	"concordat/ledger/witness"
	"concordat/node/tools/recover/backup"
)

// Read reads a root, a loss or a proof from a file that anybody may have written.
func Read[T any](path string, parse func([]byte) (*T, error)) (*T, error) {
	text, err := ReadUpTo(path, witness.MaxFile)
	if err != nil {
		return nil, err
	}
	if text, err = textfile.Decode(text); err != nil {
		return nil, fmt.Errorf("%s: %w: %w", path, witness.ErrMalformed, err)
	}
	v, err := parse(text)
	if _, syntax := errors.AsType[*json.SyntaxError](err); syntax {
		_, cause := textfile.DecodeJSON(text)
		err = fmt.Errorf("%w: %w", witness.ErrMalformed, cmp.Or(cause, err))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

// ReadUpTo reads one byte more of a file than its parser takes. It does not wait for a pipe.
func ReadUpTo(path string, limit int64) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, cmp.Or(err, fmt.Errorf("%s is not a file", path))
	}
	return io.ReadAll(io.LimitReader(f, limit+1))
}

// Replace writes a file durably. A reader finds the old or the new content, whole.
func Replace(dir, name string, content []byte) error {
	return backup.Dir(dir).Replace(context.Background(), name, content)
}

// MaxFolderFiles bounds the names that are read of one folder, and the files found in all.
const MaxFolderFiles = 1024

// ErrTooManyFiles: a folder has more than MaxFolderFiles.
var ErrTooManyFiles = fmt.Errorf("more than %d files: not all are read", MaxFolderFiles)

// List returns the JSON files in a folder, and in its folders down to a depth, except in
// the skipped ones. With an error it returns those that it found.
func List(dir string, depth int, skipped ...string) (files []string, err error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	entries, err := f.ReadDir(MaxFolderFiles + 1)
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	for _, e := range entries {
		switch path := filepath.Join(dir, e.Name()); {
		case strings.HasPrefix(e.Name(), ".") || len(files) > MaxFolderFiles:
		case e.IsDir() && depth > 0 && !slices.Contains(skipped, e.Name()):
			below, errBelow := List(path, depth-1)
			if files = append(files, below...); err == nil || errors.Is(errBelow, ErrTooManyFiles) {
				err = errBelow
			}
		case e.Type().IsRegular() && strings.HasSuffix(path, ".json"):
			files = append(files, path)
		}
	}
	if max(len(entries), len(files)) > MaxFolderFiles {
		err = fmt.Errorf("%s has %w", dir, ErrTooManyFiles)
	}
	slices.Sort(files)
	return files, err
}
