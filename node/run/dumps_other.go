//go:build !linux

package run

// Undumped does nothing, because nodes whose memory is closed to the host run on Linux.
func Undumped() error { return nil }
