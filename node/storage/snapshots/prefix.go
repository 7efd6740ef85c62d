package snapshots

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// PrefixOf returns a name for the committed part of the open chunk that has a seqno, up to the
// newest committed signature. OpenPrefix serves that part as a complete chunk.
func (c *Chunks) PrefixOf(seqno, signed ledger.Seqno) (string, error) {
	if seqno > signed {
		return "", ErrNotFound
	}
	for _, dir := range c.dirs {
		names, err := c.listChunks(dir)
		if err != nil {
			return "", err
		}
		var last chunk.Name // the newest file that may have the seqno
		for _, n := range names {
			if n.First <= seqno && n.First > last.First {
				last = n
			}
		}
		if last.First > 0 && !last.Committed {
			return chunk.Name{First: last.First, Last: signed, Committed: true}.String(), nil
		}
	}
	return "", ErrNotFound
}

// OpenPrefix opens the committed part of a chunk that may still grow. The name may come from a
// client. The result is a complete chunk. Its bytes depend only on its name, so that a client can
// read it in parts.
func (c *Chunks) OpenPrefix(name string, signed ledger.Seqno) (*File, error) {
	n, ok := chunk.ParseName(name)
	if !ok || !n.Committed || n.Recovery || n.Ignored || n.String() != name || n.Last > signed {
		return nil, ErrNotFound
	}
	for _, dir := range c.dirs {
		names, err := c.listChunks(dir)
		if err != nil {
			return nil, err
		}
		for _, f := range names {
			if f.First != n.First || f.Last != 0 && f.Last < n.Last {
				continue
			}
			file, err := openFile(chunk.OS, filepath.Join(dir, f.String()))
			if errors.Is(err, ErrNotFound) {
				continue // the file was renamed meanwhile, and the client must ask again
			}
			if err != nil {
				return nil, err
			}
			return buildPrefixChunk(file, n)
		}
	}
	return nil, ErrNotFound
}

// chunkHeader is the size of the header of a chunk. It says where the chunk's table begins.
const chunkHeader = 8

// buildPrefixChunk makes a complete chunk from the first entries of a file.
func buildPrefixChunk(file *File, n chunk.Name) (*File, error) {
	in := bufio.NewReaderSize(io.NewSectionReader(file, chunkHeader, file.Size-chunkHeader),
		copyAhead)
	var table strings.Builder
	end := int64(chunkHeader)
	for s := n.First; s <= n.Last; s++ {
		head, err := in.Peek(ledger.HeaderSize)
		if err != nil {
			return nil, errors.Join(ErrNotFound, file.Close()) // the file ends before that
		}
		h, err := ledger.ParseHeader(head)
		if err == nil {
			_, err = io.CopyN(io.Discard, in, int64(h.Total()))
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("entry %d of a ledger chunk: %w", s, err),
				file.Close())
		}
		table.Write(binary.LittleEndian.AppendUint32(nil, uint32(end)))
		end += int64(h.Total())
	}
	head := string(binary.LittleEndian.AppendUint64(nil, uint64(end)))
	parts := multiReaderAt{
		{strings.NewReader(head), chunkHeader},
		{io.NewSectionReader(file, chunkHeader, end-chunkHeader), end - chunkHeader},
		{strings.NewReader(table.String()), int64(table.Len())},
	}
	return &File{parts, file, end + int64(table.Len())}, nil
}

const copyAhead = 256 << 10

// multiReaderAt are several parts that are read as one file.
type multiReaderAt []struct {
	io.ReaderAt
	size int64
}

// ReadAt implements io.ReaderAt.
func (p multiReaderAt) ReadAt(b []byte, at int64) (n int, err error) {
	for _, part := range p {
		if at >= part.size {
			at -= part.size
			continue
		}
		want := min(int64(len(b)-n), part.size-at)
		got, err := part.ReadAt(b[n:n+int(want)], at)
		n += got
		if int64(got) < want {
			return n, err
		}
		if n == len(b) {
			return n, nil
		}
		at = 0
	}
	return n, io.EOF
}
