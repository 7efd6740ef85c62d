// crash_linux.go keeps the reports of crashes from the host. They show the arguments of functions
// and the registers, which may hold keys.

package run

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"concordat/node/attest/device"
)

// runtimeStderr is the file of descriptor 2. Without a reference, the collector would close it.
//
//lint:ignore U1000 it only keeps the file alive
var runtimeStderr os.File

// discardCrashReports moves os.Stderr to another descriptor, and discards what Go's runtime writes
// to descriptor 2. GOTRACEBACK=none is not enough: a program cannot set it for itself, and the
// runtime ignores it for errors of its own, such as the end of memory.
//
// No other goroutine may use os.Stderr meanwhile.
func discardCrashReports() error {
	sink, err := openCrashSink()
	if err != nil {
		return fmt.Errorf("discarding the reports of crashes: %w: let this process write there", err)
	}
	moved, err := unix.Dup(unix.Stderr) // EGo lacks F_DUPFD_CLOEXEC
	if err == nil {
		unix.CloseOnExec(moved)
		runtimeStderr, *os.Stderr = *os.Stderr, *os.NewFile(uintptr(moved), os.Stderr.Name())
		err = unix.Dup3(int(sink.Fd()), unix.Stderr, 0)
	}
	if err = errors.Join(err, sink.Close()); err != nil {
		return fmt.Errorf("discarding the reports of crashes: %w", err)
	}
	return nil
}

// openCrashSink opens a file that the host cannot read. EGo has no /dev/null, but its root folder
// is in the enclave's memory.
func openCrashSink() (*os.File, error) {
	if device.UnderEGo() {
		return os.OpenFile("/crash", os.O_WRONLY|os.O_CREATE, 0o600)
	}
	return os.OpenFile(os.DevNull, os.O_WRONLY, 0)
}
