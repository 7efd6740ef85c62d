// serial_linux.go has the machine's log. The kernel has no console, and no byte is read from the
// port: the host can only signal a break.

package machine

import (
	"fmt"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"concordat/ledger/base/escape"
)

// serialLog is the first serial port, or /dev/null on a machine without one.
type serialLog struct{ file *os.File }

func openSerialLog() *serialLog {
	const name = "/dev/ttyS0"
	fd, err := unix.Open(name, unix.O_WRONLY|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &serialLog{os.Stderr}
	}
	mode := unix.Termios{
		Cflag: unix.B115200 | unix.CS8 | unix.CLOCAL, Oflag: unix.OPOST | unix.ONLCR,
	}
	if err := unix.IoctlSetTermios(fd, unix.TCSETS, &mode); err != nil {
		_ = unix.Close(fd) // nothing was written
		return &serialLog{os.Stderr}
	}
	return &serialLog{os.NewFile(uintptr(fd), name)}
}

// printf writes one line. Errors quote the host's disk, so it escapes them.
func (l *serialLog) printf(format string, args ...any) {
	fmt.Fprintln(l.file, LogPrefix+escape.Line(fmt.Sprintf(format, args...)))
}

// drain waits until the port has sent all.
func (l *serialLog) drain() { _ = unix.IoctlSetInt(int(l.file.Fd()), unix.TCSBRK, 1) }

const breakPollInterval = 250 * time.Millisecond

// awaitBreak returns true at the first break on the line, and false if the port counts none.
func (l *serialLog) awaitBreak() bool {
	var counters struct { // serial_icounter_struct
		_      [9]int32
		breaks int32
		_      [10]int32
	}
	for fd := l.file.Fd(); ; time.Sleep(breakPollInterval) {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, unix.TIOCGICOUNT,
			uintptr(unsafe.Pointer(&counters)))
		if errno != 0 || counters.breaks != 0 {
			return errno == 0
		}
	}
}
