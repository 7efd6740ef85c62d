// Package merkle is CCF's Merkle tree over the ledger. Leaf n belongs to the entry with seqno n,
// and leaf 0 is 32 zero bytes. An inner node is the SHA-256 of left and right, without a prefix. An
// odd last node moves up unchanged (the shape of RFC 6962).
//
// There are three forms of a tree. A Frontier is only the right edge, 64 digests at most. Writers
// keep it, and copy it to undo a step. A Table is a stretch of leaves with the subtrees to their
// left. Each signature transaction stores one in public:ccf.internal.tree, and receipts are made
// from it. A path of Steps is the part that a receipt has.
//
// The package is pure and knows nothing about files or keys.
package merkle

import (
	"crypto/sha256"
	"math/bits"

	"concordat/ledger"
	"concordat/ledger/base/sha"
)

// hashChildren returns the digest of an inner node.
func hashChildren(left, right *ledger.Digest) ledger.Digest {
	var b [2 * sha256.Size]byte
	copy(b[:], left[:])
	copy(b[sha256.Size:], right[:])
	return sha.Sum256(b[:])
}

// Frontier is the right edge of a tree. It is enough to append leaves and to compute the root. It
// is a value: a copy is an independent tree, so keeping a copy from before an append is all that
// undoing takes, and == compares trees. The zero value is the tree without leaves. A ledger starts
// with New.
type Frontier struct {
	size uint64
	// peaks[i] is the root of a complete subtree of 1<<i leaves if bit i of size is set, and zeros
	// otherwise. Larger subtrees are further left.
	peaks [64]ledger.Digest
}

// New returns the tree of an empty ledger. It has leaf 0, which is all zeros.
func New() Frontier {
	var f Frontier
	f.Append(ledger.Digest{})
	return f
}

// Size returns the number of leaves, leaf 0 included. After New and n appends it is n+1.
func (f *Frontier) Size() uint64 { return f.size }

// Append adds the next leaf.
func (f *Frontier) Append(leaf ledger.Digest) {
	level := 0
	for f.size>>level&1 == 1 {
		leaf = hashChildren(&f.peaks[level], &leaf)
		f.peaks[level] = ledger.Digest{} // so that == compares trees
		level++
	}
	f.peaks[level] = leaf
	f.size++
}

// Root returns the root over all leaves, or zeros for an empty tree.
func (f *Frontier) Root() ledger.Digest {
	if f.size == 0 {
		return ledger.Digest{}
	}
	level := bits.TrailingZeros64(f.size)
	root := f.peaks[level]
	for level++; f.size>>level != 0; level++ {
		if f.size>>level&1 == 1 {
			root = hashChildren(&f.peaks[level], &root)
		}
	}
	return root
}

// Step is one element of a path from a leaf to the root. Left: the sibling is on the left.
type Step struct {
	Left bool
	Hash ledger.Digest
}

// Fold computes the root to which leaf and path lead.
func Fold(leaf ledger.Digest, path []Step) ledger.Digest {
	for i := range path {
		if path[i].Left {
			leaf = hashChildren(&path[i].Hash, &leaf)
		} else {
			leaf = hashChildren(&leaf, &path[i].Hash)
		}
	}
	return leaf
}
