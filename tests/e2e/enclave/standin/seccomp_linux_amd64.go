package standin

import (
	"fmt"
	"runtime"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// implementedSyscalls are the system calls that EGo carries out, or answers with constants.
var implementedSyscalls = []uint32{
	unix.SYS_ACCESS, unix.SYS_CHDIR, unix.SYS_CLOSE, unix.SYS_CREAT, unix.SYS_DUP, unix.SYS_DUP2,
	unix.SYS_DUP3, unix.SYS_FACCESSAT, unix.SYS_FCNTL, unix.SYS_FDATASYNC, unix.SYS_FLOCK,
	unix.SYS_FSTAT, unix.SYS_FSYNC, unix.SYS_FTRUNCATE, unix.SYS_GETCWD, unix.SYS_GETDENTS64,
	unix.SYS_IOCTL, unix.SYS_LINK, unix.SYS_LINKAT, unix.SYS_LSEEK, unix.SYS_LSTAT, unix.SYS_MKDIR,
	unix.SYS_MKDIRAT, unix.SYS_MOUNT, unix.SYS_NEWFSTATAT, unix.SYS_OPEN, unix.SYS_OPENAT,
	unix.SYS_PREAD64, unix.SYS_PWRITE64, unix.SYS_READ, unix.SYS_READV, unix.SYS_RENAME,
	unix.SYS_RENAMEAT, unix.SYS_RMDIR, unix.SYS_STAT, unix.SYS_TRUNCATE, unix.SYS_UMOUNT2,
	unix.SYS_UNLINK, unix.SYS_UNLINKAT, unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_STATFS,
	unix.SYS_FSTATFS, unix.SYS_READLINK, unix.SYS_READLINKAT,

	unix.SYS_ACCEPT, unix.SYS_ACCEPT4, unix.SYS_BIND, unix.SYS_CONNECT, unix.SYS_EPOLL_CREATE,
	unix.SYS_EPOLL_CREATE1, unix.SYS_EPOLL_CTL, unix.SYS_EPOLL_PWAIT, unix.SYS_EPOLL_WAIT,
	unix.SYS_EVENTFD2, unix.SYS_GETPEERNAME, unix.SYS_GETSOCKNAME, unix.SYS_GETSOCKOPT,
	unix.SYS_LISTEN, unix.SYS_POLL, unix.SYS_PPOLL, unix.SYS_PSELECT6, unix.SYS_RECVFROM,
	unix.SYS_RECVMSG, unix.SYS_SELECT, unix.SYS_SENDMSG, unix.SYS_SENDTO, unix.SYS_SETSOCKOPT,
	unix.SYS_SHUTDOWN, unix.SYS_SOCKET, unix.SYS_SOCKETPAIR,

	unix.SYS_CLOCK_GETRES, unix.SYS_CLOCK_GETTIME, unix.SYS_CLOCK_NANOSLEEP, unix.SYS_EXIT,
	unix.SYS_EXIT_GROUP, unix.SYS_FUTEX, unix.SYS_GETEGID, unix.SYS_GETEUID, unix.SYS_GETGID,
	unix.SYS_GETGROUPS, unix.SYS_GETPGID, unix.SYS_GETPGRP, unix.SYS_GETPID, unix.SYS_GETPPID,
	unix.SYS_GETRANDOM, unix.SYS_GETRLIMIT, unix.SYS_GETTID, unix.SYS_GETUID, unix.SYS_MADVISE,
	unix.SYS_MMAP, unix.SYS_MUNMAP, unix.SYS_NANOSLEEP, unix.SYS_PRLIMIT64,
	unix.SYS_SCHED_GETAFFINITY, unix.SYS_SET_TID_ADDRESS, unix.SYS_SETRLIMIT, unix.SYS_UNAME,
}

// ignoredSyscalls are those that succeed under EGo without any effect.
var ignoredSyscalls = []uint32{
	unix.SYS_FCHMODAT, unix.SYS_MLOCK, unix.SYS_MLOCK2, unix.SYS_MLOCKALL, unix.SYS_MPROTECT,
	unix.SYS_MUNLOCK, unix.SYS_MUNLOCKALL, unix.SYS_RT_SIGACTION, unix.SYS_RT_SIGPROCMASK,
	unix.SYS_SCHED_YIELD, unix.SYS_SET_THREAD_AREA, unix.SYS_SIGALTSTACK,
}

// loaderSyscalls start a program and its threads. EGo does that without system calls. Only the
// loader returns from signal handlers: the program cannot install any.
var loaderSyscalls = []uint32{
	unix.SYS_EXECVE, unix.SYS_CLONE, unix.SYS_ARCH_PRCTL, unix.SYS_RT_SIGRETURN,
}

// seccompFilter returns a program for seccomp that answers every other call with ENOSYS, as EGo
// does.
func seccompFilter() []unix.SockFilter {
	ret := func(action uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action}
	}
	program := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the number
	answer := func(calls []uint32, action uint32) {
		for _, call := range calls {
			program = append(program,
				unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
				ret(action))
		}
	}
	answer(slices.Concat(implementedSyscalls, loaderSyscalls), unix.SECCOMP_RET_ALLOW)
	answer(ignoredSyscalls, unix.SECCOMP_RET_ERRNO) // the error number 0 is success
	return append(program, ret(unix.SECCOMP_RET_ERRNO|uint32(unix.ENOSYS)))
}

// InstallFilter filters the calls of this thread, and of a program that it executes.
func InstallFilter() error {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	code := seccompFilter()
	program := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	if _, _, errno := unix.RawSyscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0,
		uintptr(unsafe.Pointer(&program))); errno != 0 {
		return fmt.Errorf("seccomp: %w", errno)
	}
	return nil
}
