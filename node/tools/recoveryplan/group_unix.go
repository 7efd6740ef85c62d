//go:build unix

package recoveryplan

import "syscall"

// newProcessGroup starts a process in a group of its own.
func newProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
