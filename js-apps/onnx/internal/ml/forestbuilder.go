package ml

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// branchMode is the test of a branch. The numbers are those of TreeEnsemble.
type branchMode int

const (
	atMost branchMode = iota
	below
	atLeast
	above
	equal
	unequal
	member
)

// branchSpec is an inner node as a file has it.
type branchSpec struct {
	mode    branchMode
	feature int64
	values  []float64 // one, or for member any number
	missing bool      // NaN passes the test
	yes, no childLink
}

// childLink is the index of a branch, or the complement (^) of the number of a leaf.
type childLink int64

// voteSpec is a vote of a leaf, as a file has it.
type voteSpec struct {
	leaf, target int64
	weight       float64
}

// forestSpec is a forest as a file has it. Only its lengths are checked.
type forestSpec struct {
	branches  []branchSpec
	roots     []childLink
	leaves    int
	voteSpecs []voteSpec
	targets   int
	combine   aggregateFunction
}

// testSize is the memory of the two nodes that a comparison leads to, with spare capacity.
const testSize = 40

// maxHeight bounds the recursion, and ends it in a cycle.
const maxHeight = 4096

var errTree = fmt.Errorf("a tree has a cycle, or more than %d levels", maxHeight)

// forestBuilder makes a forest of a forestSpec. Branches may share what is below them.
type forestBuilder struct {
	*forestSpec
	forest   *forest
	owner    *op.Node
	done     []subtree // by branch; the height is 0 until it is
	columnOf map[rankColumn]uint32
}

type subtree struct {
	top    treeNode
	height uint32
}

func (s *forestSpec) buildForest(n *op.Node) (*forest, error) {
	if len(s.roots) == 0 || s.targets < 1 || s.targets > tensor.MaxLen {
		return nil, errors.New("it needs trees and targets")
	}
	if err := n.Reserve(int64(4*s.leaves + 16*len(s.voteSpecs) + 24*len(s.roots))); err != nil {
		return nil, err
	}
	f := &forest{targets: s.targets, combine: s.combine, roundToFloat32: !n.Type(0).IsFloat() &&
		n.V2()}
	f.columns = []rankColumn{{feature: -1}} // which leaves look at
	p := &forestBuilder{s, f, n, make([]subtree, len(s.branches)), map[rankColumn]uint32{}}
	for _, root := range s.roots {
		t, err := p.buildSubtree(root, 0)
		if err != nil {
			return nil, err
		}
		f.trees = append(f.trees, tree{p.appendNode(t.top), t.height})
	}
	return f, p.sortVotes()
}

// appendNode appends a node, and returns its index.
func (p *forestBuilder) appendNode(n treeNode) uint32 {
	at := uint32(len(p.forest.nodes))
	if n.isLeaf() {
		n.next = at
	}
	p.forest.nodes = append(p.forest.nodes, n)
	return at
}

func (p *forestBuilder) buildSubtree(l childLink, depth int) (subtree, error) {
	switch {
	case l >= childLink(len(p.branches)) || ^l >= childLink(p.leaves):
		return subtree{}, errors.New("a tree refers to a node that it does not have")
	case l < 0:
		return subtree{top: leafNode(int(^l))}, nil
	case p.done[l].height > 0:
		return p.done[l], nil
	case depth == maxHeight:
		return subtree{}, errTree
	}
	b := &p.branches[l]
	yes, err := p.buildSubtree(b.yes, depth+1)
	if err != nil {
		return yes, err
	}
	no, err := p.buildSubtree(b.no, depth+1)
	if err != nil {
		return no, err
	}
	spans, nanLow := b.rankSpans()
	at, err := p.internColumn(b.feature, nanLow)
	if err = cmp.Or(err, p.owner.Reserve(testSize*int64(len(spans)-1))); err != nil {
		return no, err
	}
	p.done[l] = p.buildBinarySearch(spans, at, yes, no)
	p.done[l].height = max(p.done[l].height, 1)
	return p.done[l], nil
}

func (p *forestBuilder) internColumn(feature int64, nanLow bool) (uint32, error) {
	if feature < 0 || feature >= tensor.MaxLen {
		return 0, errors.New("a tree tests a feature that cannot exist")
	}
	f, k := p.forest, rankColumn{int(feature), nanLow}
	if _, ok := p.columnOf[k]; !ok {
		p.columnOf[k] = uint32(len(f.columns))
		f.columns, f.features = append(f.columns, k), max(f.features, k.feature+1)
	}
	return p.columnOf[k], nil
}

// rankSpan is the ranks after those of the span before it, up to last. The last span has no end.
type rankSpan struct {
	last   int64
	passes bool
}

// rankSpans returns what the test says for all ranks, and whether it needs NaN below all numbers.
func (b *branchSpec) rankSpans() (list []rankSpan, nanLow bool) {
	var ranks []int64
	for _, v := range b.values {
		if v == v {
			ranks = append(ranks, floatRank(v))
		}
	}
	if b.mode < equal && len(ranks) == 1 {
		last, low := ranks[0], b.mode == atMost || b.mode == below
		if b.mode == below || b.mode == atLeast {
			last--
		}
		return []rankSpan{{last, low}, {passes: !low}}, low == b.missing
	}
	slices.Sort(ranks)
	outside := b.mode == unequal
	for _, r := range slices.Compact(ranks) {
		list = append(list, rankSpan{r - 1, outside}, rankSpan{r, !outside})
	}
	if list = append(list, rankSpan{rankOfInfinity, outside}); b.missing && !outside {
		list = append(list, rankSpan{passes: true})
	}
	return list, false
}

// buildBinarySearch returns nodes that find a rank's span by halving.
func (p *forestBuilder) buildBinarySearch(spans []rankSpan, column uint32,
	yes, no subtree) subtree {
	if len(spans) == 1 {
		if spans[0].passes {
			return yes
		}
		return no
	}
	half := len(spans) / 2
	left, right := p.buildBinarySearch(spans[:half], column, yes,
		no), p.buildBinarySearch(spans[half:], column, yes, no)
	next := p.appendNode(left.top)
	p.appendNode(right.top)
	return subtree{treeNode{spans[half-1].last, column, next}, 1 + max(left.height, right.height)}
}

// sortVotes groups the votes by leaf, and keeps their order within each.
func (p *forestBuilder) sortVotes() error {
	f := p.forest
	f.leaves, f.votes = make([]uint32, p.leaves+2), make([]leafVote, len(p.voteSpecs))
	for _, b := range p.voteSpecs {
		if b.target < 0 || b.target >= int64(p.targets) {
			return errors.New("a leaf votes for a target that the model does not have")
		}
		f.leaves[b.leaf+2]++
	}
	f.singleVote = f.combine <= sum
	for i := range p.leaves {
		f.singleVote = f.singleVote && f.leaves[i+2] == 1
		f.leaves[i+2] += f.leaves[i+1]
	}
	for _, b := range p.voteSpecs {
		f.votes[f.leaves[b.leaf+1]] = leafVote{b.weight, int(b.target)}
		f.leaves[b.leaf+1]++
	}
	return nil
}
