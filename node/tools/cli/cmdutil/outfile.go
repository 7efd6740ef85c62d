package cmdutil

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"concordat/ledger/base/atomicfile"
)

// outfile.go writes the files that users name for a command's results.

// CheckOutputFile returns an error if WriteOutputFile could not write a file. A command calls it
// before it does what cannot be undone.
func CheckOutputFile(name string) error {
	info, err := os.Stat(name)
	var probe *os.File
	switch {
	case err == nil && !info.Mode().IsRegular() && !info.IsDir():
		return nil // to open a pipe would end it for its reader
	case err == nil:
		probe, err = os.OpenFile(name, os.O_WRONLY, 0)
	case errors.Is(err, fs.ErrNotExist):
		probe, err = os.CreateTemp(filepath.Dir(followLinks(name)), outputTempPattern)
		if err == nil {
			defer os.Remove(probe.Name())
			_, err = probe.WriteString("\n") // the disk may be full
		}
	}
	if probe != nil {
		err = cmp.Or(err, probe.Close())
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%s cannot be written, so nothing was done: %w: name another file", name, failed.Err)
	}
	return err
}

const outputTempPattern = ".concordat-*"

// WriteOutputFile is os.WriteFile, but the file appears whole or not at all. It writes in place
// only what cannot be replaced, such as a pipe, standard output, or a file in a read-only folder.
func WriteOutputFile(name string, content []byte, mode fs.FileMode) error {
	o := atomicfile.Options{
		TempPattern: outputTempPattern, Mode: mode, UsesUmask: true, DirSyncOptional: true,
	}
	info, err := os.Stat(name)
	if err == nil {
		if !info.Mode().IsRegular() || strings.HasPrefix(name, "/dev/std") ||
			strings.HasPrefix(name, "/dev/fd/") {
			return os.WriteFile(name, content, mode)
		}
		o.Mode, o.UsesUmask = info.Mode().Perm(), false
	}
	err = atomicfile.Write(followLinks(name), bytes.NewReader(content), o)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EBUSY) ||
		errors.Is(err, syscall.EROFS) {
		return os.WriteFile(name, content, mode)
	}
	return err
}

// followLinks returns the file that a write to a name reaches, which need not exist.
func followLinks(name string) string {
	const maxLinks = 40
	for range maxLinks {
		target, err := os.Readlink(name)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			dir, _ := filepath.EvalSymlinks(filepath.Dir(name)) // the link was just read there
			target = filepath.Join(dir, target)
		}
		name = target
	}
	return name
}
