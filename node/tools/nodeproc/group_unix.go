//go:build unix

package nodeproc

import (
	"os"
	"os/exec"
	"syscall"
)

// SetOwnGroup gives the command a process group of its own, which Ctrl-C at the terminal does not
// reach.
func SetOwnGroup(cmd *exec.Cmd) { ensureSysProcAttr(cmd).Setpgid = true }

func ensureSysProcAttr(cmd *exec.Cmd) *syscall.SysProcAttr {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	return cmd.SysProcAttr
}

// InterruptGroup sends SIGINT to a process with a group of its own, and to its children.
func InterruptGroup(p *os.Process) error { return syscall.Kill(-p.Pid, syscall.SIGINT) }
