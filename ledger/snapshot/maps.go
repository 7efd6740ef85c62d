package snapshot

import (
	"encoding/binary"

	"concordat/ledger"
)

// Sizes within a map body.
const (
	wordSize     = 8       // lengths and versions, and the alignment of every part
	tombstoneBit = 1 << 63 // sign bit of a version
)

func appendSized(dst, b []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(dst, uint64(len(b))), b...)
}

// paddingSize returns how many zeros follow a key or value, up to a multiple of eight.
func paddingSize(size int) int { return -size & (wordSize - 1) }

// itemSize returns the length of an item in a map.
func itemSize(key, value int) uint64 {
	return 3*wordSize + uint64(key+paddingSize(key)) + uint64(value+paddingSize(value))
}

func appendMapHead(dst []byte, name string, version ledger.Seqno, itemsSize uint64) []byte {
	dst = binary.LittleEndian.AppendUint64(appendSized(dst, []byte(name)), version)
	return binary.LittleEndian.AppendUint64(dst, itemsSize)
}

func appendItem(dst, key, value []byte, version ledger.Seqno) []byte {
	var zeros [wordSize]byte
	dst = append(appendSized(dst, key), zeros[:paddingSize(len(key))]...)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(len(value)+wordSize))
	dst = binary.LittleEndian.AppendUint64(dst, version)
	return append(append(dst, value...), zeros[:paddingSize(len(value))]...)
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
