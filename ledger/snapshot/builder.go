package snapshot

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"

	"concordat/ledger"
	"concordat/ledger/secret"
)

// Builder writes the entry of a snapshot of any size with MaxBuilderMemory. Maps come one at a
// time, the public ones first, with their keys in byte order. The file has keys in the order of
// their hashes, so the Builder sorts them (see sorter).
//
// The first error is final. Invariant: the entry depends on the state alone, and no byte of it is
// written before all of the state is known. So attempts at one seqno, finished or not, never
// encrypt different plaintexts under its IV.
type Builder struct {
	// Pause, if set, is called after each short stretch of work, a fraction of a millisecond, to
	// let more urgent work run. Its error ends the snapshot.
	Pause func() error
	// NewScratch, if set, is called once if the state is too large to be sorted in memory.
	NewScratch func() (Scratch, error)

	seqno      ledger.Seqno
	head       []byte // of the public domain, before its maps
	sorter     sorter
	size       uint64 // of the entry so far
	publicEnd  uint64 // where the public domain ends; 0 while its maps come
	maxSize    uint64
	sincePause int // work, counted in bytes
	err        error

	// Of the current map.
	number     uint64 // from 1
	name       string
	version    ledger.Seqno
	itemsStart uint64 // size before its first item
	lastKey    []byte
}

// NewBuilder begins the snapshot of a signature transaction: its seqno, its Merkle
// leaf, and the first seqno of each view up to it.
func NewBuilder(seqno ledger.Seqno, leaf ledger.Digest, views []ledger.Seqno) *Builder {
	head := appendHead(nil, &State{Seqno: seqno, Leaf: leaf, Views: views})
	b := &Builder{seqno: seqno, head: head, size: frameSize + uint64(len(head)), maxSize: MaxEntry}
	b.sorter = sorter{runSize: defaultRunSize, countWork: b.countWork}
	return b
}

// LimitSize lowers the size of the largest entry from MaxEntry.
func (b *Builder) LimitSize(bytes uint64) { b.maxSize = min(b.maxSize, bytes) }

// Err is why there will be no entry, once that is certain: nothing needs to be added any more.
func (b *Builder) Err() error { return b.err }

func (b *Builder) fail(err error) {
	if b.err == nil {
		b.err = err
	}
}

// pieceSize is how many bytes are handled between two pauses, and written at once.
const pieceSize = 128 << 10

func (b *Builder) countWork(bytes int) {
	if b.sincePause += bytes; b.sincePause >= pieceSize && b.Pause != nil {
		b.sincePause = 0
		b.fail(b.Pause())
	}
}

// BeginMap begins a map. Public maps come first, and the maps of one domain in ascending order of
// name.
func (b *Builder) BeginMap(name string, version ledger.Seqno) {
	b.endMap()
	if public := ledger.IsPublic(name); public && b.publicEnd > 0 {
		b.fail(fmt.Errorf("the public map %q came after a private one", name))
	} else if !public && b.publicEnd == 0 {
		b.publicEnd = b.size
	}
	b.number++
	b.name, b.version, b.itemsStart, b.lastKey = name, version, b.size, b.lastKey[:0]
}

// A record's rank is its place in the entry: the number of its map, a bit that puts the items after
// the head of the map, and the hash of its key.
const (
	itemRank = 1 << 32
	mapShift = 33
	maxMaps  = math.MaxUint64 >> mapShift
)

// Add adds a key to the map. The slices may be used again afterwards.
func (b *Builder) Add(key, value []byte, version ledger.Seqno) {
	if bytes.Compare(key, b.lastKey) < 0 { // this order decides between keys with one hash
		b.fail(fmt.Errorf("the keys of the map %q are out of order", b.name))
	}
	b.lastKey = append(b.lastKey[:0], key...)
	rank := b.number<<mapShift | itemRank | uint64(uint32(siphash(key)))
	if record := b.reserve(rank, itemSize(len(key), len(value))); record != nil {
		appendItem(record, key, value, version)
	}
}

