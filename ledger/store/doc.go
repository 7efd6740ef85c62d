// Package store keeps the committed state of ledger/kv in Pebble. It is ordered, may be larger than
// memory, and costs the garbage collector little. It is the only package that imports Pebble.
//
// There is no durability here, on purpose. Only the ledger is durable, and this state is rebuilt
// from it. So the write-ahead log is off, nothing is synced, and files of an earlier process are
// removed and never read.
//
// Trust: tables (*.sst) are on a disk whose owner is not trusted ("spill"). Each is written as
// AES-256-GCM blocks, under a key of its own that exists only in this process's memory. The nonce
// is the block's number, and each block is written once. The list of the tables that make up the
// state, and their lengths, stay in memory. The disk's owner sees sizes and times of access, and
// can destroy data. A changed, swapped, replayed or shortened block does not open, and the store
// then refuses to work (TamperError).
//
// Goroutines: Pebble's own (table flush, compaction, file clean-up). Open starts them and Close
// stops them.
package store

// Limits and sizes, in bytes unless said otherwise.
const (
	// BlockSize is the plaintext of a spill block, the unit of encryption. Reading a key opens two
	// of them.
	BlockSize = 4 << 10
	// MaxFileBlocks bounds a spill file. The block number is the nonce, and one key must not seal
	// more than 2^32 blocks.
	MaxFileBlocks = 1 << 32
	// DefaultCacheBytes is the size of Pebble's cache of plaintext blocks if Options sets none.
	DefaultCacheBytes = 64 << 20
	// DefaultMemTableBytes is the size of a memtable if Options sets none. Up to four exist.
	DefaultMemTableBytes = 16 << 20
	// tableBytes is the size of a table. Smaller ones cost more to write and to merge.
	tableBytes = 16 << 20
	// maxL0Tables is how many unmerged tables a read may have to search.
	maxL0Tables = 4
	// maxManifestBytes is the size at which the manifest, which is in memory, is written anew with
	// only the tables that still exist.
	maxManifestBytes = 1 << 20
	// maxOpenFiles bounds the open tables.
	maxOpenFiles = 512
	// maxL0TablesBulk is how many unmerged tables a Bulk base may have.
	maxL0TablesBulk = 64
	// bloomBits is the number of filter bits for each key. With it, one of a hundred lookups of a
	// missing key reads a table for nothing.
	bloomBits = 10
)
