//go:build !unix

package profile

import "io/fs"

// isOnlyUsers accepts every file, since the mode tells nothing about other users here.
func isOnlyUsers(fs.FileInfo) bool { return true }
