package nodeproc

import (
	"os/exec"
	"syscall"
)

// SetKillWithParent has the system kill the command's process when this one ends.
func SetKillWithParent(cmd *exec.Cmd) { ensureSysProcAttr(cmd).Pdeathsig = syscall.SIGKILL }
