package snapshot

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"concordat/ledger"
)

// Bounds of what is held in memory, in bytes.
const (
	// maxItem bounds a key with its value. No transaction is that large.
	maxItem = math.MaxInt32 / 2
	// maxRetained bounds the name of a map, and all that Read retains. It holds them before
	// anything is verified.
	maxRetained = 64 << 20
	// itemOverhead is the size of an Item itself.
	itemOverhead = 56
)

// domainReader reads untrusted bytes that come in pieces. After the first error it stays in error.
type domainReader struct {
	nextPiece func() ([]byte, error)
	piece     []byte // what is left of the current one
	off, end  int64  // nothing is read from end on
	err       error
}

func (r *domainReader) fail(reason string) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s near byte %d", ErrMalformed, reason, r.off)
	}
}

// has reports whether n more bytes are there, and fails if not.
func (r *domainReader) has(n uint64) bool {
	if n > uint64(r.end-r.off) {
		r.fail("cut short")
	}
	return r.err == nil
}

// consume passes over n bytes, and copies the first ones to dst.
func (r *domainReader) consume(n uint64, dst []byte) {
	for r.has(n) && n > 0 {
		if len(r.piece) == 0 {
			r.piece, r.err = r.nextPiece()
		}
		part := r.piece[:min(n, uint64(len(r.piece)))]
		dst = dst[copy(dst, part):]
		r.piece, r.off, n = r.piece[len(part):], r.off+int64(len(part)), n-uint64(len(part))
	}
}

// readWord reads a number of up to eight bytes.
func (r *domainReader) readWord(size uint64) uint64 {
	var b [wordSize]byte
	r.consume(size, b[:])
	return binary.LittleEndian.Uint64(b[:])
}

func (r *domainReader) readUint64() uint64 { return r.readWord(wordSize) }

// readHead reads what the public domain has before its maps: type, seqno, a zero, the leaf, and the
// view history.
func (r *domainReader) readHead(seqno ledger.Seqno) (s State) {
	if r.readWord(1) != uint64(ledger.TypeSnapshot) {
		r.fail("not a snapshot entry")
	}
	if s.Seqno = r.readUint64(); s.Seqno != seqno {
		r.fail("seqno differs from the one in the IV")
	}
	if r.readUint64() != 0 {
		r.fail("max conflict version is not zero")
	}
	if r.readUint64() != uint64(len(s.Leaf)) {
		r.fail("leaf is not a digest")
	}
	r.consume(uint64(len(s.Leaf)), s.Leaf[:])
	size := r.readUint64()
	if r.has(size) && (size%wordSize != 0 || size/wordSize > MaxViews) {
		r.fail("view history is not a list of seqnos")
	}
	if r.err == nil {
		s.Views = make([]ledger.Seqno, size/wordSize)
	}
	for i := range s.Views {
		s.Views[i] = r.readUint64()
	}
	return s
}

// Counts are the numbers of maps and keys in a domain.
type Counts struct{ Maps, Keys int }

// mapCursor reads the maps of a domain, and the items of each. Within a map, end is that of its
// items.
type mapCursor struct {
	domainReader
	size     int64 // of the domain
	counts   Counts
	lastName string
	memory   []byte // of the keys and values that are held
	limit    int64  // how many more bytes may be held
}

func newMapCursor(size int64, nextPiece func() ([]byte, error)) *mapCursor {
	return &mapCursor{domainReader: domainReader{nextPiece: nextPiece, end: size}, size: size}
}

// nextMap moves to the next map. All items of the one before must have been read.
func (c *mapCursor) nextMap() (m Map, ok bool) {
	if c.end = c.size; c.err != nil || c.off == c.size {
		return m, false
	}
	size := c.readUint64()
	if c.has(size) && size > maxRetained {
		c.fail("the name of a map is too long")
	}
	if c.err != nil {
		return m, false
	}
	name := make([]byte, size)
	c.consume(size, name)
	m = Map{Name: string(name), Version: c.readUint64()}
	if size = c.readUint64(); c.has(size) {
		c.end = c.off + int64(size)
	}
	if c.counts.Maps > 0 && c.lastName >= m.Name {
		c.fail("maps are out of order")
	}
	c.lastName = m.Name
	c.counts.Maps++
	return m, c.err == nil
}

