//go:build !unix

package recoveryplan

import "syscall"

// newProcessGroup changes nothing, since nodes run on Linux only.
func newProcessGroup() *syscall.SysProcAttr { return nil }
