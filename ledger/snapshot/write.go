package snapshot

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"
)

// ErrTooLarge means that the entry would be above MaxEntry, or above Builder.LimitSize.
var ErrTooLarge = errors.New("the state does not fit a snapshot")

// Sort puts items into CCF's order: by the low 32 bits of SipHash-2-4 of the key, which is the
// order of its hash trie.
func Sort(items []Item) {
	slices.SortFunc(items, func(a, b Item) int {
		if c := cmp.Compare(uint32(siphash(a.Key)), uint32(siphash(b.Key))); c != 0 {
			return c
		}
		return bytes.Compare(a.Key, b.Key)
	})
}

// Key of the hash, fixed in CCF.
const (
	sipKey0 = 0x7720796f726c694b
	sipKey1 = 0x2165726568207361
)

// siphash is SipHash-2-4 (Aumasson, Bernstein 2012) with CCF's fixed key.
func siphash(b []byte) uint64 {
	s := sipState{
		sipKey0 ^ 0x736f6d6570736575, sipKey1 ^ 0x646f72616e646f6d, sipKey0 ^ 0x6c7967656e657261,
		sipKey1 ^ 0x7465646279746573,
	}
	last := uint64(len(b)) << 56
	for ; len(b) >= 8; b = b[8:] {
		s.absorb(binary.LittleEndian.Uint64(b))
	}
	for i, c := range b {
		last |= uint64(c) << (8 * i)
	}
	s.absorb(last)
	s[2] ^= 0xff
	for range 4 {
		s.round()
	}
	return s[0] ^ s[1] ^ s[2] ^ s[3]
}

type sipState [4]uint64

func (v *sipState) absorb(m uint64) {
	v[3] ^= m
	v.round()
	v.round()
	v[0] ^= m
}

func (v *sipState) round() {
	v[0] += v[1]
	v[1] = bits.RotateLeft64(v[1], 13) ^ v[0]
	v[0] = bits.RotateLeft64(v[0], 32)
	v[2] += v[3]
	v[3] = bits.RotateLeft64(v[3], 16) ^ v[2]
	v[0] += v[3]
	v[3] = bits.RotateLeft64(v[3], 21) ^ v[0]
	v[2] += v[1]
	v[1] = bits.RotateLeft64(v[1], 17) ^ v[2]
	v[2] = bits.RotateLeft64(v[2], 32)
}
