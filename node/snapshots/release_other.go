//go:build !linux

package snapshots

// releasePages does nothing: the garbage collector frees the memory later.
func releasePages([]byte) {}
