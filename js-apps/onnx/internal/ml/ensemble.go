package ml

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

const treeAttrs = "base_values base_values_as_tensor nodes_falsenodeids nodes_featureids " +
	"nodes_hitrates nodes_hitrates_as_tensor nodes_missing_value_tracks_true nodes_modes " +
	"nodes_nodeids nodes_treeids nodes_truenodeids nodes_values nodes_values_as_tensor " +
	"post_transform "

var ensembles = []op.Operator{
	{
		Name: "TreeEnsembleClassifier", MaxOut: 2, Results: classifierTypes, Build: treeClassifier,
		Attrs: treeAttrs + "class_ids class_nodeids class_treeids class_weights " +
			"class_weights_as_tensor classlabels_int64s classlabels_strings",
	},
	{
		Name: "TreeEnsembleRegressor", Results: floats, Build: treeRegressor,
		Attrs: treeAttrs + "aggregate_function n_targets target_ids target_nodeids " +
			"target_treeids target_weights target_weights_as_tensor",
	},
	{
		Name: "TreeEnsemble", Since: 5, Build: treeEnsemble,
		Attrs: "aggregate_function leaf_targetids leaf_weights membership_values n_targets " +
			"nodes_falseleafs nodes_falsenodeids nodes_featureids nodes_hitrates " +
			"nodes_missing_value_tracks_true nodes_modes nodes_splits nodes_trueleafs " +
			"nodes_truenodeids post_transform tree_roots",
	},
}

// doubles returns numbers that are in a list or in a tensor.
func doubles(n *op.Node, name string) []float64 {
	t := listOf(n.Attrs, name)
	switch n.Attrs[name].(type) {
	case nil, []float32, []int64:
		name += "_as_tensor"
	}
	if t = cmp.Or(n.TensorAttr(name), t); t == nil {
		return nil
	}
	list, err := array.As[float64](n.Now(), t)
	n.Fail(cmp.Or(err, n.Borrow(8*int64(len(list)))))
	return list
}

// sketchSize is about the memory of a node or a vote until the forest is planted.
const sketchSize = 160

// tests returns branches with the attributes that all versions share. Their modes and links are
// still to be set.
func tests(n *op.Node, values []float64, others ...int) ([]branch, error) {
	features, missing := n.Int64s("nodes_featureids"), n.Int64s("nodes_missing_value_tracks_true")
	if !allAre(len(values), append(others, len(features), cmp.Or(len(missing), len(values)))...) {
		return nil, errLengths
	}
	if err := n.Borrow(sketchSize * int64(len(values))); err != nil {
		return nil, err
	}
	branches := make([]branch, len(values))
	for i := range branches {
		branches[i] = branch{feature: features[i], values: values[i : i+1]}
	}
	for i, passes := range missing {
		branches[i].missing = passes != 0
	}
	return branches, nil
}

func allAre(want int, lengths ...int) bool {
	return !slices.ContainsFunc(lengths, func(n int) bool { return n != want })
}

var modeNames = []string{
	"BRANCH_LEQ", "BRANCH_LT", "BRANCH_GTE", "BRANCH_GT", "BRANCH_EQ", "BRANCH_NEQ",
}

var errMode = errors.New("a node has an unknown mode")

// nodeID names a node in the older operators, in which leaves and branches are in one list.
type nodeID struct{ tree, node int64 }

