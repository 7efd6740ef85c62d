//go:build !unix

package nodeproc

import (
	"os"
	"os/exec"
)

// SetOwnGroup does nothing: this system has no process groups.
func SetOwnGroup(*exec.Cmd) {}

// InterruptGroup kills the process, since this system has no signal for a group.
func InterruptGroup(p *os.Process) error { return p.Kill() }
