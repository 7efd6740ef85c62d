package chunk

import (
	"encoding/binary"
	"fmt"
	"sort"

	"concordat/ledger"
)

// Span says where some consecutive entries lie in a committed file. It is for readers to whom each
// read is dear, as over a network. It is immutable.
type Span struct {
	file  string
	first ledger.Seqno
	// bounds ascend: the offset of each entry, and the end of the last one.
	bounds []uint32
}

// ReadSpan locates up to limit entries from first on, with one call of read. Name and size of a
// file tell where its positions are. read returns exactly the bytes that it is asked for.
func ReadSpan(name Name, size int64, first ledger.Seqno, limit uint32,
	read func(offset, length int64) ([]byte, error)) (Span, error) {
	s, count := Span{file: name.String(), first: first}, name.Last+1-name.First
	if first < name.First || first > name.Last || limit == 0 {
		return s, fmt.Errorf("%w: seqno %d in %s", ErrNotFound, first, s.file)
	}
	if size < headerSize || size > maxFileSize || count > uint64(size-headerSize)/positionSize {
		return s, corruptErrorf(s.file, -1, "%d entries in %d bytes", count, size)
	}
	table, left := size-int64(count)*positionSize, int64(name.Last+1-first)
	at := size - left*positionSize
	b, err := read(at, min(left, int64(limit)+1)*positionSize)
	if err != nil {
		return s, err
	}
	s.bounds = make([]uint32, 0, len(b)/positionSize+1)
	for ; len(b) >= positionSize; b = b[positionSize:] {
		s.bounds = append(s.bounds, binary.LittleEndian.Uint32(b))
	}
	if left <= int64(limit) {
		s.bounds = append(s.bounds, uint32(table))
	}
	least := int64(headerSize)
	for _, bound := range s.bounds {
		if int64(bound) < least || int64(bound) > table {
			return Span{}, corruptErrorf(s.file, at, "an entry at %d", bound)
		}
		least = int64(bound) + ledger.HeaderSize
	}
	return s, nil
}

// Last returns the seqno of the last entry.
func (s Span) Last() ledger.Seqno { return s.first + uint64(len(s.bounds)) - 2 }

// Has reports whether an entry is among those of the span.
func (s Span) Has(seqno ledger.Seqno) bool {
	return len(s.bounds) > 1 && s.first <= seqno && seqno <= s.Last()
}

// Bytes returns the part of the file that has the entries.
func (s Span) Bytes() (offset, length int64) {
	return int64(s.bounds[0]), int64(s.bounds[len(s.bounds)-1] - s.bounds[0])
}

// Cut returns the entries from first on, which the span must have. They go up to last at most, and
// have at most maxBytes together, but there is at least one.
func (s Span) Cut(first, last ledger.Seqno, maxBytes int) Span {
	b := s.bounds[first-s.first : max(first, min(last, s.Last()))-s.first+2]
	more := sort.Search(len(b)-2, func(i int) bool { return int64(b[i+2]-b[0]) > int64(maxBytes) })
	return Span{file: s.file, first: first, bounds: b[:more+2]}
}

// Validate checks that raw is the entries of the span, as far as that is possible without keys.
func (s Span) Validate(raw []byte) error {
	return validateRun(s.file, int64(s.bounds[0]), raw, s.first, s.Last())
}