// nextItem reads the next item of the current map, with key and value only if hold is true. It
// skips keys that the writer marked as deleted by a version below zero. Today's writers leave them
// out.
func (c *mapCursor) nextItem(hold bool) (item Item, ok bool) {
	for held, limit := len(c.memory), c.limit; c.err == nil && c.off < c.end; {
		item.Key = c.readPadded(c.readUint64(), hold)
		size := c.readUint64()
		if size < wordSize {
			c.fail("value without a version")
		}
		item.Version = c.readUint64()
		item.Value = c.readPadded(size-wordSize, hold)
		if item.Version&tombstoneBit == 0 {
			c.counts.Keys++
			return item, c.err == nil
		}
		c.memory, c.limit = c.memory[:held], limit
	}
	return Item{}, false
}

// readPadded reads a key or value, and the zeros after it.
func (c *mapCursor) readPadded(size uint64, hold bool) (b []byte) {
	if c.has(size) && hold {
		if c.limit -= int64(size) + itemOverhead/2; c.limit < 0 || size > maxItem {
			c.fail("too large to be held in memory")
			return nil
		}
		start, end := len(c.memory), len(c.memory)+int(size)
		c.memory = slices.Grow(c.memory, int(size))[:end]
		b = c.memory[start:end:end]
	}
	c.consume(size, b)
	if c.readWord(-size%wordSize) != 0 {
		c.fail("padding is not zero")
	}
	return b
}

// skipItems validates the rest of the current map.
func (c *mapCursor) skipItems() {
	for ok := true; ok; {
		_, ok = c.nextItem(false)
	}
}

// readMaps validates all maps, and returns the wanted ones, which may have limit bytes together.
func (c *mapCursor) readMaps(wanted func(name string) bool, limit int64) (maps []Map, err error) {
	c.limit = limit
	for m, ok := c.nextMap(); ok; m, ok = c.nextMap() {
		if wanted(m.Name) {
			m.Items = c.readItems()
			maps = append(maps, m)
		}
		if c.skipItems(); c.err != nil {
			return nil, fmt.Errorf("map %.200q: %w", m.Name, c.err)
		}
	}
	return maps, c.err
}

func (c *mapCursor) readItems() (items []Item) {
	for {
		c.memory = []byte{} // each item gets its own
		item, ok := c.nextItem(true)
		if !ok {
			return items
		}
		items = append(items, item)
	}
}

func allMaps(string) bool { return true }
func noMaps(string) bool  { return false }

// partItems and partBytes end a part of a map.
const (
	partItems = 4096
	partBytes = 1 << 20
)

// MapReader reads the maps of one domain from the file, in parts.
type MapReader struct {
	cursor *mapCursor
	wanted func(name string) bool
	part   Map  // the last one
	inMap  bool // its map may have more items
}

// Next returns the next part of a map, and false after the last one. Each map has at least one
// part. Its items are valid until the next call.
func (r *MapReader) Next() (part Map, ok bool, err error) {
	c, items := r.cursor, r.part.Items[:0]
	for !r.inMap {
		if r.part, ok = c.nextMap(); !ok {
			return Map{}, false, c.err
		}
		if r.inMap = r.wanted(r.part.Name); !r.inMap {
			c.skipItems()
		}
	}
	c.memory, c.limit = c.memory[:0], math.MaxInt64
	for r.inMap && len(items) < partItems && len(c.memory) < partBytes {
		var item Item
		if item, r.inMap = c.nextItem(true); r.inMap {
			items = append(items, item)
		}
	}
	if c.err != nil {
		return Map{}, false, c.err
	}
	r.part.Items = items
	return r.part, true, nil
}
