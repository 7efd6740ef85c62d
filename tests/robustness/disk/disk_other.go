//go:build !linux

package disk

import "os/exec"

func launcherMain() {}

func startSupervised(*exec.Cmd) (*Disk, error) { return nil, ErrUnsupported }
