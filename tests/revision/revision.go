// Package revision builds programs of the project as they were in an earlier revision, to test that
// those of the previous release work beside this one.
package revision

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"concordat/tests/fixture/watchdog"
)

// lockTimeout bounds the wait for another build of the same revision.
const lockTimeout = 20 * time.Minute

// buildScript builds the package $2 as the file $1, with the engine for JavaScript that the
// revision's make build has.
// All tests share the result, so it never has the masked engine, and never uses cgo.
const buildScript = `export GOGC=400 CGO_ENABLED=0
if [ "${ENGINE:-}" = masked ]; then ENGINE=rewritten; fi
flags=$(js-apps/runtime/engineflags)
go build $flags -trimpath -ldflags=-w -o "$1" "$2"`

// Build builds a package of a revision, once, and returns the path of the program. root is that of
// this working copy.
func Build(root, name, pkg string) (string, error) {
	out, err := exec.Command("git", "-C", root, "rev-parse", "--verify", name+"^{commit}").Output()
	if err != nil {
		return "", fmt.Errorf("there is no revision %s here: a clone with its whole history has it (git fetch --unshallow): %w", name, err)
	}
	if root, err = filepath.Abs(root); err != nil {
		return "", err
	}
	commit := strings.TrimSpace(string(out))
	dir := filepath.Join(root, ".cache", "revisions", commit)
	program := filepath.Join(dir, filepath.Base(pkg))
	unlock, err := lockFolder(dir)
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	source, err := os.MkdirTemp(dir, "source")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	archive, made := filepath.Join(source, "source.tar"), filepath.Join(source, "program")
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "-o", archive, commit}, {"tar", "-xf", archive},
		{"sh", "-ec", buildScript, "build", made, pkg},
	} {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = source
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", errors.Join(fmt.Errorf("building %s: %s: %w: %s", name, args[0], err, out),
				os.RemoveAll(source))
		}
	}
	return program, os.Rename(made, program)
}

// lockFolder makes a folder and locks it, so that tests side by side do not build the same twice.
func lockFolder(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	folder, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	for end := time.Now().Add(lockTimeout); time.Now().Before(end); time.Sleep(time.Second) {
		if err = syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
			return func() { _ = folder.Close() }, nil
		}
		watchdog.Progress() // the compiler that this waits for belongs to another process
	}
	return nil, errors.Join(fmt.Errorf("locking %s: %w", dir, err), folder.Close())
}
