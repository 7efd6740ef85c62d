package merkle

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"concordat/ledger"
)

const (
	digestSize      = len(ledger.Digest{})
	tableHeaderSize = 16 // leaf count and index of the first leaf, big-endian
)

// Errors of tables. ErrTable is the class of all errors of ParseTable.
var (
	ErrTable  = errors.New("malformed Merkle tree table")
	ErrNoLeaf = errors.New("the Merkle tree table does not hold this leaf")
)

// MarshalTable writes the bytes of public:ccf.internal.tree: the leaves from `from` on, and the
// peaks of the tree over the leaves before it. peaks must cover exactly the leaves 0..from-1.
// Anything else is a mistake in the caller and panics, because the table would be signed and never
// verify.
func MarshalTable(from uint64, peaks Frontier, leaves []ledger.Digest) []byte {
	if peaks.size != from && from != 0 {
		panic(fmt.Sprintf("merkle: table from leaf %d with peaks over %d leaves", from, peaks.size))
	}
	b := make([]byte, 0, tableHeaderSize+digestSize*(len(leaves)+bits.OnesCount64(from)))
	b = binary.BigEndian.AppendUint64(b, uint64(len(leaves)))
	b = binary.BigEndian.AppendUint64(b, from)
	for i := range leaves {
		b = append(b, leaves[i][:]...)
	}
	for level := 0; from>>level != 0; level++ {
		if from>>level&1 == 1 {
			b = append(b, peaks.peaks[level][:]...)
		}
	}
	return b
}

// Table is a stretch of leaves From..To with the peaks to their left. It is immutable, and any
// goroutine may use it.
type Table struct {
	From, To uint64
	peaks    Frontier    // over leaves 0..From-1
	levels   []treeLevel // levels[0] are the leaves, the last one is the root alone
}

// treeLevel is one row of nodes. The first has index base within the whole row.
type treeLevel struct {
	base  uint64
	nodes []ledger.Digest
}

// NewTable builds a table in memory. It equals what ParseTable returns for the bytes of
// MarshalTable(peaks.Size(), peaks, leaves).
func NewTable(peaks Frontier, leaves []ledger.Digest) (*Table, error) {
	if len(leaves) == 0 || peaks.size > math.MaxUint64-uint64(len(leaves)) {
		return nil, fmt.Errorf("%w: no leaves, or too many", ErrTable)
	}
	t := &Table{From: peaks.size, To: peaks.size + uint64(len(leaves)) - 1, peaks: peaks}
	t.buildLevels(leaves)
	return t, nil
}

// ParseTable reads the bytes of public:ccf.internal.tree.
func ParseTable(b []byte) (*Table, error) {
	if len(b) < tableHeaderSize {
		return nil, fmt.Errorf("%w: %d bytes", ErrTable, len(b))
	}
	count, from := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	digests := uint64(len(b)-tableHeaderSize) / uint64(digestSize)
	extras := uint64(bits.OnesCount64(from))
	switch {
	case (len(b)-tableHeaderSize)%digestSize != 0:
		return nil, fmt.Errorf("%w: not a whole number of digests", ErrTable)
	case count == 0 || count > digests || digests-count != extras:
		return nil, fmt.Errorf("%w: %d leaves from %d need other than %d digests", ErrTable,
			count, from, digests)
	}
	leaves := make([]ledger.Digest, count)
	b = b[tableHeaderSize:]
	for i := range leaves {
		b = b[copy(leaves[i][:], b):]
	}
	peaks := Frontier{size: from}
	for level := 0; level < 64; level++ {
		if from>>level&1 == 1 {
			b = b[copy(peaks.peaks[level][:], b):]
		}
	}
	return NewTable(peaks, leaves)
}

// buildLevels computes every row above the leaves.
func (t *Table) buildLevels(leaves []ledger.Digest) {
	row := treeLevel{base: t.From, nodes: leaves}
	for height := 0; ; height++ {
		if row.base&1 == 1 { // its left sibling is a peak
			nodes := make([]ledger.Digest, 0, len(row.nodes)+1)
			nodes = append(nodes, t.peaks.peaks[height])
			row = treeLevel{base: row.base - 1, nodes: append(nodes, row.nodes...)}
		}
		t.levels = append(t.levels, row)
		if row.base == 0 && len(row.nodes) == 1 {
			return
		}
		row = treeLevel{base: row.base / 2, nodes: hashLevel(row.nodes)}
	}
}

func hashLevel(row []ledger.Digest) []ledger.Digest {
	up := make([]ledger.Digest, 0, (len(row)+1)/2)
	for i := 0; i+1 < len(row); i += 2 {
		up = append(up, hashChildren(&row[i], &row[i+1]))
	}
	if len(row)%2 == 1 {
		up = append(up, row[len(row)-1])
	}
	return up
}

// Root returns the root over leaves 0..To.
func (t *Table) Root() ledger.Digest { return t.levels[len(t.levels)-1].nodes[0] }

// Top returns the two children of the root, whose SHA-256 it is. It is nil if the root is a leaf.
func (t *Table) Top() []byte {
	if len(t.levels) == 1 {
		return nil
	}
	children := t.levels[len(t.levels)-2].nodes
	return slices.Concat(children[0][:], children[1][:])
}

// Leaf returns leaf i. ok is false outside From..To.
func (t *Table) Leaf(i uint64) (leaf ledger.Digest, ok bool) {
	if i < t.From || i > t.To {
		return ledger.Digest{}, false
	}
	return t.levels[0].nodes[i-t.levels[0].base], true
}

// Path returns the path from leaf i to the root over leaves 0..To.
func (t *Table) Path(i uint64) ([]Step, error) {
	if i < t.From || i > t.To {
		return nil, fmt.Errorf("%w: leaf %d outside %d-%d", ErrNoLeaf, i, t.From, t.To)
	}
	path := make([]Step, 0, len(t.levels))
	for _, row := range t.levels[:len(t.levels)-1] {
		if sibling := i ^ 1; sibling-row.base < uint64(len(row.nodes)) {
			path = append(path, Step{Left: sibling < i, Hash: row.nodes[sibling-row.base]})
		}
		i /= 2
	}
	return path, nil
}

// Peaks returns the tree over the leaves before From.
func (t *Table) Peaks() Frontier { return t.peaks }

// Frontier returns the tree over leaves 0..To, ready to append the next leaf. A node that starts
// from a snapshot or a ledger gets its tree this way, without hashing anything again.
func (t *Table) Frontier() Frontier {
	f := Frontier{size: t.To + 1}
	for height, row := range t.levels {
		if left := f.size >> height; left&1 == 1 {
			f.peaks[height] = row.nodes[left-1-row.base]
		}
	}
	return f
}

// Extends reports whether f becomes this table when these leaves are appended. It only compares, so
// that a tree can be followed from table to table without hashing.
func (t *Table) Extends(f *Frontier, leaves []ledger.Digest) bool {
	row := t.levels[0]
	return t.From == f.size && t.peaks == *f && slices.Equal(row.nodes[t.From-row.base:], leaves)
}
