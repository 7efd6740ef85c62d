package wan

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// namespace is an open network namespace.
type namespace struct{ file *os.File }

const threadNamespace = "/proc/thread-self/ns/net"

func (n namespace) close() error { return n.file.Close() }

func (n namespace) enter() error { return unix.Setns(int(n.file.Fd()), unix.CLONE_NEWNET) }

func (n namespace) run(f func() error) error { return visit(n.enter, f) }

// visit calls f on a thread that enter has moved to another namespace, and moves the thread back.
// The thread must live on, because the processes that it started end with it.
func visit(enter, f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := openNamespace()
	if err != nil {
		return err
	}
	defer home.close()
	if err := enter(); err != nil {
		return err
	}
	defer func() {
		if err := home.enter(); err != nil {
			panic(fmt.Sprint("wan: a thread cannot leave a site: ", err))
		}
	}()
	return f()
}

func openNamespace() (namespace, error) {
	file, err := os.Open(threadNamespace)
	return namespace{file}, err
}

// unshare moves this thread to a new namespace.
func unshare() error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	return nil
}

func newNamespace() (n namespace, err error) {
	err = visit(unshare, func() error {
		if err := raiseInterface("lo"); err != nil {
			return err
		}
		n, err = openNamespace()
		return err
	})
	return n, err
}

// isolatedEnv is the variable that names the namespace which Isolate made.
const isolatedEnv = "WAN_ISOLATED"

// Isolate starts this program anew in a network namespace of its own, which has only loopback. It
// returns nil in that program and in its children.
func Isolate() error {
	if os.Getenv(isolatedEnv) != "" {
		return nil
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return visit(unshare, func() error {
		name, err := os.Readlink(threadNamespace)
		if err := errors.Join(err, raiseInterface("lo")); err != nil {
			return err
		}
		return unix.Exec(program, os.Args, append(os.Environ(), isolatedEnv+"="+name))
	})
}

// isolatedNamespace returns the namespace of this process, if Isolate made it.
func isolatedNamespace() (namespace, error) {
	if name, err := os.Readlink(threadNamespace); err != nil || name != os.Getenv(isolatedEnv) {
		return namespace{}, errors.New("this process has the machine's network: call Isolate first")
	}
	return openNamespace()
}
