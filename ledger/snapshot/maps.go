package snapshot

import (
	"encoding/binary"
	"fmt"
	"slices"

	"concordat/ledger"
)

// Sizes within a map body.
const (
	wordSize     = 8       // lengths and versions, and the alignment of every part
	tombstoneBit = 1 << 63 // sign bit of a version
)

// domainReader reads untrusted bytes. After the first error it stays in error.
type domainReader struct {
	b   []byte
	off int
	err error
}

func (r *domainReader) fail(reason string) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s near byte %d", ErrMalformed, reason, r.off)
	}
}

func (r *domainReader) readBytes(n uint64) []byte {
	if r.err != nil || n > uint64(len(r.b)-r.off) {
		r.fail("cut short")
		return nil
	}
	end := r.off + int(n)
	out := r.b[r.off:end:end]
	r.off = end
	return out
}

func (r *domainReader) readUint64() uint64 {
	b := r.readBytes(wordSize)
	if b == nil {
		return 0
	}
	return binary.LittleEndian.Uint64(b)
}

func (r *domainReader) readSized() []byte { return r.readBytes(r.readUint64()) }

// skipPadding skips the zeros up to the next multiple of eight.
func (r *domainReader) skipPadding() {
	if n := r.off % wordSize; n != 0 {
		for _, b := range r.readBytes(uint64(wordSize - n)) {
			if b != 0 {
				r.fail("padding is not zero")
			}
		}
	}
}

// mapCursor reads the maps of a domain, and the items of each.
type mapCursor struct {
	maps  domainReader
	last  *string      // name of the map before
	items domainReader // of the current map
}

// nextMap moves to the next map, whose items are still to be read.
func (c *mapCursor) nextMap() (m Map, ok bool) {
	if c.maps.err != nil || c.maps.off == len(c.maps.b) {
		return m, false
	}
	m = Map{Name: string(c.maps.readSized()), Version: c.maps.readUint64()}
	c.items = domainReader{b: c.maps.readSized()}
	if c.last != nil && *c.last >= m.Name {
		c.maps.fail("maps are out of order")
	}
	c.last = &m.Name
	return m, c.maps.err == nil
}

// nextItem reads the next item of the current map. It skips keys that the writer marked as deleted
// by a version below zero. Today's writers leave them out.
func (c *mapCursor) nextItem() (item Item, ok bool) {
	r := &c.items
	for r.err == nil && r.off < len(r.b) {
		item.Key = r.readSized()
		r.skipPadding()
		value := r.readSized()
		r.skipPadding()
		if len(value) < wordSize {
			r.fail("value without a version")
			break
		}
		item.Version, item.Value = binary.LittleEndian.Uint64(value), value[wordSize:]
		if item.Version&tombstoneBit == 0 {
			return item, r.err == nil
		}
	}
	return Item{}, false
}

func parseMaps(b []byte) (maps []Map, err error) {
	c := &mapCursor{maps: domainReader{b: b}}
	for {
		m, ok := c.nextMap()
		if !ok {
			return maps, c.maps.err
		}
		for item, ok := c.nextItem(); ok; item, ok = c.nextItem() {
			// the others will be of about the same size
			if m.Items = append(m.Items, item); len(m.Items) == sampleItems {
				m.Items = slices.Grow(m.Items, len(c.items.b)/c.items.off*sampleItems*9/8)
			}
		}
		if c.items.err != nil {
			return nil, fmt.Errorf("map %q: %w", m.Name, c.items.err)
		}
		maps = append(maps, m)
	}
}

// sampleItems is how many items of a map are read before memory is allocated for all.
const sampleItems = 256

func appendSized(dst, b []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(dst, uint64(len(b))), b...)
}

// appendPadding appends zeros up to a multiple of eight, counted from start.
func appendPadding(dst []byte, start int) []byte {
	for (len(dst)-start)%wordSize != 0 {
		dst = append(dst, 0)
	}
	return dst
}

// AppendMap writes one map. Items must be in the order of Sort.
func AppendMap(dst []byte, m *Map) []byte {
	return appendMap(dst, m.Name, m.Version,
		func(yield func(key, value []byte, version ledger.Seqno) bool) {
			for i := range m.Items {
				if !yield(m.Items[i].Key, m.Items[i].Value, m.Items[i].Version) {
					return
				}
			}
		})
}

func appendMap(dst []byte, name string, version ledger.Seqno,
	items func(yield func(key, value []byte, version ledger.Seqno) bool)) []byte {
	dst = appendSized(dst, []byte(name))
	dst = binary.LittleEndian.AppendUint64(dst, version)
	size := len(dst)
	dst = binary.LittleEndian.AppendUint64(dst, 0)
	start := len(dst)
	items(func(key, value []byte, version ledger.Seqno) bool {
		dst = appendItem(dst, start, key, value, version)
		return true
	})
	binary.LittleEndian.PutUint64(dst[size:], uint64(len(dst)-start))
	return dst
}

// appendItem writes one key of a map whose items begin at start.
func appendItem(dst []byte, start int, key, value []byte, version ledger.Seqno) []byte {
	dst = appendPadding(appendSized(dst, key), start)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(len(value)+wordSize))
	dst = binary.LittleEndian.AppendUint64(dst, version)
	return appendPadding(append(dst, value...), start)
}

// AppendPublic writes the public domain of a snapshot.
func AppendPublic(dst []byte, s *State) []byte {
	return AppendMaps(appendHead(dst, s), s.Maps)
}

// appendHead writes the bytes before the maps.
func appendHead(dst []byte, s *State) []byte {
	dst = append(dst, byte(ledger.TypeSnapshot))
	dst = binary.LittleEndian.AppendUint64(dst, s.Seqno)
	dst = binary.LittleEndian.AppendUint64(dst, 0)
	dst = appendSized(dst, s.Leaf[:])
	dst = binary.LittleEndian.AppendUint64(dst, uint64(len(s.Views)*wordSize))
	for _, v := range s.Views {
		dst = binary.LittleEndian.AppendUint64(dst, v)
	}
	return dst
}

// AppendMaps writes the maps of one domain, which must be in ascending order of name.
func AppendMaps(dst []byte, maps []Map) []byte {
	for i := range maps {
		dst = AppendMap(dst, &maps[i])
	}
	return dst
}
