package ledger

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"concordat/ledger/base/sha"
)

// EntryType is the first byte of an entry's public domain.
type EntryType uint8

// The entry types of CCF. This code writes only the last one. The others are read from ledgers of
// older versions, and Snapshot from snapshot files.
const (
	TypeWriteSet                            EntryType = 0
	TypeSnapshot                            EntryType = 1
	TypeWriteSetWithClaims                  EntryType = 2
	TypeWriteSetWithCommitEvidence          EntryType = 3
	TypeWriteSetWithCommitEvidenceAndClaims EntryType = 4

	maxEntryType = TypeWriteSetWithCommitEvidenceAndClaims
)

// HasClaims reports whether the public domain carries a claims digest.
func (t EntryType) HasClaims() bool {
	return t == TypeWriteSetWithClaims || t == TypeWriteSetWithCommitEvidenceAndClaims
}

// HasEvidence reports whether the public domain carries the digest of a commit
// evidence.
func (t EntryType) HasEvidence() bool {
	return t == TypeWriteSetWithCommitEvidence || t == TypeWriteSetWithCommitEvidenceAndClaims
}

// Flags is the second byte of an entry. It tells when to end a chunk file.
type Flags uint8

// The flags of an entry. They are covered by the write-set digest.
const (
	FlagChunkAfter  Flags = 1 << 0 // end the chunk after this (signature) entry
	FlagChunkBefore Flags = 1 << 1 // end the chunk before this entry (recovery)

	allFlags = FlagChunkAfter | FlagChunkBefore
)

// Sizes and limits of the entry layout.
const (
	HeaderSize = 8  // version, flags, 48-bit size
	TagSize    = 16 // AES-GCM tag
	IVSize     = 12 // seqno u64, view u32

	entryVersion    = 1
	frameSize       = HeaderSize + TagSize + IVSize + 8 // up to the public domain
	fixedPublicSize = 1 + 8 + 8                         // type, seqno, max conflict version

	// MaxView is the largest view that an entry can carry: 31 bits of the IV.
	MaxView View = 0x7fffffff
	// MaxEntrySize bounds a whole entry, header included. Chunk files address
	// entries with 32 bits, so no larger entry can be stored.
	MaxEntrySize = 1<<32 - 1

	snapshotBit = 1 << 31 // of the view word in the IV
)

// ErrMalformed is the class of all errors of ParseEntry, ParseHeader and ParseMaps. The error
// itself is a *ParseError.
var ErrMalformed = errors.New("malformed ledger entry")

// ParseError tells what is wrong with an entry. Offset counts from the first byte given to the
// parser.
type ParseError struct {
	Offset int
	Reason string
}

func (e *ParseError) Error() string {
	return fmt.Sprintf("%v: %s at byte %d", ErrMalformed, e.Reason, e.Offset)
}

func (e *ParseError) Unwrap() error { return ErrMalformed }

func newParseError(offset int, reason string) error {
	return &ParseError{Offset: offset, Reason: reason}
}

// Header is the fixed start of an entry. Size is the number of bytes after it.
type Header struct {
	Version uint8
	Flags   Flags
	Size    uint64
}

// Total returns the size of the whole entry, header included.
func (h Header) Total() uint64 { return HeaderSize + h.Size }

// ParseHeader reads and checks the header at the start of b. It tells a reader of a file how much
// to read next.
func ParseHeader(b []byte) (Header, error) {
	if len(b) < HeaderSize {
		return Header{}, newParseError(len(b), "header cut short")
	}
	word := binary.LittleEndian.Uint64(b)
	h := Header{Version: uint8(word), Flags: Flags(word >> 8), Size: word >> 16}
	switch {
	case h.Version != entryVersion:
		return h, newParseError(0, "unknown version")
	case h.Flags&^allFlags != 0:
		return h, newParseError(1, "unknown flags")
	case h.Size < frameSize-HeaderSize+fixedPublicSize:
		return h, newParseError(2, "size too small for an entry")
	case h.Total() > MaxEntrySize:
		return h, newParseError(2, "size above the limit of a chunk file")
	}
	return h, nil
}

// Cut returns the first of some entries that lie back to back, and the rest. It reads only the
// entry's header.
func Cut(run []byte) (entry, rest []byte, err error) {
	h, err := ParseHeader(run)
	if err == nil && h.Total() > uint64(len(run)) {
		err = fmt.Errorf("%w: it is cut short", ErrMalformed)
	}
	if err != nil {
		return nil, run, err
	}
	n := int(h.Total())
	return run[:n:n], run[n:], nil
}

