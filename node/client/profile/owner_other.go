//go:build !unix

package profile

import "io/fs"

// isUsersOwn accepts every file, since the mode tells nothing about other users here.
func isUsersOwn(fs.FileInfo) bool { return true }

func isWritableByOthers(fs.FileInfo) bool { return false }
