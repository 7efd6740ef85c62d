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
	"concordat/node/tools/shared/outguard"
)

// outfile.go guards and writes the files that users name for a command's results.

// namedFiles has the paths that a command has passed to the guard so far.
type namedFiles struct {
	outputs []outguard.Output
	inputs  []string
}

// GuardOutputs refuses outputs that would destroy a file. Package cli calls it for flags and
// arguments before a command runs. A command calls it for a name that it derives.
func (a *App) GuardOutputs(outputs ...outguard.Output) error {
	a.files.outputs = append(a.files.outputs, outputs...)
	return a.checkNamedFiles()
}

// GuardInputs refuses the command's outputs if they would destroy one of these files or folders. A
// command calls it for inputs that no flag or argument names, before it sends anything.
func (a *App) GuardInputs(paths ...string) error {
	a.files.inputs = append(a.files.inputs, paths...)
	return a.checkNamedFiles()
}

// GuardEmptied refuses a folder that the command will empty, if one of its inputs is in there.
func (a *App) GuardEmptied(folder outguard.Output) error {
	return asUsageError(outguard.CheckEmptied(folder, a.files.inputs))
}

func (a *App) checkNamedFiles() error {
	inputs := a.files.inputs
	if a.In == os.Stdin { // the shell may have opened a file for it
		inputs = append([]string{"/dev/stdin"}, inputs...)
	}
	return asUsageError(outguard.Check(a.files.outputs, inputs))
}

func asUsageError(err error) error {
	if err == nil {
		return nil
	}
	return UsageError(err)
}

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
		probe, err = os.CreateTemp(filepath.Dir(outguard.Resolve(name)), outputTempPattern)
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
	err = atomicfile.Write(outguard.Resolve(name), bytes.NewReader(content), o)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EBUSY) ||
		errors.Is(err, syscall.EROFS) {
		return os.WriteFile(name, content, mode)
	}
	return err
}
