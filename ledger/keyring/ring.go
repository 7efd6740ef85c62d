// Package keyring has the keys of erasable data, which never enter the ledger: their tree, their
// file, and the rule by which copies of that file expire (docs/spec/erasure.md).
//
// The package reads no clock, file or source of randomness, and starts no goroutine.
package keyring

import (
	"crypto/sha256"
	"fmt"
	"sort"
)

// Secret is a key, or a seed of the tree.
type Secret [32]byte

// Format keeps key material out of every log.
func (Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, "[redacted]") }

// derive returns SHA-256 of the secret and one byte. All inputs have the same length, so no output
// can be extended into another.
func (s Secret) derive(label byte) Secret {
	var input [len(s) + 1]byte
	copy(input[:], s[:])
	input[len(s)] = label
	return sha256.Sum256(input[:])
}

// subtree is the seed from which the seeds of 2^height adjacent leaves follow.
type subtree struct {
	first  Leaf
	height uint8
	seed   Secret
}

func (t subtree) end() Leaf { return t.first + 1<<t.height }

// child returns the left half for side 0, and the right half for side 1.
func (t subtree) child(side uint64) subtree {
	return subtree{t.first + side<<(t.height-1), t.height - 1, t.seed.derive(byte(side))}
}

// Ring has the seeds of a set of leaves, and nothing from which that of another leaf follows. It is
// the puncturable function of Goldreich, Goldwasser and Micali. A Ring never changes, so any
// goroutine may use it.
type Ring struct{ subtrees []subtree }

// NewRing returns the ring of all leaves.
func NewRing(root Secret) *Ring { return &Ring{[]subtree{{0, treeHeight, root}}} }

// Format keeps key material out of every log.
func (Ring) Format(f fmt.State, _ rune) { fmt.Fprint(f, "[redacted]") }

// Len returns the number of seeds.
func (r *Ring) Len() int { return len(r.subtrees) }

// Seed returns the seed of a leaf, or false if the ring lacks it.
func (r *Ring) Seed(leaf Leaf) (Secret, bool) {
	i := sort.Search(len(r.subtrees), func(i int) bool { return r.subtrees[i].end() > leaf })
	if i == len(r.subtrees) || r.subtrees[i].first > leaf {
		return Secret{}, false
	}
	t := r.subtrees[i]
	for t.height > 0 {
		t = t.child(leaf >> (t.height - 1) & 1)
	}
	return t.seed, true
}

// Puncture returns the ring without some leaves. The order of punctures does not change the result.
func (r *Ring) Puncture(leaves Spans) *Ring {
	if len(leaves) == 0 {
		return r
	}
	const seedsPerSpan = 16 // usually enough, so that a large ring is copied once
	kept := make([]subtree, 0, len(r.subtrees)+seedsPerSpan*min(len(leaves), 4096))
	var keep func(t subtree)
	keep = func(t subtree) {
		switch leaves = leaves.from(t.first); {
		case len(leaves) == 0 || leaves[0].From >= t.end():
			kept = append(kept, t)
		case leaves[0].From > t.first || leaves[0].To < t.end():
			keep(t.child(0))
			keep(t.child(1))
		}
	}
	for _, t := range r.subtrees {
		keep(t)
	}
	return &Ring{kept}
}

// Punctured returns the leaves that the ring lacks.
func (r *Ring) Punctured() (gaps Spans) {
	next := Leaf(0)
	for _, t := range r.subtrees {
		if t.first > next {
			gaps = append(gaps, Span{next, t.first})
		}
		next = t.end()
	}
	if next < Leaves {
		gaps = append(gaps, Span{next, Leaves})
	}
	return gaps
}
