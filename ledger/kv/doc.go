// Package kv is the node's state: named maps of bytes, read and written by snapshot-isolated
// optimistic transactions.
//
// Three layers hold the state. The overlay has the write sets that are not yet in the base, as
// chains of versions, newest first. A pointer-free cache has values of the base. The Base only ever
// receives committed writes. Two rules make it simple: the base never holds a write that an active
// transaction does not see, and the overlay holds every version that the base does not. So a read
// gives the newest overlay version that the transaction sees, else the cached value, else that of
// the base.
//
// Callers: any number of goroutines run transactions. Exactly one at a time, the holder of the
// consensus lock, calls Conflicts, Apply, Fill, Rollback, Commit and BeginAt. These never wait for
// the base, and their hooks must not either: see Hook.
//
// Goroutines: one, the flusher ("kv-flusher" in profiles). Store.Start starts it and Store.Close
// stops it. It owns the write side of the base.
//
// Trust: everything here is in the node's own memory. The Base may keep its bytes in a place that
// is not trusted. A read that cannot be authenticated is an error, after which the whole Store
// refuses to work (Store.Err).
package kv

// Limits, in bytes unless said otherwise.
const (
	// DefaultCacheBytes bounds the cache of committed values if Options sets no size. The cache
	// grows as needed.
	DefaultCacheBytes = 256 << 20
	// MinCacheBytes is the smallest size of the cache. Smaller settings are raised to it.
	MinCacheBytes = 256 << 10
	// MaxCachedEntry is the largest entry (map name, key and value) that the cache keeps. Larger
	// ones would push out too much else, and the base serves their bytes as fast as memory anyway.
	MaxCachedEntry = 64 << 10
	// FlushBatchBytes closes a batch to the base. A larger write set is a batch alone.
	FlushBatchBytes = 4 << 20
	// FlushBatchSets is the number of write sets that closes a batch.
	FlushBatchSets = 4096
)

// invariant stops the node when an invariant of this package is broken. Going on would give answers
// from a state that no ledger explains.
func invariant(ok bool, what string) {
	if !ok {
		panic("kv: broken invariant: " + what)
	}
}
