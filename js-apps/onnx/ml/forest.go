package ml

import (
	"cmp"
	"math"
	"slices"

	"concordat/js-apps/onnx/array"
	"concordat/js-apps/onnx/op"
)

// forest is trees in a form that is walked without a jump that depends on the data. Features are
// compared as integers, by their rank. A walk takes many pairs of a tree and a row down one level
// at a time, so the processor has independent work while it waits for memory.
type forest struct {
	nodes    []node
	trees    []tree
	columns  []column // of the ranks of a row
	features int      // the least that a row must have
	leaves   []int32  // where each leaf's votes start, and their end
	votes    []vote
	targets  int
	combine  aggregate
}

// node leads to next if the rank in its column is at most limit, and otherwise to the node after
// that. A leaf leads to itself: its limit is above all ranks, and tells its number.
type node struct {
	limit        int64
	column, next int32
}

func leafNode(leaf int) node { return node{limit: math.MaxInt64 - int64(leaf)} }
func (n node) isLeaf() bool  { return n.limit > rankOfNaN }
func (n node) leaf() int     { return int(math.MaxInt64 - n.limit) }

type tree struct{ root, height int32 }

// column is a feature, with NaN above all numbers or below them.
type column struct {
	feature int
	nanLow  bool
}

type vote struct {
	weight float64
	target int
}

// aggregate says how the votes for a target are combined. The numbers are those of TreeEnsemble.
type aggregate int

const (
	average aggregate = iota
	sum
	least
	most
)

const (
	rankOfInfinity = 0x7ff << 52
	rankOfNaN      = rankOfInfinity + 1
)

// rank maps numbers to integers of the same order. Both zeros have one rank, and so have all NaNs.
func rank(v float64) int64 {
	bits := int64(math.Float64bits(v))
	size := bits & math.MaxInt64
	if size > rankOfInfinity {
		return rankOfNaN
	}
	sign := bits >> 63
	return size ^ sign - sign
}

// lane is the place of a row in a tree.
type lane struct{ node, ranks int32 }

// How many rows, and how many pairs of a tree and a row, are walked at once.
const (
	blockRows = 32
	maxLanes  = 128
)

// scores returns scratch with each row's combined votes, in float64 and in the order of the trees.
func (f *forest) scores(c *op.Call) (table[float64], error) {
	x, err := tableOf[float64](c, 0)
	if err == nil && x.columns < f.features {
		err = wrongFeatures(x.columns, f.features)
	}
	out, err1 := newTable[float64](c, -1, x.rows, f.targets)
	ranks, err2 := op.Scratch[int64](c, min(x.rows, blockRows), len(f.columns))
	if err = cmp.Or(err, err1, err2); err != nil {
		return out, err
	}
	if clear(out.data); f.combine >= least {
		array.Fill(out.data, math.NaN())
	}
	for at := 0; at < x.rows && err == nil; at += blockRows {
		rows := min(blockRows, x.rows-at)
		for r := range rows {
			f.rank(ranks[r*len(f.columns):], x.row(at+r))
		}
		err = f.walk(c, out.data[at*f.targets:], ranks, rows)
	}
	f.settle(out.data)
	return out, err
}

func (f *forest) rank(ranks []int64, row []float64) {
	for i, k := range f.columns {
		ranks[i] = 0
		if k.feature < 0 {
			continue
		}
		if ranks[i] = rank(row[k.feature]); ranks[i] == rankOfNaN && k.nanLow {
			ranks[i] = -rankOfNaN
		}
	}
}

// walk adds the votes of all trees for a block of rows.
func (f *forest) walk(c *op.Call, scores []float64, ranks []int64, rows int) error {
	var room [maxLanes]lane
	for trees := range slices.Chunk(f.trees, maxLanes/rows) {
		lanes, height := room[:0], int32(0)
		for _, t := range trees {
			for r := range rows {
				lanes = append(lanes, lane{t.root, int32(r * len(f.columns))})
			}
			height = max(height, t.height)
		}
		for level := height; level > 0 && descend(lanes, f.nodes, ranks); {
			level--
		}
		work := len(lanes) * int(height)
		for group := range slices.Chunk(lanes, rows) {
			work += f.count(scores, group)
		}
		if err := c.Work(work); err != nil {
			return err
		}
	}
	return nil
}

// descend takes each lane one level down, and reports whether any has moved.
func descend(lanes []lane, nodes []node, ranks []int64) bool {
	var moved int32
	for i, l := range lanes {
		n := &nodes[l.node]
		var right int32
		if ranks[l.ranks+n.column] > n.limit {
			right = 1
		}
		next := n.next + right
		lanes[i].node, moved = next, moved|(next^l.node)
	}
	return moved != 0
}

// count adds the votes of the leaves that the rows have reached in one tree, and returns their number.
func (f *forest) count(scores []float64, rows []lane) (counted int) {
	for r, l := range rows {
		leaf := f.nodes[l.node].leaf()
		votes := f.votes[f.leaves[leaf]:f.leaves[leaf+1]]
		for _, v := range votes {
			switch s := &scores[r*f.targets+v.target]; {
			case f.combine <= sum:
				*s += v.weight
			case *s != *s, f.combine == least && v.weight < *s, f.combine == most && v.weight > *s:
				*s = v.weight
			}
		}
		counted += len(votes)
	}
	return counted
}

// settle ends an average, and gives 0 to a target without a least or greatest vote.
func (f *forest) settle(scores []float64) {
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
