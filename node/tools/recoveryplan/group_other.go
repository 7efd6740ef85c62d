//go:build !unix

package recoveryplan

import "syscall"

// ownGroup changes nothing, since nodes run on Linux only.
func ownGroup() *syscall.SysProcAttr { return nil }
