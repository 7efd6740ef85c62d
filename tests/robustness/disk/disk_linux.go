package disk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// launcherEnv is the variable with the program that a launcher becomes. The socket to its
// supervisor is its first extra file.
const (
	launcherEnv = "ROBUSTNESS_DISK_LAUNCH"
	socketFD    = 3
)

const (
	retAllow     = 0x7fff0000 // SECCOMP_RET_ALLOW
	continueCall = 1          // SECCOMP_USER_NOTIF_FLAG_CONTINUE
	offsetNumber = 0          // of nr in struct seccomp_data
)

// seccompNotification and seccompResponse are the kernel's structs.
type seccompNotification struct {
	id     uint64
	pid    uint32
	flags  uint32
	number int32
	arch   uint32
	ip     uint64
	args   [6]uint64
}

type seccompResponse struct {
	id    uint64
	value int64
	err   int32
	flags uint32
}

func launcherMain() {
	binary := os.Getenv(launcherEnv)
	if binary == "" {
		return
	}
	fmt.Fprintln(os.Stderr, "robustness launcher:", execFiltered(binary))
	os.Exit(1)
}

// execFiltered installs the filter on this thread, passes the listener to the supervisor, and
// becomes the program. execve keeps the filter of the thread that calls it.
func execFiltered(binary string) error {
	runtime.LockOSThread()
	if err := os.Unsetenv(launcherEnv); err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	fd, err := installFilter()
	if err != nil {
		return err
	}
	if err := unix.Sendmsg(socketFD, []byte{1}, unix.UnixRights(fd), nil, 0); err != nil {
		return err
	}
	unix.CloseOnExec(socketFD)
	return syscall.Exec(binary, append([]string{binary}, os.Args[1:]...), os.Environ())
}

func installFilter() (int, error) {
	calls := []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_PWRITE64}
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offsetNumber}}
	for i, call := range calls {
		filter = append(filter, unix.SockFilter{
			Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jt: uint8(len(calls) - i),
		})
	}
	filter = append(filter,
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: retAllow},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const listen = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER
	var errno syscall.Errno
	for _, flags := range []uintptr{listen | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, listen} {
		var fd uintptr
		fd, _, errno = syscall.RawSyscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
			uintptr(unsafe.Pointer(&program)))
		if errno == 0 {
			return int(fd), nil
		}
	}
	return 0, fmt.Errorf("%w: %w", ErrUnsupported, errno)
}

func startSupervised(cmd *exec.Cmd) (*Disk, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if cmd.Env == nil {
		cmd.Env = os.Environ()
	}
	cmd.Env = append(cmd.Env, launcherEnv+"="+cmd.Path)
	cmd.Path = self // the arguments stay the same
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	theirs := os.NewFile(uintptr(pair[1]), "launcher")
	ours := os.NewFile(uintptr(pair[0]), "supervisor")
	defer ours.Close()
	cmd.ExtraFiles = []*os.File{theirs}
	err = cmd.Start()
	theirs.Close()
	if err != nil {
		return nil, err
	}
	fd, err := receiveListener(int(ours.Fd()))
	if err != nil {
		_ = cmd.Process.Kill()
		return nil, errors.Join(err, cmd.Wait())
	}
	d := &Disk{listener: fd, done: make(chan struct{})}
	d.served.Go(d.superviseCalls) // ends when the process has
	return d, nil
}

// receiveListener gets the listener from the launcher. End of file means that there is none.
func receiveListener(socket int) (int, error) {
	rights := make([]byte, unix.CmsgSpace(4))
	n, length, _, _, err := unix.Recvmsg(socket, make([]byte, 1), rights, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, err
	}
	if n == 0 {
		return 0, ErrUnsupported
	}
	messages, err := unix.ParseSocketControlMessage(rights[:length])
	if err != nil || len(messages) != 1 {
		return 0, fmt.Errorf("the launcher sent no listener: %w", err)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) != 1 {
		return 0, fmt.Errorf("the launcher sent no listener: %w", err)
	}
	return fds[0], nil
}

// pollTimeoutMS is the time between two checks whether serve is still needed, in ms.
const pollTimeoutMS = 200

func (d *Disk) superviseCalls() {
	defer unix.Close(d.listener)
	for {
		fds := []unix.PollFd{{Fd: int32(d.listener), Events: unix.POLLIN}}
		n, err := unix.Poll(fds, pollTimeoutMS)
		switch {
		case errors.Is(err, unix.EINTR) || n == 0:
			continue
		case err != nil || fds[0].Revents&unix.POLLIN == 0: // POLLHUP: no process is left
			d.once.Do(func() { close(d.done) })
			return
		}
		var call seccompNotification
		if ioctl(d.listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) != 0 {
			continue // the caller died meanwhile
		}
		d.served.Go(func() { d.handleCall(&call) })
	}
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) syscall.Errno {
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), request, uintptr(arg))
	return errno
}

func (d *Disk) handleCall(call *seccompNotification) {
	d.mu.Lock()
	delay, refuse := d.delay, d.syncErr
	d.mu.Unlock()
	if call.number == unix.SYS_PWRITE64 {
		d.mu.Lock()
		delay, refuse = 0, d.writeErr
		d.mu.Unlock()
	}
	if delay > 0 {
		d.slowed.Add(1)
		t := time.NewTimer(delay)
		defer t.Stop()
		select {
		case <-t.C:
		case <-d.done:
			return
		}
	}
	a := seccompResponse{id: call.id, flags: continueCall}
	if refuse != 0 {
		d.refused.Add(1)
		a = seccompResponse{id: call.id, err: -int32(refuse)}
	}
	// fails if the caller died
	_ = ioctl(d.listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&a))
}
