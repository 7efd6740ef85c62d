// Package keyset is a set of keys that keeps eight bytes of each, in memory that the garbage
// collector need not scan. One goroutine at a time uses a Set.
//
// It keeps two keyed hashes of a key. 12 bits of the first one choose the shard, and the second
// one, the fingerprint, is stored there whole. Two keys look the same if these 76 bits agree. Among
// 100 million keys that happens with a probability of about 1 in 15 million.
package keyset

// Key holds two hashes of a key. A client cannot predict them.
type Key struct{ ShardHash, Fingerprint uint64 }

// Set is a set of keys. The zero value is empty and takes almost no memory. That matters because a
// reader of a past transaction gets a store, with a Set, for each.
type Set struct {
	shards []hashShard // made with the first key
	count  int
}

const (
	shardBits = 12
	numShards = 1 << shardBits
	// firstSlots is the first size of a shard with keys. The size doubles when three quarters are
	// taken.
	firstSlots = 8
)

// hashShard is a table of fingerprints, found by linear probing. Its size is a power of two. 0 is a
// free slot.
type hashShard struct {
	slots []uint64
	count int
}

// Len returns the number of keys.
func (s *Set) Len() int { return s.count }

// Bytes returns the memory of the set.
func (s *Set) Bytes() (n uint64) {
	for i := range s.shards {
		n += 32 + 8*uint64(len(s.shards[i].slots))
	}
	return n
}

// Has reports whether the set has a key.
func (s *Set) Has(k Key) bool {
	if s.shards == nil {
		return false
	}
	p, fingerprint := s.shardAndFingerprint(k)
	if len(p.slots) == 0 {
		return false
	}
	_, ok := p.findSlot(fingerprint)
	return ok
}

// Add adds a key, if it is not there.
func (s *Set) Add(k Key) {
	if s.shards == nil {
		s.shards = make([]hashShard, numShards)
	}
	p, fingerprint := s.shardAndFingerprint(k)
	if 4*(p.count+1) > 3*len(p.slots) {
		p.grow()
	}
	if i, ok := p.findSlot(fingerprint); !ok {
		p.slots[i] = fingerprint
		p.count++
		s.count++
	}
}

// Remove removes a key, if it is there.
func (s *Set) Remove(k Key) {
	if s.shards == nil {
		return
	}
	p, fingerprint := s.shardAndFingerprint(k)
	if len(p.slots) == 0 {
		return
	}
	if i, ok := p.findSlot(fingerprint); ok {
		p.freeSlot(i)
		p.count--
		s.count--
	}
}

func (s *Set) shardAndFingerprint(k Key) (*hashShard, uint64) {
	return &s.shards[k.ShardHash>>(64-shardBits)], max(k.Fingerprint, 1)
}

// findSlot returns the slot of a fingerprint, or the one where it would go. A slot is always free.
func (p *hashShard) findSlot(fingerprint uint64) (at int, ok bool) {
	mask := len(p.slots) - 1
	for at = int(fingerprint) & mask; p.slots[at] != 0; at = (at + 1) & mask {
		if p.slots[at] == fingerprint {
			return at, true
		}
	}
	return at, false
}

// freeSlot empties a slot and moves up later ones of its run.
func (p *hashShard) freeSlot(at int) {
	mask := len(p.slots) - 1
	for i := (at + 1) & mask; p.slots[i] != 0; i = (i + 1) & mask {
		if home := int(p.slots[i]) & mask; (i-home)&mask >= (i-at)&mask {
			p.slots[at] = p.slots[i]
			at = i
		}
	}
	p.slots[at] = 0
}

func (p *hashShard) grow() {
	old := p.slots
	p.slots = make([]uint64, max(2*len(old), firstSlots))
	for _, fingerprint := range old {
		if fingerprint != 0 {
			at, _ := p.findSlot(fingerprint)
			p.slots[at] = fingerprint
		}
	}
}