// oldSketch reads the trees of the older operators. A tree's first node is its root.
func oldSketch(n *op.Node, prefix string) (*sketch, error) {
	trees, ids := n.Int64s("nodes_treeids"), n.Int64s("nodes_nodeids")
	modes, values := n.Texts("nodes_modes"), doubles(n, "nodes_values")
	yes, no := n.Int64s("nodes_truenodeids"), n.Int64s("nodes_falsenodeids")
	branches, err := tests(n, values, len(trees), len(ids), len(modes), len(yes), len(no))
	if err != nil {
		return nil, err
	}
	s := &sketch{branches: branches, combine: sum}
	links, rooted := make(map[nodeID]link, len(ids)), map[int64]bool{}
	for i, name := range modes {
		l := link(i)
		if name == "LEAF" {
			l, s.leaves = ^link(s.leaves), s.leaves+1
		} else if branches[i].mode = mode(slices.Index(modeNames, name)); branches[i].mode < 0 {
			return nil, errMode
		}
		if links[nodeID{trees[i], ids[i]}] = l; len(links) != i+1 {
			return nil, errors.New("two nodes of a tree have one number")
		}
		if !rooted[trees[i]] {
			s.roots, rooted[trees[i]] = append(s.roots, l), true
		}
	}
	find := func(id nodeID) link {
		if l, ok := links[id]; ok {
			return l
		}
		return link(len(branches))
	}
	for i := range branches {
		branches[i].yes = find(nodeID{trees[i], yes[i]})
		branches[i].no = find(nodeID{trees[i], no[i]})
	}
	s.ballots, err = oldBallots(n, prefix, find)
	return s, err
}

// oldBallots leaves out votes that are not on a leaf, as onnxruntime does.
func oldBallots(n *op.Node, prefix string, find func(nodeID) link) ([]ballot, error) {
	trees, ids := n.Int64s(prefix+"_treeids"), n.Int64s(prefix+"_nodeids")
	targets, weights := n.Int64s(prefix+"_ids"), doubles(n, prefix+"_weights")
	if !allAre(len(weights), len(trees), len(ids), len(targets)) {
		return nil, errLengths
	}
	if err := n.Borrow(24 * int64(len(weights))); err != nil {
		return nil, err
	}
	ballots := make([]ballot, 0, len(weights))
	for i, weight := range weights {
		if l := find(nodeID{trees[i], ids[i]}); l < 0 {
			ballots = append(ballots, ballot{int64(^l), targets[i], weight})
		}
	}
	return ballots, nil
}

// predict makes output i of a forest's scores and their base, which has one value for each target
// or none.
func predict[T tensor.Float](c *op.Call, i int, f *forest, base []float64) (table[T], error) {
	scores, err1 := f.scores(c)
	out, err2 := newTable[T](c, i, scores.rows, f.targets)
	if err := cmp.Or(err1, err2); err != nil {
		return out, err
	}
	for r := range out.rows {
		for k, s := range scores.row(r) {
			if len(base) > 0 {
				s += base[k]
			}
			out.row(r)[k] = T(s)
		}
	}
	return out, nil
}

func regression[T tensor.Float](
	n *op.Node, s *sketch, base []float64, after transform,
) (op.Func, error) {
	if len(base) != 0 && len(base) != s.targets {
		return nil, errLengths
	}
	f, err := s.plant(n)
	return func(c *op.Call) error {
		out, err := predict[T](c, 0, f, base)
		if err != nil {
			return err
		}
		return finish(c, after, out)
	}, cmp.Or(err, n.Reserve(8*int64(len(base))))
}

func treeRegressor(n *op.Node) (op.Func, error) {
	wantNumbers(n)
	s, err := oldSketch(n, "target")
	if err != nil {
		return nil, err
	}
	s.targets = n.Int("n_targets", 1)
	how := option(n, "aggregate_function", "SUM", "AVERAGE", "MIN", "MAX")
	s.combine = []aggregate{sum, average, least, most}[how]
	return regression[float32](n, s, doubles(n, "base_values"), transformOf(n))
}