// endMap adds the head of the current map, which has the size of its items.
func (b *Builder) endMap() {
	if b.number == 0 {
		return
	}
	items := b.size - b.itemsStart
	if record := b.reserve(b.number<<mapShift, uint64(3*wordSize+len(b.name))); record != nil {
		appendMapHead(record, b.name, b.version, items)
	}
}

// reserve returns an empty slice to which the caller appends a record; nil after an error.
func (b *Builder) reserve(rank, size uint64) []byte {
	if b.size += size; b.size > b.maxSize || size > maxItem || b.number > maxMaps {
		b.fail(ErrTooLarge)
	}
	if b.err == nil && b.sorter.isFull(int(size)) {
		b.fail(b.sorter.writeRun(b.NewScratch))
	}
	if b.err != nil {
		return nil
	}
	return b.sorter.add(rank, int(size))
}

// Finish writes the entry and returns its digest. It seals private maps under the ledger secret
// valid at the seqno. The builder cannot be used afterwards.
//
// The tag is at the front, and the digest covers it. So the sorted state is read twice: for the
// tag, and then to write and hash it. The output is never read back, because the host can change
// it.
func (b *Builder) Finish(to io.Writer, key *secret.Secret) (ledger.Digest, error) {
	digest := b.writeEntry(to, b.completeFrame(key), key)
	return digest, b.err
}

// ErrDiffers means that a state does not make the snapshot that the evidence names.
var ErrDiffers = errors.New("this state makes another snapshot than the evidence names")

// FinishProven is Finish for a snapshot that another node has written already. It reads the sorted
// state once more, and writes nothing unless the entry has that digest. The other node's entry has
// the same key and IV. A second plaintext under them would reveal where the two differ, and its tag
// would let the disks' owners forge others.
func (b *Builder) FinishProven(to io.Writer, key *secret.Secret, digest ledger.Digest) error {
	f := b.completeFrame(key)
	if b.writeEntry(io.Discard, f, key) != digest {
		b.fail(ErrDiffers)
	}
	b.writeEntry(to, f, key)
	return b.err
}

// completeFrame ends the sort, and computes the tag.
func (b *Builder) completeFrame(key *secret.Secret) frame {
	b.endMap()
	if b.publicEnd == 0 {
		b.publicEnd = b.size
	}
	if b.err == nil {
		b.fail(b.sorter.finish())
	}
	f := frame{
		seqno: b.seqno, publicSize: int64(b.publicEnd - frameSize),
		privateSize: int64(b.size - b.publicEnd),
	}
	stream := key.NewStream(f.iv())
	b.encrypt(f, stream, stream.HashAdditional, stream.HashCiphertext)
	if b.err == nil { // the tag of a part must not be known
		f.tag = stream.Tag()
	}
	return f
}

// writeEntry writes the entry and returns its digest. After an error it writes nothing.
func (b *Builder) writeEntry(to io.Writer, f frame, key *secret.Secret) (digest ledger.Digest) {
	if b.err != nil {
		return digest
	}
	h := sha256.New()
	write := func(piece []byte) {
		h.Write(piece)
		_, err := to.Write(piece)
		b.fail(err)
	}
	write(f.encode())
	b.encrypt(f, key.NewStream(f.iv()), write, write)
	h.Sum(digest[:0])
	return digest
}

// encrypt passes on the public domain and then the encrypted private one, in pieces, until there is
// an error.
func (b *Builder) encrypt(f frame, stream *secret.Stream, public, private func([]byte)) {
	if b.err != nil {
		return
	}
	body := io.MultiReader(bytes.NewReader(b.head), b.sorter.sorted())
	buffer := make([]byte, min(pieceSize, b.size))
	copyDomain := func(size int64, to func([]byte)) {
		for size > 0 && b.err == nil {
			piece := buffer[:min(size, int64(len(buffer)))]
			if _, err := io.ReadFull(body, piece); err != nil {
				b.fail(fmt.Errorf("reading the sorted state: %w", err))
				return
			}
			to(piece)
			size -= int64(len(piece))
			b.countWork(len(piece))
		}
	}
	copyDomain(f.publicSize, public)
	copyDomain(f.privateSize, func(piece []byte) {
		if b.fail(stream.Crypt(piece)); b.err == nil {
			private(piece)
		}
	})
}
