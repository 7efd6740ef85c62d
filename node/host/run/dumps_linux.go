package run

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// DisableCoreDumps makes the kernel write no core dump of this process. The size limit only works
// for dumps into files. A program that receives dumps from the kernel would still get them, unless
// the process is marked as not dumpable. The mark also keeps out debuggers of other users.
func DisableCoreDumps() error {
	if err := unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}); err != nil {
		return fmt.Errorf("forbidding core dumps: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("forbidding core dumps: %w", err)
	}
	return nil
}
