package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"concordat/ledger"
)

// defaultMaxBufferedBytes is how many bytes of a map are held beside the entry. The items of a
// larger map are added twice: the first time they are measured, the second time each is written at
// its offset. Holding and then writing the whole map would take twice its size.
const defaultMaxBufferedBytes = 16 << 20

// errMapChanged: a map changed between the two passes.
var errMapChanged = errors.New("a large map changed between two reads of it")

// largeMapLayout has the offset of each item of a large map, by the order in which they are added.
type largeMapLayout struct {
	// rows has the hash of each key (the upper half) and the size of its item.
	rows       []uint64
	size       uint64
	next       int // the next row of the second pass
	secondPass bool
	// start is where the items begin in the entry. offsets has that of each item, counted from
	// start.
	start   int
	offsets []uint32
	// collisions are rows with the same hash. The keys decide their order when all have come.
	collisions map[int]*collisionGroup
}

// collisionGroup is a run of items with one hash.
type collisionGroup struct {
	offset uint32 // of the first item
	items  []Item
}

// itemSize returns the length of an item in a map.
func itemSize(key, value int) uint64 {
	return uint64(3*wordSize + (key+wordSize-1)/wordSize*wordSize +
		(value+wordSize-1)/wordSize*wordSize)
}

// switchToTwoPasses drops the buffered items, and retains only their hashes and sizes.
func (b *Builder) switchToTwoPasses() {
	l := &largeMapLayout{rows: make([]uint64, 0, 2*len(b.items))}
	for _, i := range b.items {
		l.addRow(i.hash, itemSize(i.keyLen, i.valueLen))
	}
	b.large = l
	b.arena, b.items = arena{}, nil
}

func (l *largeMapLayout) addRow(hash uint32, size uint64) {
	l.rows = append(l.rows, uint64(hash)<<32|size)
	l.size += size
}

// addItem records the size of an item in the first pass, and writes it in the second.
func (l *largeMapLayout) addItem(entry, key, value []byte, version ledger.Seqno) error {
	hash, size := uint32(siphash(key)), itemSize(len(key), len(value))
	if !l.secondPass {
		if size > ledger.MaxEntrySize || l.size > ledger.MaxEntrySize {
			return ErrTooLarge
		}
		l.addRow(hash, size)
		return nil
	}
	n := l.next
	if n == len(l.rows) || l.rows[n] != uint64(hash)<<32|size {
		return errMapChanged
	}
	l.next++
	if g := l.collisions[n]; g != nil {
		g.items = append(g.items, Item{
			Key: bytes.Clone(key), Value: bytes.Clone(value), Version: version,
		})
		return nil
	}
	appendItem(entry[:l.start+int(l.offsets[n])], l.start, key, value, version)
	return nil
}

// BeginSecondPass starts the second pass of a large map, and reports whether it did. Its items must
// then all be added once more, in the same order. Call it after the last item of each map.
func (b *Builder) BeginSecondPass() bool {
	l := b.large
	if l == nil || l.secondPass || b.err != nil {
		return false
	}
	if uint64(len(b.entry))+l.size > b.maxEntrySize {
		b.fail(ErrTooLarge)
		return false
	}
	l.secondPass = true
	l.assignOffsets(b.maybePause)
	b.entry = slices.Grow(b.entry, int(l.size)+len(b.name)+3*wordSize+ledger.TagSize)
	b.entry = appendSized(b.entry, []byte(b.name))
	b.entry = binary.LittleEndian.AppendUint64(b.entry, b.version)
	b.entry = binary.LittleEndian.AppendUint64(b.entry, l.size)
	l.start = len(b.entry)
	b.entry = b.entry[:l.start+int(l.size)]
	return true
}

// assignOffsets gives each row its offset, in the order of the hashes.
func (l *largeMapLayout) assignOffsets(pause func(n int)) {
	order := make([]uint64, len(l.rows)) // hash and number
	for n, r := range l.rows {
		order[n] = r>>32<<32 | uint64(n)
	}
	bucketSort(order, pause)
	l.offsets, l.collisions = make([]uint32, len(l.rows)), map[int]*collisionGroup{}
	size := uint64(0)
	for n, o := range order {
		pause(n)
		row := int(uint32(o))
		l.offsets[row] = uint32(size)
		if n > 0 && order[n-1]>>32 == o>>32 {
			before := int(uint32(order[n-1]))
			if l.collisions[before] == nil {
				l.collisions[before] = &collisionGroup{offset: l.offsets[before]}
			}
			l.collisions[row] = l.collisions[before]
		}
		size += l.rows[row] & (1<<32 - 1)
	}
}

// writeCollisions writes the items that waited for others with the same hash.
func (l *largeMapLayout) writeCollisions(entry []byte) error {
	if !l.secondPass || l.next != len(l.rows) {
		return errMapChanged
	}
	for _, g := range l.collisions {
		slices.SortFunc(g.items, func(x, y Item) int { return bytes.Compare(x.Key, y.Key) })
		at := l.start + int(g.offset)
		for _, i := range g.items {
			at = len(appendItem(entry[:at], l.start, i.Key, i.Value, i.Version))
		}
		g.items = nil // the group is there once for each of its rows
	}
	return nil
}
