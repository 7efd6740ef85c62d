//go:build !linux

package run

// DisableCoreDumps does nothing, because nodes whose memory is closed to the host run on Linux.
func DisableCoreDumps() error { return nil }
