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

// KillGroup kills the process.
func KillGroup(p *os.Process) error { return p.Kill() }

// GroupRuns reports false: nothing is known of the children of a process that has ended.
func GroupRuns(*os.Process) bool { return false }

// GuardGroup does nothing.
func GuardGroup(*os.Process) (release func(), err error) { return func() {}, nil }
