package merkle

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"

	"concordat/ledger"
)

// ErrBranch: a branch does not have the shape that its place in the tree demands.
var ErrBranch = errors.New("malformed branch of a Merkle tree")

// Branch leads from leaf Index to the root over Size leaves. Unlike a path of Steps it proves the
// place of the leaf, because the side of each sibling follows from the two numbers. So it also
// proves everything before the leaf: see Edge.
type Branch struct {
	Index, Size uint64
	Leaf        ledger.Digest
	Siblings    []ledger.Digest // from the leaf up
}

// leafRange is the range of leaves below a sibling.
type leafRange struct{ first, last uint64 }

// siblingRanges returns the subtrees beside the path from a leaf to the root.
func siblingRanges(index, size uint64) (list []leafRange) {
	for level := 0; (size-1)>>level != 0; level++ {
		if first := (index>>level ^ 1) << level; first < size {
			list = append(list, leafRange{first, min(first+(1<<level-1), size-1)})
		}
	}
	return list
}

// Check returns an error unless the branch has the siblings that its place demands. The other
// methods need a branch that passed.
func (b *Branch) Check() error {
	if b.Index >= b.Size || len(b.Siblings) != len(siblingRanges(b.Index, b.Size)) {
		return fmt.Errorf("%w: %d siblings for leaf %d of %d", ErrBranch, len(b.Siblings),
			b.Index, b.Size)
	}
	return nil
}

// Root returns the root to which the branch leads.
func (b *Branch) Root() ledger.Digest {
	path := make([]Step, len(b.Siblings))
	for i, s := range siblingRanges(b.Index, b.Size) {
		path[i] = Step{Left: s.first < b.Index, Hash: b.Siblings[i]}
	}
	return Fold(b.Leaf, path)
}

// Edge returns the branch of the same leaf in the tree that ends with it. An edge has only
// siblings on the left.
func (b *Branch) Edge() *Branch {
	e := &Branch{Index: b.Index, Size: b.Index + 1, Leaf: b.Leaf}
	for i, s := range siblingRanges(b.Index, b.Size) {
		if s.first < b.Index {
			e.Siblings = append(e.Siblings, b.Siblings[i])
		}
	}
	return e
}

// Before returns the tree over the leaves before that of the branch.
func (b *Branch) Before() *Frontier {
	f, rest := &Frontier{size: b.Index}, b.Index
	for _, peak := range b.Edge().Siblings {
		f.peaks[bits.TrailingZeros64(rest)] = peak
		rest &= rest - 1
	}
	return f
}

// Edge returns the branch of a leaf that is appended to the tree.
func (f *Frontier) Edge(leaf ledger.Digest) *Branch {
	e := &Branch{Index: f.size, Size: f.size + 1, Leaf: leaf}
	for rest := f.size; rest != 0; rest &= rest - 1 {
		e.Siblings = append(e.Siblings, f.peaks[bits.TrailingZeros64(rest)])
	}
	return e
}

// Differs compares the complete subtrees that two trees both have at their right edges. It returns
// the first leaf of the first one that differs.
func (f *Frontier) Differs(other *Frontier) (first uint64, differs bool) {
	for level := 63; level >= 0 && f.size>>level == other.size>>level; level-- {
		if f.peaks[level] != other.peaks[level] {
			return first, true
		}
		first = f.size >> level << level
	}
	return 0, false
}

// EdgeFromPath returns the edge that a path from leaf index has in it.
func EdgeFromPath(index uint64, leaf ledger.Digest, path []Step) (*Branch, error) {
	e := &Branch{Index: index, Size: index + 1, Leaf: leaf}
	for _, step := range path {
		if step.Left {
			e.Siblings = append(e.Siblings, step.Hash)
		}
	}
	return e, e.Check()
}

// Edges returns the edge of each leaf of one tree. Each signature transaction has those of its
// leaves, so a ledger gives any of them with one read.
type Edges func(index uint64) (*Branch, error)

// At returns the edge of a leaf, and checks that it is one.
func (edges Edges) At(index uint64) (*Branch, error) {
	e, err := edges(index)
	if err != nil {
		return nil, err
	}
	if e.Index != index || e.Size != index+1 {
		return nil, fmt.Errorf("%w: it is not the edge of leaf %d", ErrBranch, index)
	}
	return e, e.Check()
}

// Branch returns the branch of a leaf in the tree of the first size leaves. It takes one edge for
// the leaf, and one for each sibling on its right.
func (edges Edges) Branch(index, size uint64) (*Branch, error) {
	own, err := edges.At(index)
	if err != nil {
		return nil, err
	}
	b, left := &Branch{Index: index, Size: size, Leaf: own.Leaf}, own.Siblings
	if index >= size {
		return nil, b.Check()
	}
	for _, s := range siblingRanges(index, size) {
		if s.first < index {
			b.Siblings, left = append(b.Siblings, left[0]), left[1:]
			continue
		}
		e, err := edges.At(s.last)
		if err != nil {
			return nil, err
		}
		root := e.Leaf
		for i := range bits.OnesCount64(s.last - s.first) {
			root = hashChildren(&e.Siblings[i], &root)
		}
		b.Siblings = append(b.Siblings, root)
	}
	return b, nil
}

// hexDigest is a digest in JSON.
type hexDigest ledger.Digest

func (d hexDigest) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, d[:]), nil }

func (d *hexDigest) UnmarshalText(text []byte) error {
	if len(text) != 2*digestSize {
		return fmt.Errorf("%w: a digest of %d characters", ErrBranch, len(text))
	}
	_, err := hex.Decode(d[:], text)
	return err
}

// branchJSON is a Branch as docs/spec/roots.md describes it.
type branchJSON struct {
	Index    uint64      `json:"index"`
	Leaf     hexDigest   `json:"leaf"`
	Siblings []hexDigest `json:"siblings"`
	Size     uint64      `json:"size"`
}

// MarshalJSON implements json.Marshaler.
func (b *Branch) MarshalJSON() ([]byte, error) {
	j := branchJSON{b.Index, hexDigest(b.Leaf), make([]hexDigest, len(b.Siblings)), b.Size}
	for i, s := range b.Siblings {
		j.Siblings[i] = hexDigest(s)
	}
	return json.Marshal(j)
}

// maxBranchJSON bounds the text of a branch: 64 siblings, with a margin for white space.
const maxBranchJSON = 16 << 10

// UnmarshalJSON reads a branch and checks its shape.
func (b *Branch) UnmarshalJSON(text []byte) error {
	if len(text) > maxBranchJSON {
		return fmt.Errorf("%w: it has %d bytes", ErrBranch, len(text))
	}
	var j branchJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return err
	}
	*b = Branch{Index: j.Index, Size: j.Size, Leaf: ledger.Digest(j.Leaf)}
	for _, s := range j.Siblings {
		b.Siblings = append(b.Siblings, ledger.Digest(s))
	}
	return b.Check()
}
