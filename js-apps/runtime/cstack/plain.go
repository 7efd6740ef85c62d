//go:build !(linux && amd64)

package cstack

import "modernc.org/libc"

// New returns the TLS for the calls of one engine.
func New() *libc.TLS { return libc.NewTLS() }

// Close frees what New made.
func Close(tls *libc.TLS) { tls.Close() }

// Depth returns the number of frames in use.
func Depth(tls *libc.TLS) int { return tls.StackSlots() }

// RequestHalt has no effect: only the rewritten engine can be halted.
func RequestHalt(*libc.TLS, bool) {}

// IsHalted reports false, for the same reason.
func IsHalted(*libc.TLS) bool { return false }

// IsLarge reports whether the stack has grown so far that it should be closed. It never shrinks.
func IsLarge(tls *libc.TLS) bool { return hasManyFrames(tls) }
