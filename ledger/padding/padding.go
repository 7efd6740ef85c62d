package padding

import (
	"bytes"
	"math/bits"
	"slices"

	"concordat/ledger"
)

// Table is private, and never has a row. An entry is padded by the removal of a key of zeros from
// it, which every reader of CCF's format accepts.
const Table = "ccf.internal.concordat.padding"

// MaxClass is the largest size to which an entry is padded. Consensus takes none of the next class.
const MaxClass = 248 << 20

// CallerBytes is a caller's room in the node's own rows. A longer one takes a multiple.
const CallerBytes = 512

var (
	zeros [maxEntry]byte
	// overhead is the size of the removal of an empty key.
	overhead = privateSize(ledger.WriteSet{{Name: Table, Removes: [][]byte{nil}}})
)

func privateSize(ws ledger.WriteSet) (size int) {
	for i := range ws {
		if !ledger.IsPublic(ws[i].Name) {
			size += ledger.EntrySize(ws[i:i+1]) - ledger.EntrySize(nil)
		}
	}
	return size
}

// Class returns the size to which a private part is padded. Classes double from s.Entry up to
// 64 KiB. Above that they are those of Padmé, which adds less than 4% there.
func (s Sizes) Class(size int) int {
	switch {
	case size <= s.Entry:
		return s.Entry
	case size <= maxEntry:
		return 1 << bits.Len(uint(size-1))
	case size > MaxClass:
		return size
	}
	exponent := bits.Len(uint(size)) - 1
	return RoundUp(size, 1<<(exponent-bits.Len(uint(exponent))))
}

// Key returns the key whose removal from Table pads a write set. The caller must not change it.
func (s Sizes) Key(ws ledger.WriteSet) []byte {
	size := privateSize(ws) + overhead
	n := s.Class(size) - size
	if n > len(zeros) {
		return make([]byte, n)
	}
	return zeros[:n]
}

// Strip returns a write set without its padding, for those who show it. A node's state needs the
// padding, since snapshots list the empty table.
func Strip(ws ledger.WriteSet) ledger.WriteSet {
	i := slices.IndexFunc(ws, func(m ledger.MapWrites) bool { return m.Name == Table })
	if i < 0 {
		return ws
	}
	return slices.Concat(ws[:i], ws[i+1:])
}

// RoundUp returns the least multiple of block that is at least size.
func RoundUp(size, block int) int { return (size + block - 1) / block * block }

// MaxRowBlock bounds the block of JSON.
const MaxRowBlock = 1 << 20

// JSON appends blanks to a JSON text, up to a multiple of block. Parsers ignore them.
func JSON(text []byte, block int) []byte {
	return append(text, bytes.Repeat([]byte{' '}, RoundUp(len(text), block)-len(text))...)
}
