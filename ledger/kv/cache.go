package kv

import (
	"encoding/binary"
	"math/bits"
	"sync"

	"concordat/ledger"
)

// rowCache keeps entries of the base in a few large byte slices, so that the garbage collector need
// not look into them. Each shard is a ring of entries and an index from hash to offset. The oldest
// entry is evicted first. A hit compares the whole key.
//
// It never serves a value that the base no longer has. The flusher writes the base, updates the
// cache, and only then trims the overlay. So while a cached value may be old, every reader still
// finds the newer one in the overlay. A reader that fills the cache is an active transaction that
// found nothing in the overlay. So the base keeps the value that it read until the transaction is
// released.
type rowCache struct{ shards *[cacheShards]cacheShard }

const (
	cacheShards = 32
	// firstSlab is the initial size of a shard's ring.
	firstSlab = 4 << 10
	// entryHeader is version u64 | hash u32 | and the lengths of name, key and value, u16 each. The
	// hash is the lower half of the key's.
	entryHeader = 18
	// entryAlign makes offsets divisible, so that an index slot is 32 bits.
	entryAlign = 4
	// indexShare is the part of a shard's memory that its index may take.
	indexShare = 16
	slotBytes  = 4
)

type cacheShard struct {
	mu         sync.Mutex
	slots      []uint32 // offset/entryAlign + 1, 0 is empty; linear probing by hash
	live       int
	slab       []byte
	head, tail uint64 // positions ever written and evicted; modulo len(slab) is the offset
	maxSlab    int    // of len(slab)
	maxSlots   int    // a power of two

	hits, misses uint64
}

func (c *rowCache) init(budget int) {
	c.shards = new([cacheShards]cacheShard)
	for i := range c.shards {
		c.shards[i].init(budget / cacheShards)
	}
}

func (s *cacheShard) init(budget int) {
	s.maxSlots = 1 << (bits.Len(uint(budget/indexShare/slotBytes)) - 1)
	s.maxSlab = (budget - s.maxSlots*slotBytes) / entryAlign * entryAlign
}

func (c *rowCache) shardFor(hash uint64) *cacheShard { return &c.shards[hash>>59] }

