package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"concordat/ledger"
)

// File is a snapshot file. It is not trusted, not even to stay the same.
type File interface {
	io.ReaderAt
	Size() (int64, error)
}

// Bytes is a File in memory.
type Bytes []byte

// ReadAt implements File.
func (b Bytes) ReadAt(p []byte, at int64) (int, error) { return bytes.NewReader(b).ReadAt(p, at) }

// Size implements File.
func (b Bytes) Size() (int64, error) { return int64(len(b)), nil }

// readFull fills p from a part of a file that was there when its size was read.
func readFull(f File, p []byte, at int64) error {
	n, err := f.ReadAt(p, at)
	switch {
	case n == len(p):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return ErrChanged
	}
	return err
}

// The layout of a frame: header, tag, IV, and the size of the public domain.
const (
	ivOffset  = ledger.HeaderSize + ledger.TagSize
	frameSize = ivOffset + ledger.IVSize + wordSize

	entryVersion = 1
	snapshotBit  = 1 << 31 // of the view word in the IV; keeps it apart from every entry's
)

// frame is the beginning of an entry, before its two domains.
type frame struct {
	tag                     [ledger.TagSize]byte
	seqno                   ledger.Seqno
	publicSize, privateSize int64
}

func (f *frame) entrySize() int64 { return frameSize + f.publicSize + f.privateSize }

func (f *frame) iv() (iv [ledger.IVSize]byte) {
	binary.LittleEndian.PutUint64(iv[:], f.seqno)
	binary.LittleEndian.PutUint32(iv[wordSize:], snapshotBit)
	return iv
}

func (f *frame) encode() []byte {
	iv := f.iv()
	b := binary.LittleEndian.AppendUint64(nil,
		entryVersion|uint64(f.entrySize()-ledger.HeaderSize)<<16)
	b = append(append(b, f.tag[:]...), iv[:]...)
	return binary.LittleEndian.AppendUint64(b, uint64(f.publicSize))
}

// parseFrame reads the first frameSize bytes of a file of some size, or all of a shorter one.
func parseFrame(b []byte, fileSize int64) (f frame, err error) {
	h, err := ledger.ParseHeader(b)
	switch {
	case err != nil && (h.Version != entryVersion || h.Total() <= ledger.MaxEntrySize):
		return f, fmt.Errorf("%w: %w", ErrMalformed, err) // but a chunk file's limit does not count
	case h.Total() > uint64(fileSize):
		return f, fmt.Errorf("%w: it needs %d bytes and has %d", ErrMalformed, h.Total(), fileSize)
	case h.Total() > MaxEntry:
		return f, fmt.Errorf("%w: %d bytes are more than any snapshot has", ErrMalformed, h.Total())
	}
	public := binary.LittleEndian.Uint64(b[frameSize-wordSize:])
	if public > h.Total()-frameSize {
		return f, fmt.Errorf("%w: its public domain is larger than the entry", ErrMalformed)
	}
	f = frame{
		tag:        [ledger.TagSize]byte(b[ledger.HeaderSize:]),
		seqno:      binary.LittleEndian.Uint64(b[ivOffset:]),
		publicSize: int64(public), privateSize: int64(h.Total() - frameSize - public),
	}
	if f.seqno == 0 || !bytes.Equal(f.encode(), b) { // flags and view are fixed
		return f, fmt.Errorf("%w: not a snapshot entry", ErrMalformed)
	}
	return f, nil
}

// markInterval is how much of a file is read at once. The largest entry has 2 MiB of marks.
const markInterval = 1 << 20

// domain is the public or the private part of an entry in a file.
//
// The first pass over it computes the digest of the entry, and records its value after each piece
// as a mark. A later pass hands a piece on only if it leads to the same mark. So all passes see the
// bytes that the digest stands for, whatever happens to the file.
type domain struct {
	file        File
	start, size int64
	before      hash.Cloner // the digest up to start
	marks       []ledger.Digest
}

// pass reads a domain from front to back.
type pass struct {
	*domain
	first  bool
	hash   hash.Cloner
	done   int64
	buffer []byte
}

func (d *domain) newPass() *pass {
	h, _ := d.before.Clone() // that of SHA-256 never fails
	return &pass{domain: d, hash: h}
}

// nextPiece returns bytes that are valid until the next call, and io.EOF after the last ones.
func (p *pass) nextPiece() ([]byte, error) {
	if p.done == p.size {
		return nil, io.EOF
	}
	if p.buffer == nil {
		p.buffer = make([]byte, min(p.size, markInterval))
	}
	piece := p.buffer[:min(p.size-p.done, markInterval)]
	if err := readFull(p.file, piece, p.start+p.done); err != nil {
		return nil, err
	}
	p.hash.Write(piece)
	if mark := ledger.Digest(p.hash.Sum(nil)); p.first {
		p.marks = append(p.marks, mark)
	} else if mark != p.marks[p.done/markInterval] {
		return nil, ErrChanged
	}
	p.done += int64(len(piece))
	return piece, nil
}

// forEachPiece reads the rest of the domain.
func (p *pass) forEachPiece(f func([]byte)) error {
	for p.done < p.size {
		piece, err := p.nextPiece()
		if err != nil {
			return err
		}
		f(piece)
	}
	return nil
}
