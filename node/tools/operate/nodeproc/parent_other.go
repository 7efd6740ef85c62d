//go:build !linux

package nodeproc

import "os/exec"

// SetKillWithParent does nothing: it works on Linux only.
func SetKillWithParent(*exec.Cmd) {}

func keepKillWithParent() error { return nil }
