// scratch.go gives a command a folder for its temporary files.

package recovery

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"concordat/node/host/outputs"
	"concordat/node/tools/cli/cmdutil"
)

// makeScratchDir makes an empty folder that belongs to one run of a command, until that calls
// remove. It is in the working folder, which has room for a ledger, and the next run finds it after
// a power cut.
func makeScratchDir(command string) (dir string, remove func(), err error) {
	locked, err := filepath.Abs(".recover-" + command)
	if err == nil {
		err = os.MkdirAll(locked, 0o700)
	}
	if err != nil {
		return "", nil, err
	}
	lock, err := os.Open(locked)
	if err != nil {
		return "", nil, err
	}
	if !outputs.TryLock(lock) {
		_ = lock.Close() // nothing was written
		return "", nil, cmdutil.Refused(fmt.Errorf(
			"`concordat recover %s` already runs in this folder: wait for it", command))
	}
	remove = sync.OnceFunc(func() {
		_ = os.RemoveAll(locked) // the next run empties what is left
		_ = lock.Close()
	})
	dir = filepath.Join(locked, "files")
	if err = os.RemoveAll(dir); err == nil {
		err = os.Mkdir(dir, 0o700)
	}
	if err != nil {
		remove()
		return "", nil, err
	}
	return dir, remove, nil
}
