package device

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/google/go-sev-guest/client/linuxabi"
	"golang.org/x/sys/unix"
)

// guestDevice is the file in /dev.
type guestDevice struct{ *os.File }

// OpenProcessor opens the device of this machine.
func OpenProcessor() (Processor, error) {
	f, err := os.OpenFile(Path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return guestDevice{f}, nil
}

// Ioctl implements Processor.
func (d guestDevice) Ioctl(command uintptr, req any) (uintptr, error) {
	r, ok := req.(*linuxabi.SnpUserGuestRequest)
	if !ok {
		return 0, fmt.Errorf("%s takes no %T", Path, req)
	}
	raw := r.ABI()
	result, _, errno := unix.Syscall(unix.SYS_IOCTL, d.Fd(), command, uintptr(raw.Pointer()))
	err := raw.Finish(r)
	runtime.KeepAlive(raw)
	if errno != 0 {
		return result, errors.Join(errno, err)
	}
	r.FwErr = 0 // some kernels leave an old value here on success
	return result, err
}
