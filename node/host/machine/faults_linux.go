// faults_linux.go makes the processor's faults end a process of the machine.

package machine

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// faultSignals are the signals by which the kernel reports an exception of the processor.
var faultSignals = []unix.Signal{unix.SIGFPE, unix.SIGSEGV, unix.SIGBUS, unix.SIGILL, unix.SIGTRAP}

// makeFaultsFatal takes Go's handlers for faults away, so that the kernel ends the process at the
// first one. An SEV-SNP host can raise an exception at any instruction. Go would turn it into a
// panic, and a node that recovered from that would go on with a function left half-way.
//
// The package os/signal cannot do this: the runtime keeps its handlers for these signals.
func makeFaultsFatal() error {
	const signalSetBytes = 8
	var defaultAction [4]uint64 // the kernel's struct sigaction, with SIG_DFL
	for _, signal := range faultSignals {
		_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(signal),
			uintptr(unsafe.Pointer(&defaultAction)), 0, signalSetBytes, 0, 0)
		if errno != 0 {
			return fmt.Errorf("removing the handler of signal %d: %w", signal, errno)
		}
	}
	return nil
}
