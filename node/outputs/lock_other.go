//go:build !unix || solaris || aix

package outputs

import "os"

// Lock always succeeds, since the system has no such locks. The lock on ledger.state_directory
// remains.
func Lock(*os.File) bool { return true }
