package nodeproc

import (
	"os"
	"runtime"
	"syscall"
)

// RestartSelf runs this program anew, with the same process id, arguments and streams, and with
// none of its memory. It returns only with an error, as always on Windows.
func RestartSelf() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := keepKillWithParent(); err != nil {
		return err
	}
	return syscall.Exec(program, os.Args, os.Environ())
}
