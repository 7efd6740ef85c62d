//go:build !wasm

// Package sha computes the SHA-256 of entries and of Merkle nodes, which is most of the work of an
// audit. It is crypto/sha256, except in WebAssembly. There the standard library has no assembly and
// is several times slower, and WebCrypto costs too much for each of many short messages.
package sha

import "crypto/sha256"

// Sum256 returns the SHA-256 of b.
func Sum256(b []byte) [sha256.Size]byte { return sha256.Sum256(b) }
