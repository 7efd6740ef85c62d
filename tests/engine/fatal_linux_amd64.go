package main

import (
	"syscall"
	"unsafe"
)

// makeFaultsFatal takes Go's handlers for faults away, so that the kernel ends the process at the
// first one.
func makeFaultsFatal() error {
	const signalSetBytes = 8
	var defaultAction [4]uint64 // the kernel's struct sigaction, with SIG_DFL
	for _, signal := range []syscall.Signal{syscall.SIGSEGV, syscall.SIGBUS, syscall.SIGFPE} {
		_, _, errno := syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(signal),
			uintptr(unsafe.Pointer(&defaultAction)), 0, signalSetBytes, 0, 0)
		if errno != 0 {
			return errno
		}
	}
	return nil
}
