//go:build !linux

package snapshots

// release does nothing: the garbage collector frees the memory later.
func release([]byte) {}
