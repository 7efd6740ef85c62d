package nodeproc

import (
	"os/exec"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// SetKillWithParent has the system kill the command's process when this one ends.
func SetKillWithParent(cmd *exec.Cmd) { ensureSysProcAttr(cmd).Pdeathsig = syscall.SIGKILL }

// parentDeathSignal is what this process gets when its parent ends, 0 for nothing. Only the first
// thread has that setting, and Go initialises packages on that thread.
var parentDeathSignal = func() (signal int32) {
	_, _, _ = unix.Syscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG,
		uintptr(unsafe.Pointer(&signal)), 0)
	return signal
}()

// keepKillWithParent gives that setting to the calling thread, which alone survives an exec.
func keepKillWithParent() error {
	return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(parentDeathSignal), 0, 0, 0)
}