// treeClassifier knows trees for two labels that vote for one only. Their score is the second
// label's: a probability if no weight is negative and no transform follows, and otherwise a margin.
func treeClassifier(n *op.Node) (op.Func, error) {
	k, base := newClassifier(n), doubles(n, "base_values")
	s, err := oldSketch(n, "class")
	if err != nil {
		return nil, err
	}
	s.targets = k.labels.Len()
	binary, whole := s.oneSided(), float32(0)
	if binary && s.toSecond() && k.after == none {
		whole = 1
	}
	if binary && len(base) == 2 && base[0] != 0 {
		return nil, errors.New("its trees give one score, and it has two base values")
	}
	if binary && len(base) == 1 {
		base = []float64{0, base[0]}
	}
	if len(base) != 0 && len(base) != s.targets {
		return nil, errLengths
	}
	f, err := s.plant(n)
	return func(c *op.Call) error {
		scores, err := predict[float32](c, 1, f, base)
		if err != nil {
			return err
		}
		if binary {
			complete(scores.data, whole)
		}
		return k.decide(c, scores, scores)
	}, cmp.Or(err, n.Reserve(8*int64(len(base))))
}

// oneSided reports whether there are two targets, and all votes are for one of them.
func (s *sketch) oneSided() bool {
	other := func(b ballot) bool { return b.target != s.ballots[0].target }
	return s.targets == 2 && !slices.ContainsFunc(s.ballots, other)
}

// toSecond gives all votes to the second target, and reports whether none is negative.
func (s *sketch) toSecond() bool {
	positive := true
	for i, b := range s.ballots {
		s.ballots[i].target, positive = 1, positive && b.weight >= 0
	}
	return positive
}

func treeEnsemble(n *op.Node) (op.Func, error) {
	n.Want(0, tensor.Float32, tensor.Float64)
	s, err := newSketch(n)
	if err != nil {
		return nil, err
	}
	s.targets, s.combine = n.Int("n_targets", 1), aggregate(n.Int("aggregate_function", int(sum)))
	after := transform(n.Int("post_transform", int(none)))
	if s.combine < average || s.combine > most || after < none || after > probit {
		return nil, errors.New("aggregate_function or post_transform is unknown")
	}
	if n.Type(0) == tensor.Float64 {
		return regression[float64](n, s, nil, after)
	}
	return regression[float32](n, s, nil, after)
}

// newSketch reads the trees of TreeEnsemble. Each set of members ends with NaN.
func newSketch(n *op.Node) (*sketch, error) {
	modes, roots := tensor.Data[uint8](n.TensorAttr("nodes_modes")), n.Int64s("tree_roots")
	splits, members := doubles(n, "nodes_splits"), doubles(n, "membership_values")
	yes, yesLeaf := n.Int64s("nodes_truenodeids"), n.Int64s("nodes_trueleafs")
	no, noLeaf := n.Int64s("nodes_falsenodeids"), n.Int64s("nodes_falseleafs")
	targets, weights := n.Int64s("leaf_targetids"), doubles(n, "leaf_weights")
	branches, err := tests(n, splits, len(modes), len(yes), len(yesLeaf), len(no), len(noLeaf))
	parts := int64(len(weights) + len(roots) + len(members))
	if err = cmp.Or(err, n.Borrow(sketchSize*parts)); err != nil {
		return nil, err
	}
	if len(targets) != len(weights) {
		return nil, errLengths
	}
	s := &sketch{branches: branches, leaves: len(weights)}
	for i := range branches {
		b := &branches[i]
		b.mode, b.yes, b.no = mode(modes[i]), s.link(yes[i], yesLeaf[i]), s.link(no[i], noLeaf[i])
		if b.mode > member {
			return nil, errMode
		}
		if b.mode == member {
			end := slices.IndexFunc(members, math.IsNaN)
			if end < 0 {
				return nil, errLengths
			}
			b.values, members = members[:end], members[end+1:]
		}
	}
	for i, weight := range weights {
		s.ballots = append(s.ballots, ballot{int64(i), targets[i], weight})
	}
	for _, root := range roots {
		s.roots = append(s.roots, s.link(root, 0))
	}
	return s, nil
}

// link returns the link to a branch or a leaf, for a negative index one that leads nowhere.
func (s *sketch) link(index, isLeaf int64) link {
	switch {
	case index < 0:
		return link(len(s.branches))
	case isLeaf != 0:
		return ^link(index)
	}
	return link(index)
}
