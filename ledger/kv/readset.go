package kv

import (
	"hash/maphash"

	"concordat/ledger/kv/internal/keyset"
)

// linearReads is the number of reads up to which a scan is faster than a table.
const linearReads = 16

// maxRetainedReads is the largest table that a released transaction retains for the next one.
const maxRetainedReads = 4096

// readSet is a set of hashes of the keys read. Hashes are enough: two keys with the same 64-bit
// hash, under a seed of the process, can only cause a needless retry.
type readSet struct {
	list  []uint64 // in order of first read
	table []uint64 // open addressing, 0 is empty; all zero while not in use
	inUse bool     // table holds the list
}

func (r *readSet) add(hash uint64) {
	if !r.inUse {
		for _, h := range r.list {
			if h == hash {
				return
			}
		}
		if len(r.list) < linearReads {
			r.list = append(r.list, hash)
			return
		}
	}
	if !r.inUse || 2*len(r.list) >= len(r.table) {
		r.rehash()
	}
	if insertHash(r.table, hash) {
		r.list = append(r.list, hash)
	}
}

func (r *readSet) rehash() {
	size := 4 * linearReads
	for size < 4*len(r.list) {
		size *= 2
	}
	if r.inUse || len(r.table) < size {
		r.table = make([]uint64, size)
	}
	r.inUse = true
	for _, h := range r.list {
		insertHash(r.table, h)
	}
}

func insertHash(table []uint64, hash uint64) bool {
	mask := uint64(len(table) - 1)
	for i := hash & mask; ; i = (i + 1) & mask {
		switch table[i] {
		case 0:
			table[i] = hash
			return true
		case hash:
			return false
		}
	}
}

func (r *readSet) reset() {
	if len(r.list) > maxRetainedReads {
		*r = readSet{}
		return
	}
	if r.inUse {
		clear(r.table)
		r.inUse = false
	}
	r.list = r.list[:0]
}

// hashSeed is the key of all hashes of the process, so that an attacker cannot choose keys that
// collide. fingerprintSeed is the key of a second, independent hash.
var hashSeed, fingerprintSeed = maphash.MakeSeed(), maphash.MakeSeed()

// mapSalt returns the map's part of a key's hash.
func mapSalt(name string) uint64 { return maphash.String(hashSeed, name) }

// keyHash never returns 0.
func keyHash(salt uint64, key []byte) uint64 {
	h := maphash.Bytes(hashSeed, key) ^ (salt<<17 | salt>>47)
	if h == 0 {
		return 1
	}
	return h
}

// keysetKey returns the form of a key in the flusher's key set. hash is its keyHash.
func keysetKey(m *mapState, hash uint64, key []byte) keyset.Key {
	return keyset.Key{
		ShardHash:   hash,
		Fingerprint: maphash.Bytes(fingerprintSeed, key) ^ (m.salt<<29 | m.salt>>35),
	}
}
