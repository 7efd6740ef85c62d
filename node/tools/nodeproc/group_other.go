//go:build !unix

package nodeproc

import "os/exec"

// SetOwnGroup does nothing: this system has no process groups.
func SetOwnGroup(*exec.Cmd) {}
