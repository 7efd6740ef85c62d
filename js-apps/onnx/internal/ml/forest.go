package ml

import (
	"cmp"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// forest is trees in a form that is walked without a jump that depends on the data. Features are
// compared as integers, by their rank. A walk takes many pairs of a tree and a row down one level
// at a time, so the processor has independent work while it waits for memory.
type forest struct {
	nodes          []treeNode
	trees          []tree
	columns        []rankColumn // of the ranks of a row
	features       int          // the least that a row must have
	leaves         []uint32     // where each leaf's votes start, and their end
	votes          []leafVote
	targets        int
	combine        aggregateFunction
	singleVote     bool // each leaf has one vote, which is added
	roundToFloat32 bool // features are integers, which are rounded to float32 first
}

// treeNode leads to next if the rank in its column is at most limit, and otherwise to the node
// after that. A leaf leads to itself: its limit is above all ranks, and tells its number.
type treeNode struct {
	limit        int64
	column, next uint32
}

func leafNode(leaf int) treeNode   { return treeNode{limit: math.MaxInt64 - int64(leaf)} }
func (n treeNode) isLeaf() bool    { return n.limit > rankOfNaN }
func (n treeNode) leafNumber() int { return int(math.MaxInt64 - n.limit) }

type tree struct{ root, height uint32 }

// rankColumn is a feature, with NaN above all numbers or below them.
type rankColumn struct {
	feature int
	nanLow  bool
}

type leafVote struct {
	weight float64
	target int
}

// aggregateFunction says how the votes for a target are combined. The numbers are those of
// TreeEnsemble.
type aggregateFunction int

const (
	average aggregateFunction = iota
	sum
	minimum
	maximum
)

const (
	rankOfInfinity = 0x7ff << 52
	rankOfNaN      = rankOfInfinity + 1
)

// floatRank maps numbers to integers of the same order. Both zeros have one rank, and so have all
// NaNs.
func floatRank(v float64) int64 {
	bits := int64(math.Float64bits(v))
	size := bits & math.MaxInt64
	if size > rankOfInfinity {
		return rankOfNaN
	}
	sign := bits >> 63
	return size ^ sign - sign
}

// treeCursor is the position of a row in a tree.
type treeCursor struct{ node, ranks uint32 }

// How many rows, and how many pairs of a tree and a row, are walked at once.
const (
	blockRows  = 128
	maxCursors = 256 // so that a byte is an index that needs no check
)

// computeScores returns scratch with each row's combined votes, in float64 and in the order of the
// trees.
func (f *forest) computeScores(c *op.Call) (rowMatrix[float64], error) {
	x, err := f.readFeatures(c)
	if err == nil && x.columns < f.features {
		err = featureCountError(x.columns, f.features)
	}
	out, err1 := newRowMatrix[float64](c, -1, x.rows, f.targets)
	blocks, height := (x.rows+blockRows-1)/blockRows, min(x.rows, blockRows)
	scratch, err2 := op.Scratch[int64](c, min(c.Threads, blocks), height, len(f.columns))
	if err = cmp.Or(err, err1, err2); err != nil {
		return out, err
	}
	if clear(out.data); f.combine >= minimum {
		array.Fill(out.data, math.NaN())
	}
	err = c.Parallel(blocks, func(worker, block int) {
		at, ranks := block*blockRows, scratch[worker*height*len(f.columns):]
		rows := min(blockRows, x.rows-at)
		for r := range rows {
			f.rankRow(ranks[r*len(f.columns):], x.row(at+r))
		}
		f.walkTrees(c, out.data[at*f.targets:], ranks, rows)
	})
	f.finalizeScores(out.data)
	return out, err
}

// readFeatures returns the features as they are compared.
func (f *forest) readFeatures(c *op.Call) (rowMatrix[float64], error) {
	if !f.roundToFloat32 {
		return inputMatrix[float64](c, 0)
	}
	x, err := inputMatrix[float32](c, 0)
	if err != nil {
		return rowMatrix[float64]{}, err
	}
	data, err := array.As[float64](c, tensor.Vector(x.data...))
	return rowMatrix[float64]{data, x.rows, x.columns}, err
}

func (f *forest) rankRow(ranks []int64, row []float64) {
	for i, k := range f.columns {
		ranks[i] = 0
		if k.feature < 0 {
			continue
		}
		if ranks[i] = floatRank(row[k.feature]); ranks[i] == rankOfNaN && k.nanLow {
			ranks[i] = -rankOfNaN
		}
	}
}

// walkTrees adds the votes of all trees for a block of rows, until the run is to stop.
func (f *forest) walkTrees(c *op.Call, scores []float64, ranks []int64, rows int) {
	var (
		cursors [maxCursors]treeCursor
		scratch [maxCursors]uint8
	)
	for trees := range slices.Chunk(f.trees, maxCursors/rows) {
		active, height := scratch[:len(trees)*rows], f.initCursors(&cursors, &scratch, trees, rows)
		for level := 1; level <= height && len(active) > 0; level++ {
			descendLevel(&cursors, active, f.nodes, ranks)
			if level%4 == 0 && level+1 < height {
				active = dropFinished(&cursors, active, f.nodes)
			}
		}
		for group := range slices.Chunk(cursors[:len(trees)*rows], rows) {
			f.addVotes(scores, group)
		}
		if c.Err() != nil {
			return
		}
	}
}

// initCursors puts the rows at the root of each tree, and returns the greatest height.
//
//go:noinline
func (f *forest) initCursors(
	cursors *[maxCursors]treeCursor, active *[maxCursors]uint8, trees []tree, rows int,
) (height int) {
	id, width := uint8(0), len(f.columns)
	for _, t := range trees {
		for r := range rows {
			cursors[id], active[id] = treeCursor{t.root, uint32(r * width)}, id
			id++
		}
		height = max(height, int(t.height))
	}
	return height
}

// descendLevel takes the active cursors one level down. Inlined, its loop would lack registers.
//
//go:noinline
func descendLevel(cursors *[maxCursors]treeCursor, active []uint8, nodes []treeNode,
	ranks []int64) {
	_ = cursors[0]
	for _, id := range active {
		l := cursors[id]
		n := nodes[l.node]
		cursors[id].node = n.next + boolToBit(ranks[l.ranks+n.column] > n.limit)
	}
}

// dropFinished keeps the active cursors that are not at a leaf.
//
//go:noinline
func dropFinished(cursors *[maxCursors]treeCursor, active []uint8, nodes []treeNode) []uint8 {
	kept := uint32(0)
	for _, id := range active {
		active[kept] = id
		kept += boolToBit(!nodes[cursors[id].node].isLeaf())
	}
	return active[:kept]
}

// boolToBit compiles to no jump.
func boolToBit(b bool) uint32 {
	if b {
		return 1
	}
	return 0
}

// addVotes adds the votes of the leaves that rows have reached in one tree.
func (f *forest) addVotes(scores []float64, rows []treeCursor) {
	if f.singleVote {
		addSingleVotes(scores, f.targets, rows, f.nodes, f.votes)
		return
	}
	for r, l := range rows {
		leaf := f.nodes[l.node].leafNumber()
		votes := f.votes[f.leaves[leaf]:f.leaves[leaf+1]]
		if f.combine >= minimum {
			f.keepExtremeVotes(scores[r*f.targets:], votes)
			continue
		}
		for _, v := range votes {
			scores[r*f.targets+v.target] += v.weight
		}
	}
}

// addSingleVotes is addVotes for a forest with singleVote.
//
//go:noinline
func addSingleVotes(scores []float64, targets int, rows []treeCursor, nodes []treeNode,
	votes []leafVote) {
	at := 0
	for _, l := range rows {
		v := &votes[nodes[l.node].leafNumber()]
		scores[at+v.target] += v.weight
		at += targets
	}
}

// keepExtremeVotes keeps the least or the greatest vote for each target. NaN stands for none.
func (f *forest) keepExtremeVotes(scores []float64, votes []leafVote) {
	for _, v := range votes {
		s := scores[v.target]
		if s != s || f.combine == minimum && v.weight < s || f.combine == maximum && v.weight > s {
			scores[v.target] = v.weight
		}
	}
}

// finalizeScores ends an average, and gives 0 to a target without a least or greatest vote.
func (f *forest) finalizeScores(scores []float64) {
	if f.combine == sum {
		return
	}
	for i, s := range scores {
		if f.combine == average {
			scores[i] = s / float64(len(f.trees))
		} else if s != s {
			scores[i] = 0
		}
	}
}
