//go:build integration

package enclave

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"concordat/tests/e2e/enclave/standin"
	"concordat/tests/service"
)

func TestMain(m *testing.M) {
	standin.Main(m, func() {
		if len(os.Args) == 3 && os.Args[1] == probeCommand {
			standin.Exit(probeSyscalls(os.Args[2]))
		}
	})
}

const probeCommand = "probe-filter"

// probeSyscalls prints what calls on a file do under the filter.
func probeSyscalls(name string) error {
	if err := standin.InstallFilter(); err != nil {
		return err
	}
	// Go may preempt the thread before it executes a program. Other threads have no filter.
	thread, sent := unix.Gettid(), make(chan error)
	go func() { sent <- unix.Tgkill(os.Getpid(), thread, unix.SIGURG) }()
	if err := <-sent; err != nil {
		return err
	}
	fd, err := unix.Open(name, unix.O_CREAT|unix.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	fmt.Println("fsync:", unix.Fsync(fd))
	fmt.Println("fchmod:", unix.Fchmod(fd, 0o644))
	fmt.Println("fchmodat:", unix.Chmod(name, 0o644))
	return nil
}

func TestTheFilterRefusesAndIgnoresCalls(t *testing.T) {
	name := t.TempDir() + "/file"
	const want = "fsync: <nil>\nfchmod: function not implemented\nfchmodat: <nil>\n"
	if code, out := service.Run(t, probeCommand, name); code != 0 || out != want {
		t.Errorf("exit code %d:\n%swant:\n%s", code, out, want)
	}
	if info, err := os.Stat(name); err != nil || info.Mode() != 0o600 {
		t.Errorf("the mode was changed: %v, %v", info, err)
	}
}
