package erasure

import (
	"sync"
	"sync/atomic"

	"concordat/ledger/keyring"
)

// A full cache takes 6 MiB. Its pages are made when they are first used.
const cachePages, seedsPerPage = 1024, 128

// seedCache has seeds that were derived from one ring, each of which takes several hashes. It ends
// with its Keys, so it has no seed that the ring lacks. Any goroutine may use it.
type seedCache [cachePages]atomic.Pointer[[seedsPerPage]cachedSeed]

type cachedSeed struct {
	mu   sync.Mutex
	leaf keyring.Leaf // noLeaf if there is none
	seed keyring.Secret
}

// entryFor gives the subjects of one view adjacent entries.
func (c *seedCache) entryFor(leaf keyring.Leaf) *cachedSeed {
	const epochStride = 81_001 // spreads the views over the cache
	index := leaf*stripes + leaf>>(epochBits+counterBits) + (leaf>>counterBits)*epochStride
	page := &c[index/seedsPerPage%cachePages]
	if page.Load() == nil {
		page.CompareAndSwap(nil, new([seedsPerPage]cachedSeed))
	}
	return &page.Load()[index%seedsPerPage]
}

// seedOf is Ring.Seed for the leaf of a subject.
func (k *Keys) seedOf(leaf keyring.Leaf) (keyring.Secret, bool) {
	e := k.seeds.entryFor(leaf)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.leaf != leaf {
		seed, ok := k.Ring.Seed(leaf)
		if !ok {
			return keyring.Secret{}, false
		}
		e.leaf, e.seed = leaf, seed
	}
	return e.seed, true
}
