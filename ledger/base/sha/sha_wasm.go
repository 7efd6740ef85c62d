package sha

import (
	"crypto/sha256"
	"encoding/binary"
)

// Sum256 returns the SHA-256 of b.
func Sum256(b []byte) (sum [sha256.Size]byte) {
	h, bits := initial, 8*uint64(len(b))
	for ; len(b) >= sha256.BlockSize; b = b[sha256.BlockSize:] {
		compress(&h, (*block)(b))
	}
	var last block
	last[copy(last[:], b)] = 0x80
	const lengthAt = sha256.BlockSize - 8
	if len(b) >= lengthAt {
		compress(&h, &last)
		last = block{}
	}
	binary.BigEndian.PutUint64(last[lengthAt:], bits)
	compress(&h, &last)
	for i, word := range h {
		binary.BigEndian.PutUint32(sum[4*i:], word)
	}
	return sum
}

type block [sha256.BlockSize]byte

// compress adds a block to the hash value h, as in FIPS 180-4 section 6.2.2.
//
//go:noescape
func compress(h *[8]uint32, b *block)

// initial is the hash value of FIPS 180-4 section 5.3.3.
var initial = [8]uint32{
	0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19,
}
