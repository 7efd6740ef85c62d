package snapshot

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/secret"
)

// Builder writes the entry of a snapshot. Maps come one at a time, the public ones first, with
// items in any order. Beside the entry it holds the items of one map, or a few bytes for each item
// of a large map (see BeginSecondPass).
//
// The current map is in one of three states. BeginMap and Seal end it.
//
//	buffered  → measuring  its items exceed maxBufferedBytes; only hashes and sizes are retained
//	measuring → writing    BeginSecondPass; the same items come again, and go to their offsets
//
// A map must not end while it is measuring. The first error is final. Invariant: the entry has each
// ended map in CCF's order of keys, whichever states it went through.
type Builder struct {
	// Pause, if set, is called after each short stretch of work, a fraction of a millisecond. A
	// large map is sorted and written in one call, and Pause lets more urgent work run in between.
	Pause func()

	seqno            ledger.Seqno
	entry            []byte // private maps in the clear
	publicEnd        int    // where the public domain ends; 0 while its maps come
	maxEntrySize     uint64
	maxBufferedBytes int   // see defaultMaxBufferedBytes
	err              error // why the entry cannot be made

	// Of the current map.
	mapOpen bool
	name    string
	version ledger.Seqno
	arena   arena
	items   []arenaItem
	large   *largeMapLayout // nil while the map fits the arena
}

// arena holds keys and values one after the other, in blocks that never move. A slice that grew to
// gigabytes would leave as much garbage.
type arena struct {
	blocks [][]byte
	size   int
}

const arenaBlockSize = 4 << 20

// add copies a key and its value, and returns the offset of the key.
func (a *arena) add(key, value []byte) arenaOffset {
	n := len(a.blocks) - 1
	if need := len(key) + len(value); n < 0 || cap(a.blocks[n])-len(a.blocks[n]) < need {
		a.blocks = append(a.blocks, make([]byte, 0, max(arenaBlockSize, need)))
		n++
	}
	at := arenaOffset{uint32(n), uint32(len(a.blocks[n]))}
	a.blocks[n] = append(append(a.blocks[n], key...), value...)
	a.size += len(key) + len(value)
	return at
}

// reset empties the arena, and keeps one block for the next map.
func (a *arena) reset() {
	a.size = 0
	if len(a.blocks) > 0 {
		a.blocks = append(a.blocks[:0], a.blocks[0][:0])
	}
}

// arenaOffset is the position of a byte in an arena.
type arenaOffset struct{ block, offset uint32 }

// arenaItem is one key in the arena.
type arenaItem struct {
	pos              arenaOffset // of the key; the value follows it
	keyLen, valueLen int
	hash             uint32
	version          ledger.Seqno
}

const frameSize = ledger.HeaderSize + ledger.TagSize + ledger.IVSize + wordSize

// NewBuilder begins the snapshot of a signature transaction: its seqno, its Merkle
// leaf, and the first seqno of each view up to it.
func NewBuilder(seqno ledger.Seqno, leaf ledger.Digest, views []ledger.Seqno) *Builder {
	return &Builder{
		seqno: seqno, maxEntrySize: ledger.MaxEntrySize, maxBufferedBytes: defaultMaxBufferedBytes,
		entry: appendHead(make([]byte, frameSize), &State{Seqno: seqno, Leaf: leaf, Views: views}),
	}
}

// LimitSize lowers the size of the largest entry from that of the format, and returns the result.
func (b *Builder) LimitSize(bytes uint64) uint64 {
	b.maxEntrySize = min(b.maxEntrySize, bytes)
	return b.maxEntrySize
}

// BeginMap begins a map. Public maps come first, and the maps of one domain in ascending order of
// name.
func (b *Builder) BeginMap(name string, version ledger.Seqno) {
	b.endMap()
	if public := ledger.IsPublic(name); public && b.publicEnd > 0 {
		b.fail(fmt.Errorf("the public map %q came after a private one", name))
	} else if !public && b.publicEnd == 0 {
		b.publicEnd = len(b.entry)
	}
	b.mapOpen, b.name, b.version = true, name, version
	b.arena.reset()
	b.items, b.large = b.items[:0], nil
}

func (b *Builder) fail(err error) {
	if b.err == nil {
		b.err = err
	}
}

// Err is why there will be no entry, once that is certain: nothing needs to be added any more.
func (b *Builder) Err() error { return b.err }

// Add adds a key to the map. The slices may be used again afterwards.
func (b *Builder) Add(key, value []byte, version ledger.Seqno) {
	switch {
	case b.err != nil:
	case b.large != nil:
		b.fail(b.large.addItem(b.entry, key, value, version))
		if !b.large.secondPass && uint64(len(b.entry))+b.large.size > b.maxEntrySize {
			b.fail(ErrTooLarge)
		}
	case uint64(b.Size()+len(key)+len(value)) > b.maxEntrySize:
		b.fail(ErrTooLarge)
	default:
		b.items = append(b.items, arenaItem{
			pos: b.arena.add(key, value), keyLen: len(key), valueLen: len(value),
			hash: uint32(siphash(key)), version: version,
		})
		if b.arena.size > b.maxBufferedBytes {
			b.switchToTwoPasses()
		}
	}
}

