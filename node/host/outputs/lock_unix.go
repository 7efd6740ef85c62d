//go:build unix && !solaris && !aix

package outputs

import (
	"errors"
	"os"
	"syscall"
)

// TryLock locks a file for this process, until it is closed or the process ends. It returns false
// if another process has the lock. On a file system without locks it always succeeds; the lock on
// ledger.state_directory remains.
func TryLock(f *os.File) bool {
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EINTR) {
			return !errors.Is(err, syscall.EWOULDBLOCK)
		}
	}
}
