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
	nodes    []node
	trees    []tree
	columns  []column // of the ranks of a row
	features int      // the least that a row must have
	leaves   []uint32 // where each leaf's votes start, and their end
	votes    []vote
	targets  int
	combine  aggregate
	simple   bool // each leaf has one vote, which is added
	narrow   bool // features are integers, which are rounded to float32 first
}

// node leads to next if the rank in its column is at most limit, and otherwise to the node after
// that. A leaf leads to itself: its limit is above all ranks, and tells its number.
type node struct {
	limit        int64
	column, next uint32
}

func leafNode(leaf int) node { return node{limit: math.MaxInt64 - int64(leaf)} }
func (n node) isLeaf() bool  { return n.limit > rankOfNaN }
func (n node) leaf() int     { return int(math.MaxInt64 - n.limit) }

type tree struct{ root, height uint32 }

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
type lane struct{ node, ranks uint32 }

// How many rows, and how many pairs of a tree and a row, are walked at once.
const (
	blockRows = 128
	maxLanes  = 256 // so that a byte is an index that needs no check
)

// scores returns scratch with each row's combined votes, in float64 and in the order of the trees.
func (f *forest) scores(c *op.Call) (table[float64], error) {
	x, err := f.input(c)
	if err == nil && x.columns < f.features {
		err = wrongFeatures(x.columns, f.features)
	}
	out, err1 := newTable[float64](c, -1, x.rows, f.targets)
	blocks, height := (x.rows+blockRows-1)/blockRows, min(x.rows, blockRows)
	rooms, err2 := op.Scratch[int64](c, min(c.Threads, blocks), height, len(f.columns))
	if err = cmp.Or(err, err1, err2); err != nil {
		return out, err
	}
	if clear(out.data); f.combine >= least {
		array.Fill(out.data, math.NaN())
	}
	err = c.Parallel(blocks, func(worker, block int) {
		at, ranks := block*blockRows, rooms[worker*height*len(f.columns):]
		rows := min(blockRows, x.rows-at)
		for r := range rows {
			f.rank(ranks[r*len(f.columns):], x.row(at+r))
		}
		f.walk(c, out.data[at*f.targets:], ranks, rows)
	})
	f.settle(out.data)
	return out, err
}

// input returns the features as they are compared.
func (f *forest) input(c *op.Call) (table[float64], error) {
	if !f.narrow {
		return tableOf[float64](c, 0)
	}
	x, err := tableOf[float32](c, 0)
	if err != nil {
		return table[float64]{}, err
	}
	data, err := array.As[float64](c, tensor.Vector(x.data...))
	return table[float64]{data, x.rows, x.columns}, err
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

// walk adds the votes of all trees for a block of rows, until the run is to stop.
func (f *forest) walk(c *op.Call, scores []float64, ranks []int64, rows int) {
	var (
		lanes [maxLanes]lane
		room  [maxLanes]uint8
	)
	for trees := range slices.Chunk(f.trees, maxLanes/rows) {
		active, height := room[:len(trees)*rows], f.enter(&lanes, &room, trees, rows)
		for level := 1; level <= height && len(active) > 0; level++ {
			descend(&lanes, active, f.nodes, ranks)
			if level%4 == 0 && level+1 < height {
				active = unfinished(&lanes, active, f.nodes)
			}
		}
		for group := range slices.Chunk(lanes[:len(trees)*rows], rows) {
			f.count(scores, group)
		}
		if c.Err() != nil {
			return
		}
	}
}

// enter puts the rows at the root of each tree, and returns the greatest height.
//
//go:noinline
func (f *forest) enter(
	lanes *[maxLanes]lane, active *[maxLanes]uint8, trees []tree, rows int,
) (height int) {
	id, width := uint8(0), len(f.columns)
	for _, t := range trees {
		for r := range rows {
			lanes[id], active[id] = lane{t.root, uint32(r * width)}, id
			id++
		}
		height = max(height, int(t.height))
	}
	return height
}

// descend takes the active lanes one level down. Inlined, its loop would lack registers.
//
//go:noinline
func descend(lanes *[maxLanes]lane, active []uint8, nodes []node, ranks []int64) {
	_ = lanes[0]
	for _, id := range active {
		l := lanes[id]
		n := nodes[l.node]
		lanes[id].node = n.next + bit(ranks[l.ranks+n.column] > n.limit)
	}
}

// unfinished keeps the active lanes that are not at a leaf.
//
//go:noinline
func unfinished(lanes *[maxLanes]lane, active []uint8, nodes []node) []uint8 {
	kept := uint32(0)
	for _, id := range active {
		active[kept] = id
		kept += bit(!nodes[lanes[id].node].isLeaf())
	}
	return active[:kept]
}

// bit compiles to no jump.
func bit(b bool) uint32 {
	if b {
		return 1
	}
	return 0
}

// count adds the votes of the leaves that rows have reached in one tree.
func (f *forest) count(scores []float64, rows []lane) {
	if f.simple {
		addOne(scores, f.targets, rows, f.nodes, f.votes)
		return
	}
	for r, l := range rows {
		leaf := f.nodes[l.node].leaf()
		votes := f.votes[f.leaves[leaf]:f.leaves[leaf+1]]
		if f.combine >= least {
			f.challenge(scores[r*f.targets:], votes)
			continue
		}
		for _, v := range votes {
			scores[r*f.targets+v.target] += v.weight
		}
	}
}

// addOne is count for a simple forest.
//
//go:noinline
func addOne(scores []float64, targets int, rows []lane, nodes []node, votes []vote) {
	at := 0
	for _, l := range rows {
		v := &votes[nodes[l.node].leaf()]
		scores[at+v.target] += v.weight
		at += targets
	}
}

// challenge keeps the least or the greatest vote for each target. NaN stands for none.
func (f *forest) challenge(scores []float64, votes []vote) {
	for _, v := range votes {
		s := scores[v.target]
		if s != s || f.combine == least && v.weight < s || f.combine == most && v.weight > s {
			scores[v.target] = v.weight
		}
	}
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