// Size returns about how long the entry is so far.
func (b *Builder) Size() int { return len(b.entry) + b.arena.size }

func (b *Builder) itemKey(i arenaItem) []byte {
	return b.arena.blocks[i.pos.block][i.pos.offset:][:i.keyLen]
}

func (b *Builder) itemValue(i arenaItem) []byte {
	return b.arena.blocks[i.pos.block][int(i.pos.offset)+i.keyLen:][:i.valueLen]
}

// endMap writes the current map to its domain, in CCF's order of keys.
func (b *Builder) endMap() {
	if !b.mapOpen || b.err != nil {
		return
	}
	b.mapOpen = false
	if b.large != nil {
		b.fail(b.large.writeCollisions(b.entry))
		return
	}
	const maxItemOverhead = 5 * wordSize // of an item beside its bytes: lengths, version, padding
	b.entry = slices.Grow(b.entry,
		b.arena.size+maxItemOverhead*len(b.items)+len(b.name)+3*wordSize+ledger.TagSize)
	b.entry = appendMap(b.entry, b.name, b.version,
		func(yield func(key, value []byte, version ledger.Seqno) bool) {
			for n, row := range b.sortedItems() {
				b.maybePause(n)
				if i := b.items[uint32(row)]; !yield(b.itemKey(i), b.itemValue(i), i.version) {
					return
				}
			}
		})
}

// sortedItems returns the order of the items: the hash of each with its number. If hashes are
// equal, the keys decide.
func (b *Builder) sortedItems() []uint64 {
	order := make([]uint64, len(b.items))
	for n, i := range b.items {
		order[n] = uint64(i.hash)<<32 | uint64(n)
	}
	bucketSort(order, b.maybePause)
	for n := 1; n < len(order); n++ {
		first := n - 1
		for n < len(order) && order[n]>>32 == order[first]>>32 {
			n++
		}
		if run := order[first:n]; len(run) > 1 {
			slices.SortFunc(run, func(x, y uint64) int {
				return bytes.Compare(b.itemKey(b.items[uint32(x)]), b.itemKey(b.items[uint32(y)]))
			})
		}
	}
	return order
}

// itemsPerPause is the number of items between two pauses.
const itemsPerPause = 512

func (b *Builder) maybePause(n int) {
	if b.Pause != nil && n%itemsPerPause == itemsPerPause-1 {
		b.Pause()
	}
}

// bucketBits is how many of a hash's 32 bits choose its bucket. In a map with millions of keys a
// bucket has a few hundred of them.
const bucketBits = 14

// bucketSort sorts by buckets, which the upper bits choose. A bucket fits into a processor's cache,
// and there can be a pause after each.
func bucketSort(list []uint64, pause func(n int)) {
	if len(list) < itemsPerPause {
		slices.Sort(list)
		return
	}
	var starts [1<<bucketBits + 1]int
	for n, o := range list {
		pause(n)
		starts[o>>(64-bucketBits)+1]++
	}
	for n := 1; n < len(starts); n++ {
		starts[n] += starts[n-1]
	}
	permuteIntoBuckets(list, starts, pause)
	since := 0
	for bucket := range 1 << bucketBits {
		one := list[starts[bucket]:starts[bucket+1]]
		slices.Sort(one)
		if since += len(one); since >= itemsPerPause {
			since = 0
			pause(itemsPerPause - 1)
		}
	}
}

// permuteIntoBuckets moves each value into its bucket, by exchanging it with the value in its
// place, until all are right.
func permuteIntoBuckets(list []uint64, starts [1<<bucketBits + 1]int, pause func(n int)) {
	next, moved := starts, 0
	for bucket := range 1 << bucketBits {
		for next[bucket] < starts[bucket+1] {
			at := next[bucket]
			to := list[at] >> (64 - bucketBits)
			list[at], list[next[to]] = list[next[to]], list[at]
			next[to]++
			moved++
			pause(moved)
		}
	}
}

// Seal ends the snapshot. It seals private maps under the ledger secret valid at the seqno. The
// builder cannot be used afterwards.
func (b *Builder) Seal(key *secret.Secret) ([]byte, error) {
	b.endMap()
	b.arena, b.items, b.large = arena{}, nil, nil
	if b.publicEnd == 0 {
		b.publicEnd = len(b.entry)
	}
	size := len(b.entry) - ledger.HeaderSize
	if uint64(len(b.entry)) > b.maxEntrySize {
		b.fail(ErrTooLarge)
	}
	if b.err != nil {
		return nil, b.err
	}
	out := slices.Grow(b.entry, ledger.TagSize)
	domain := out[frameSize:b.publicEnd]
	binary.LittleEndian.PutUint64(out, entryVersion|uint64(size)<<16)
	iv := out[ledger.HeaderSize+ledger.TagSize : frameSize-wordSize]
	binary.LittleEndian.PutUint64(iv, b.seqno)
	binary.LittleEndian.PutUint32(iv[wordSize:], snapshotBit)
	binary.LittleEndian.PutUint64(out[frameSize-wordSize:], uint64(len(domain)))
	sealed := key.Seal(out[b.publicEnd:b.publicEnd], iv, out[b.publicEnd:], domain) // in place
	copy(out[ledger.HeaderSize:], sealed[len(sealed)-ledger.TagSize:])
	return out, nil
}
