package kv

import "sync/atomic"

// keyFilter knows many keys that the base certainly does not have. The base can only tell by
// reading a block. That would cost more than all other work in the flush of a new key, and in a
// lookup of a key that does not exist.
//
// It is a list of Bloom filters, each four times the size of the one before. Readers take no lock.
// The flusher adds a key before it writes it to the base, so that a reader that no longer finds it
// in the overlay finds it here. Removed keys stay in it until there are so many that it is rebuilt.
type keyFilter struct {
	layers       atomic.Pointer[[]*filterLayer] // newest first
	added        uint64                         // owner: the flusher
	freeCapacity uint64                         // keys that still fit into the newest layer
	// number of added keys from which it may be rebuilt
	rebuildThreshold uint64
}

// filterLayer is a set of blocks of one cache line. A key sets one bit in each word of a block. At
// full capacity about one in 600 other keys looks present.
type filterLayer struct{ blocks [][8]atomic.Uint64 }

const (
	// keysPerBlock gives 16 bits to each key.
	keysPerBlock = 32
	// firstLayerBlocks is 8 KiB, enough for 4096 keys.
	firstLayerBlocks = 128
	// maxStale bounds the added keys before the filter is rebuilt, as a multiple of the keys in the
	// base.
	maxStale = 4
	// minRebuildKeys is the number of added keys below which a rebuild is not worth while.
	minRebuildKeys = 1 << 20
)

func (f *keyFilter) init() {
	f.layers.Store(new([]*filterLayer))
	f.rebuildThreshold = minRebuildKeys
}

// definitelyLacks reports whether the base certainly has no key with this hash.
func (f *keyFilter) definitelyLacks(hash uint64) bool {
	for _, l := range *f.layers.Load() {
		if l.mayContain(hash) {
			return false
		}
	}
	return true
}

func (f *keyFilter) add(hash uint64) {
	if !f.definitelyLacks(hash) {
		return
	}
	if f.freeCapacity == 0 {
		f.addLayer()
	}
	f.freeCapacity--
	f.added++
	(*f.layers.Load())[0].setBits(hash)
}

func (f *keyFilter) addLayer() {
	old := *f.layers.Load()
	n := firstLayerBlocks << (2 * len(old))
	layers := append([]*filterLayer{{blocks: make([][8]atomic.Uint64, n)}}, old...)
	f.freeCapacity = uint64(n) * keysPerBlock
	f.layers.Store(&layers)
}

// blockAndBits returns a key's block, and a number whose bytes select the bits.
func (l *filterLayer) blockAndBits(hash uint64) (*[8]atomic.Uint64, uint64) {
	block := (hash >> 32 * uint64(len(l.blocks))) >> 32
	return &l.blocks[block], hash * 0x9e3779b97f4a7c15
}

func (l *filterLayer) mayContain(hash uint64) bool {
	block, bits := l.blockAndBits(hash)
	for i := range block {
		if block[i].Load()>>(bits>>(8*i)&63)&1 == 0 {
			return false
		}
	}
	return true
}

func (l *filterLayer) setBits(hash uint64) {
	block, bits := l.blockAndBits(hash)
	for i := range block {
		block[i].Or(1 << (bits >> (8 * i) & 63))
	}
}

// needsRebuild reports whether too many keys in the filter are gone.
func (f *keyFilter) needsRebuild(keys uint64) bool {
	return f.added > f.rebuildThreshold && f.added > maxStale*keys
}

// rebuildFilter rebuilds the filter from the base. Only the flusher writes either of them, so it
// can take its time. Readers use the old one meanwhile, which is still right.
func (s *Store) rebuildFilter() error {
	view, err := s.base.View()
	if err != nil {
		return err
	}
	defer view.Close() //nolint:errcheck // a view holds nothing that could be lost
	var names []string
	err = view.Maps(func(name string, _ MapRow) bool {
		names = append(names, name)
		return true
	})
	var fresh keyFilter
	fresh.init()
	for i := 0; i < len(names) && err == nil; i++ {
		salt := mapSalt(names[i])
		err = view.Scan(names[i], func(r Row) bool {
			fresh.add(keyHash(salt, r.Key))
			return true
		})
	}
	if err != nil {
		return err
	}
	s.filter.added, s.filter.freeCapacity = fresh.added, fresh.freeCapacity
	s.filter.layers.Store(fresh.layers.Load())
	return nil
}

// memoryBytes returns the memory of the filter.
func (f *keyFilter) memoryBytes() (n uint64) {
	for _, l := range *f.layers.Load() {
		n += uint64(len(l.blocks)) * 64
	}
	return n
}