// get appends a copy of the value to buf, if the caller wants it.
func (c *rowCache) get(hash uint64, name string, key, buf []byte, want bool) ([]byte,
	ledger.Seqno, bool) {
	s := c.shardFor(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, off, ok := s.findEntry(hash, name, key)
	if !ok {
		s.misses++
		return nil, 0, false
	}
	s.hits++
	e := s.slab[off:]
	if want {
		from := entryHeader + len(name) + len(key)
		buf = append(buf, e[from:from+entryValueLen(e)]...)
	}
	return buf, entryVersion(e), true
}

// fillFromBase caches a value that a reader found in the base. If two readers fill at once, one of
// them is enough.
func (c *rowCache) fillFromBase(hash uint64, name string, key, value []byte, version ledger.Seqno) {
	s := c.shardFor(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, off, ok := s.findEntry(hash, name, key); ok {
		invariant(entryVersion(s.slab[off:]) == version,
			"the base holds still while a transaction reads it")
		return
	}
	s.put(hash, name, key, value, version)
}

// writeThrough applies a write of the base to the cache.
func (c *rowCache) writeThrough(hash uint64, name string, key []byte, v *version) {
	s := c.shardFor(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.remove {
		s.invalidate(hash, name, key)
		return
	}
	s.put(hash, name, key, v.value, v.seqno)
}

func entryVersion(e []byte) uint64 { return binary.LittleEndian.Uint64(e) }
func entryHash(e []byte) uint32    { return binary.LittleEndian.Uint32(e[8:]) }
func entryNameLen(e []byte) int    { return int(binary.LittleEndian.Uint16(e[12:])) }
func entryKeyLen(e []byte) int     { return int(binary.LittleEndian.Uint16(e[14:])) }
func entryValueLen(e []byte) int   { return int(binary.LittleEndian.Uint16(e[16:])) }

func entrySize(e []byte) int {
	return alignEntrySize(entryHeader + entryNameLen(e) + entryKeyLen(e) + entryValueLen(e))
}

func alignEntrySize(n int) int { return (n + entryAlign - 1) / entryAlign * entryAlign }

// putHeader begins an entry. MaxCachedEntry keeps the lengths within 16 bits.
func putHeader(e []byte, version ledger.Seqno, hash uint32, name, key, value int) {
	binary.LittleEndian.PutUint64(e, version)
	binary.LittleEndian.PutUint32(e[8:], hash)
	binary.LittleEndian.PutUint16(e[12:], uint16(name))
	binary.LittleEndian.PutUint16(e[14:], uint16(key))
	binary.LittleEndian.PutUint16(e[16:], uint16(value))
}

func entryMatches(e []byte, hash uint32, name string, key []byte) bool {
	return entryHash(e) == hash && entryNameLen(e) == len(name) && entryKeyLen(e) == len(key) &&
		string(e[entryHeader:entryHeader+len(name)]) == name &&
		string(e[entryHeader+len(name):entryHeader+len(name)+len(key)]) == string(key)
}

// findEntry returns the slot and the offset of a key.
func (s *cacheShard) findEntry(hash uint64, name string, key []byte) (slot, off int, ok bool) {
	if len(s.slots) == 0 {
		return 0, 0, false
	}
	mask := len(s.slots) - 1
	for i := int(hash) & mask; s.slots[i] != 0; i = (i + 1) & mask {
		off := int(s.slots[i]-1) * entryAlign
		if entryMatches(s.slab[off:], uint32(hash), name, key) {
			return i, off, true
		}
	}
	return 0, 0, false
}

// put replaces or adds an entry. A value of the same size takes the place of the old one, unless
// that will soon be evicted.
func (s *cacheShard) put(hash uint64, name string, key, value []byte, version ledger.Seqno) {
	if slot, off, ok := s.findEntry(hash, name, key); ok {
		if e := s.slab[off:]; entryValueLen(e) == len(value) && s.isInNewerHalf(off) {
			putHeader(e, version, uint32(hash), len(name), len(key), len(value))
			copy(e[entryHeader+len(name)+len(key):], value)
			return
		}
		s.removeFromIndex(slot)
	}
	n := entryHeader + len(name) + len(key) + len(value)
	if n > MaxCachedEntry || n > s.maxSlab/2 {
		return
	}
	s.reserveSlot()
	off := s.reserveBytes(alignEntrySize(n))
	e := s.slab[off : off+n]
	putHeader(e, version, uint32(hash), len(name), len(key), len(value))
	copy(e[entryHeader:], name)
	copy(e[entryHeader+len(name):], key)
	copy(e[entryHeader+len(name)+len(key):], value)
	s.live++
	s.addToIndex(uint32(hash), off)
}

// isInNewerHalf reports whether the ring can take half its limit before it evicts an entry.
func (s *cacheShard) isInNewerHalf(off int) bool {
	return (s.head-uint64(off)-1)%uint64(len(s.slab)) < uint64(s.maxSlab/2)
}

// reserveSlot makes sure that the index can take another entry. It is at most half full while it
// can grow, and three quarters after that.
func (s *cacheShard) reserveSlot() {
	if 2*s.live >= len(s.slots) && len(s.slots) < s.maxSlots {
		s.growIndex()
	}
	for 4*s.live >= 3*len(s.slots) {
		s.evict()
	}
}

// invalidate removes a key from the index. Its bytes stay in the ring until they are evicted.
func (s *cacheShard) invalidate(hash uint64, name string, key []byte) {
	if slot, _, ok := s.findEntry(hash, name, key); ok {
		s.removeFromIndex(slot)
	}
}

// reserveBytes makes n contiguous bytes at the head of the ring.
func (s *cacheShard) reserveBytes(n int) int {
	for s.growRing(n) {
	}
	size := uint64(len(s.slab))
	if rest := size - s.head%size; rest < uint64(n) {
		s.evictUntilFree(rest)
		// The rest is skipped. If no header fits, none is needed: see evict.
		if rest >= entryHeader {
			putHeader(s.slab[s.head%size:], 0, 0, 0, 0, int(rest)-entryHeader)
		}
		s.head += rest
	}
	s.evictUntilFree(uint64(n))
	off := s.head % size
	s.head += uint64(n)
	return int(off)
}

func (s *cacheShard) evictUntilFree(n uint64) {
	for s.head+n-s.tail > uint64(len(s.slab)) {
		s.evict()
	}
}

// evict drops the oldest entry of the ring, or the padding at its end.
func (s *cacheShard) evict() {
	size := uint64(len(s.slab))
	off := s.tail % size
	if rest := size - off; rest < entryHeader {
		s.tail += rest
		return
	}
	e := s.slab[off:]
	if slot, ok := s.findSlotByOffset(entryHash(e), int(off)); ok {
		s.removeFromIndex(slot)
	}
	s.tail += uint64(entrySize(e))
}

// findSlotByOffset returns the slot that points to an offset. Dead entries have none.
func (s *cacheShard) findSlotByOffset(hash uint32, off int) (int, bool) {
	if len(s.slots) == 0 {
		return 0, false
	}
	mask := len(s.slots) - 1
	want := uint32(off/entryAlign) + 1
	for i := int(hash) & mask; s.slots[i] != 0; i = (i + 1) & mask {
		if s.slots[i] == want {
			return i, true
		}
	}
	return 0, false
}

func (s *cacheShard) addToIndex(hash uint32, off int) {
	mask := len(s.slots) - 1
	i := int(hash) & mask
	for s.slots[i] != 0 {
		i = (i + 1) & mask
	}
	s.slots[i] = uint32(off/entryAlign) + 1
}

// removeFromIndex empties a slot and moves up later ones of its run.
func (s *cacheShard) removeFromIndex(slot int) {
	mask := len(s.slots) - 1
	s.live--
	for i := (slot + 1) & mask; s.slots[i] != 0; i = (i + 1) & mask {
		home := int(entryHash(s.slab[int(s.slots[i]-1)*entryAlign:])) & mask
		if (i-home)&mask >= (i-slot)&mask {
			s.slots[slot] = s.slots[i]
			slot = i
		}
	}
	s.slots[slot] = 0
}

// growIndex doubles the index.
func (s *cacheShard) growIndex() {
	old := s.slots
	s.slots = make([]uint32, min(max(2*len(old), 64), s.maxSlots))
	for _, v := range old {
		if v != 0 {
			off := int(v-1) * entryAlign
			s.addToIndex(entryHash(s.slab[off:]), off)
		}
	}
}

// growRing doubles a ring that is full and below its limit. Such a ring has never wrapped, so
// offsets stay the same.
func (s *cacheShard) growRing(n int) bool {
	if len(s.slab) >= s.maxSlab || s.head+uint64(n) <= uint64(len(s.slab)) {
		return false
	}
	bigger := make([]byte, min(max(2*len(s.slab), firstSlab), s.maxSlab))
	copy(bigger, s.slab)
	s.slab = bigger
	return true
}

// stats returns the hits and misses so far, and the bytes held.
func (c *rowCache) stats() (hits, misses, bytes uint64) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		hits, misses = hits+s.hits, misses+s.misses
		bytes += uint64(len(s.slab) + slotBytes*len(s.slots))
		s.mu.Unlock()
	}
	return hits, misses, bytes
}
