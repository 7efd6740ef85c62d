package testcluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"concordat/node/tools/develop/sandbox"
)

// WhilePaused runs f while a process is paused, so that none of its files appears, disappears or is
// renamed meanwhile.
func WhilePaused(pid int, f func() error) error {
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return err
	}
	defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	// the signal takes a moment to reach all threads; a process that has ended counts as paused too
	for {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return err
		}
		if _, state, _ := bytes.Cut(stat, []byte(") ")); len(state) > 0 &&
			(state[0] == 'T' || state[0] == 'Z') {
			return f()
		}
		time.Sleep(time.Millisecond)
	}
}

// CopyLedger copies the ledger files of a node, whether it runs or not.
func CopyLedger(n *sandbox.Node, to string) error {
	copied := func() error { return os.CopyFS(filepath.Join(to, "ledger"), os.DirFS(LedgerDir(n))) }
	select {
	case <-n.Exited():
		return copied()
	default:
		return WhilePaused(n.PID(), copied)
	}
}