// Public is the plaintext part of an entry. For a snapshot only Type and Seqno are set, because the
// rest of its layout differs.
type Public struct {
	Type                 EntryType
	Seqno                Seqno
	Claims               Digest
	CommitEvidenceDigest Digest
	MaxConflict          uint64 // 0 in all but the oldest ledgers; ignored by readers
	Writes               WriteSet
}

// Entry is one parsed entry. Its slices alias Raw.
type Entry struct {
	Raw        []byte
	Header     Header
	Tag, IV    []byte
	View       View
	Seqno      Seqno
	IsSnapshot bool
	PublicRaw  []byte // the AAD of the tag
	Public     Public
	Sealed     []byte // ciphertext of the private domain, may be empty
}

// ID returns the entry's own transaction id.
func (e *Entry) ID() TxID { return TxID{View: e.View, Seqno: e.Seqno} }

// ParseEntry reads exactly one entry and its public domain. It copies nothing: the result aliases
// raw, which must not change while it is in use. AppendPublic and AppendMaps write everything that
// it accepts again, byte for byte. It does not check the tag, which takes the ledger secret.
func ParseEntry(raw []byte) (*Entry, error) {
	e := new(Entry)
	if err := e.Parse(raw); err != nil {
		return nil, err
	}
	return e, nil
}

// Parse does the same as ParseEntry, but reuses the memory of e. After an error e is undefined.
func (e *Entry) Parse(raw []byte) error {
	h, err := ParseHeader(raw)
	if err != nil {
		return err
	}
	if h.Total() != uint64(len(raw)) {
		return newParseError(2, "size differs from the bytes given")
	}
	*e = Entry{Raw: raw, Header: h, Tag: raw[8:24:24], IV: raw[24:36:36]}
	word := binary.LittleEndian.Uint32(e.IV[8:])
	e.Seqno = binary.LittleEndian.Uint64(e.IV)
	e.View, e.IsSnapshot = View(word&^snapshotBit), word&snapshotBit != 0
	size := binary.LittleEndian.Uint64(raw[36:])
	if size < fixedPublicSize || size > uint64(len(raw)-frameSize) {
		return newParseError(36, "public domain larger than the entry, or too small")
	}
	end := frameSize + int(size)
	e.PublicRaw, e.Sealed = raw[frameSize:end:end], raw[end:]
	return e.parsePublic()
}

func (e *Entry) parsePublic() error {
	p := &e.Public
	p.Type = EntryType(e.PublicRaw[0])
	p.Seqno = binary.LittleEndian.Uint64(e.PublicRaw[1:])
	switch {
	case p.Type > maxEntryType:
		return newParseError(frameSize, "unknown entry type")
	case e.IsSnapshot != (p.Type == TypeSnapshot):
		return newParseError(24, "entry type and IV disagree about being a snapshot")
	case p.Seqno != e.Seqno:
		return newParseError(frameSize+1, "seqno differs from the one in the IV")
	case p.Seqno == 0:
		return newParseError(frameSize+1, "seqno is zero")
	case e.IsSnapshot:
		return nil
	}
	r := domainReader{b: e.PublicRaw, off: 9, base: frameSize}
	if p.Type.HasClaims() {
		r.readDigest(&p.Claims)
	}
	if p.Type.HasEvidence() {
		r.readDigest(&p.CommitEvidenceDigest)
	}
	p.MaxConflict = r.readUint64()
	p.Writes = r.readMaps(true)
	return r.err
}

// WriteSetDigest returns the digest of the whole stored entry. So the Merkle root covers flags and
// tag too.
func (e *Entry) WriteSetDigest() Digest { return sha.Sum256(e.Raw) }

// Leaf returns the entry's Merkle leaf, which depends on the entry's type. A snapshot is no leaf:
// for it the result is the digest that its evidence names.
func (e *Entry) Leaf() Digest { return e.LeafWith(e.WriteSetDigest()) }

// LeafWith is Leaf for a caller that has the WriteSetDigest.
func (e *Entry) LeafWith(wsd Digest) Digest {
	var b [3 * sha256.Size]byte
	buf := append(b[:0], wsd[:]...)
	if e.Public.Type.HasEvidence() {
		buf = append(buf, e.Public.CommitEvidenceDigest[:]...)
	}
	if e.Public.Type.HasClaims() {
		buf = append(buf, e.Public.Claims[:]...)
	}
	if len(buf) == sha256.Size {
		return wsd
	}
	return sha.Sum256(buf)
}
