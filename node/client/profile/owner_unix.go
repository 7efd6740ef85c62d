//go:build unix

package profile

import (
	"io/fs"
	"os"
	"syscall"
)

// isOnlyUsers reports whether a file is the user's, and no other user can write it.
func isOnlyUsers(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid() && info.Mode().Perm()&0o022 == 0
}
