package sandbox

import (
	"os/exec"
	"syscall"
)

// shieldFromTerminal keeps Ctrl-C from a process, since it would end an enclave at once. The
// process still ends with this one.
func shieldFromTerminal(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
