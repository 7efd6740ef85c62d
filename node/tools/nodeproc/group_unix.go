//go:build unix

package nodeproc

import (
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
