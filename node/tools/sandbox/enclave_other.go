//go:build !linux

package sandbox

import "os/exec"

// shieldFromTerminal does nothing: EGo runs only on Linux.
func shieldFromTerminal(*exec.Cmd) {}
