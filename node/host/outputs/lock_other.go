//go:build !unix || solaris || aix

package outputs

import "os"

// TryLock always succeeds, since the system has no such locks. The lock on ledger.state_directory
// remains.
func TryLock(*os.File) bool { return true }
