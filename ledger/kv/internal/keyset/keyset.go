// Package keyset is a set of keys that keeps eight bytes of each, in memory that the garbage
// collector need not scan. One goroutine at a time uses a Set.
//
// It keeps two keyed hashes of a key. 12 bits of the first one choose the part of the set, and the
// second one is stored there whole. Two keys look the same if these 76 bits agree. Among 100
// million keys that happens with a probability of about 1 in 15 million.
package keyset

// Key holds two hashes of a key. A client cannot predict them.
type Key struct{ Place, Mark uint64 }

// Set is a set of keys. The zero value is empty and takes almost no memory. That matters because a
// reader of a past transaction gets a store, with a Set, for each.
type Set struct {
	parts []part // made with the first key
	count int
}

const (
	placeBits = 12
	parts     = 1 << placeBits
	// firstSlots is the first size of a part with keys. The size doubles when three quarters are
	// taken.
	firstSlots = 8
)

// part is a table of marks, found by linear probing. Its size is a power of two. 0 is a free slot.
type part struct {
	slots []uint64
	count int
}

// Len returns the number of keys.
func (s *Set) Len() int { return s.count }

// Bytes returns the memory of the set.
func (s *Set) Bytes() (n uint64) {
	for i := range s.parts {
		n += 32 + 8*uint64(len(s.parts[i].slots))
	}
	return n
}

// Has reports whether the set has a key.
func (s *Set) Has(k Key) bool {
	if s.parts == nil {
		return false
	}
	p, mark := s.of(k)
	if len(p.slots) == 0 {
		return false
	}
	_, ok := p.find(mark)
	return ok
}

// Add adds a key, if it is not there.
func (s *Set) Add(k Key) {
	if s.parts == nil {
		s.parts = make([]part, parts)
	}
	p, mark := s.of(k)
	if 4*(p.count+1) > 3*len(p.slots) {
		p.grow()
	}
	if i, ok := p.find(mark); !ok {
		p.slots[i] = mark
		p.count++
		s.count++
	}
}

// Remove removes a key, if it is there.
func (s *Set) Remove(k Key) {
	if s.parts == nil {
		return
	}
	p, mark := s.of(k)
	if len(p.slots) == 0 {
		return
	}
	if i, ok := p.find(mark); ok {
		p.free(i)
		p.count--
		s.count--
	}
}

func (s *Set) of(k Key) (*part, uint64) {
	return &s.parts[k.Place>>(64-placeBits)], max(k.Mark, 1)
}

// find returns the slot of a mark, or the one where it would go. A slot is always free.
func (p *part) find(mark uint64) (at int, ok bool) {
	mask := len(p.slots) - 1
	for at = int(mark) & mask; p.slots[at] != 0; at = (at + 1) & mask {
		if p.slots[at] == mark {
			return at, true
		}
	}
	return at, false
}

// free empties a slot and moves up later ones of its run.
func (p *part) free(at int) {
	mask := len(p.slots) - 1
	for i := (at + 1) & mask; p.slots[i] != 0; i = (i + 1) & mask {
		if home := int(p.slots[i]) & mask; (i-home)&mask >= (i-at)&mask {
			p.slots[at] = p.slots[i]
			at = i
		}
	}
	p.slots[at] = 0
}

func (p *part) grow() {
	old := p.slots
	p.slots = make([]uint64, max(2*len(old), firstSlots))
	for _, mark := range old {
		if mark != 0 {
			at, _ := p.find(mark)
			p.slots[at] = mark
		}
	}
}
