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

var ensembleOperators = []op.Operator{
	{
		Name: "TreeEnsembleClassifier", MaxOut: 2, Results: classifierTypes,
		Build: buildTreeClassifier,
		Attrs: treeAttrs + "class_ids class_nodeids class_treeids class_weights " +
			"class_weights_as_tensor classlabels_int64s classlabels_strings",
	},
	{
		Name: "TreeEnsembleRegressor", Results: float32Results, Build: buildTreeRegressor,
		Attrs: treeAttrs + "aggregate_function n_targets target_ids target_nodeids " +
			"target_treeids target_weights target_weights_as_tensor",
	},
	{
		Name: "TreeEnsemble", Since: 5, Build: buildTreeEnsemble,
		Attrs: "aggregate_function leaf_targetids leaf_weights membership_values n_targets " +
			"nodes_falseleafs nodes_falsenodeids nodes_featureids nodes_hitrates " +
			"nodes_missing_value_tracks_true nodes_modes nodes_splits nodes_trueleafs " +
			"nodes_truenodeids post_transform tree_roots",
	},
}

// float64sAttr returns numbers that are in a list or in a tensor.
func float64sAttr(n *op.Node, name string) []float64 {
	t := firstListAttr(n.Attrs, name)
	switch n.Attrs[name].(type) {
	case nil, []float32, []int64:
		name += "_as_tensor"
	}
	if t = cmp.Or(n.TensorAttr(name), t); t == nil {
		return nil
	}
	list, err := array.As[float64](n.LoadTimeCall(), t)
	n.Fail(cmp.Or(err, n.ReserveTemporary(8*int64(len(list)))))
	return list
}

// specItemSize is about the memory of a node or a vote until the forest is built.
const specItemSize = 160

// readBranches returns branches with the attributes that all versions share. Their modes and links
// are still to be set.
func readBranches(n *op.Node, values []float64, others ...int) ([]branchSpec, error) {
	features, missing := n.Int64s("nodes_featureids"), n.Int64s("nodes_missing_value_tracks_true")
	if !allLengthsEqual(len(values),
		append(others, len(features), cmp.Or(len(missing), len(values)))...) {
		return nil, errLengths
	}
	if err := n.ReserveTemporary(specItemSize * int64(len(values))); err != nil {
		return nil, err
	}
	branches := make([]branchSpec, len(values))
	for i := range branches {
		branches[i] = branchSpec{feature: features[i], values: values[i : i+1]}
	}
	for i, passes := range missing {
		branches[i].missing = passes != 0
	}
	return branches, nil
}

func allLengthsEqual(want int, lengths ...int) bool {
	return !slices.ContainsFunc(lengths, func(n int) bool { return n != want })
}

var modeNames = []string{
	"BRANCH_LEQ", "BRANCH_LT", "BRANCH_GTE", "BRANCH_GT", "BRANCH_EQ", "BRANCH_NEQ",
}

var errMode = errors.New("a node has an unknown mode")

// nodeID names a node in the older operators, in which leaves and branches are in one list.
type nodeID struct{ tree, node int64 }

// readLegacyForestSpec reads the trees of the older operators. A tree's first node is its root.
func readLegacyForestSpec(n *op.Node, prefix string) (*forestSpec, error) {
	trees, ids := n.Int64s("nodes_treeids"), n.Int64s("nodes_nodeids")
	modes, values := n.Texts("nodes_modes"), float64sAttr(n, "nodes_values")
	yes, no := n.Int64s("nodes_truenodeids"), n.Int64s("nodes_falsenodeids")
	branches, err := readBranches(n, values, len(trees), len(ids), len(modes), len(yes), len(no))
	if err != nil {
		return nil, err
	}
	s := &forestSpec{branches: branches, combine: sum}
	links, rooted := make(map[nodeID]childLink, len(ids)), map[int64]bool{}
	for i, name := range modes {
		l := childLink(i)
		if name == "LEAF" {
			l, s.leaves = ^childLink(s.leaves), s.leaves+1
		} else if branches[i].mode = branchMode(slices.Index(modeNames, name)); branches[i].mode <
			0 {
			return nil, errMode
		}
		if links[nodeID{trees[i], ids[i]}] = l; len(links) != i+1 {
			return nil, errors.New("two nodes of a tree have one number")
		}
		if !rooted[trees[i]] {
			s.roots, rooted[trees[i]] = append(s.roots, l), true
		}
	}
	find := func(id nodeID) childLink {
		if l, ok := links[id]; ok {
			return l
		}
		return childLink(len(branches))
	}
	for i := range branches {
		branches[i].yes = find(nodeID{trees[i], yes[i]})
		branches[i].no = find(nodeID{trees[i], no[i]})
	}
	s.voteSpecs, err = readLegacyVotes(n, prefix, find)
	return s, err
}

// readLegacyVotes leaves out votes that are not on a leaf, as onnxruntime does.
func readLegacyVotes(n *op.Node, prefix string, find func(nodeID) childLink) ([]voteSpec, error) {
	trees, ids := n.Int64s(prefix+"_treeids"), n.Int64s(prefix+"_nodeids")
	targets, weights := n.Int64s(prefix+"_ids"), float64sAttr(n, prefix+"_weights")
	if !allLengthsEqual(len(weights), len(trees), len(ids), len(targets)) {
		return nil, errLengths
	}
	if err := n.ReserveTemporary(24 * int64(len(weights))); err != nil {
		return nil, err
	}
	votes := make([]voteSpec, 0, len(weights))
	for i, weight := range weights {
		if l := find(nodeID{trees[i], ids[i]}); l < 0 {
			votes = append(votes, voteSpec{int64(^l), targets[i], weight})
		}
	}
	return votes, nil
}

// predictScores makes output i of a forest's scores and their base, which has one value for each
// target or none.
func predictScores[T tensor.Float](c *op.Call, i int, f *forest,
	base []float64) (rowMatrix[T], error) {
	scores, err1 := f.computeScores(c)
	out, err2 := newRowMatrix[T](c, i, scores.rows, f.targets)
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

func buildForestRegression[T tensor.Float](
	n *op.Node, s *forestSpec, base []float64, after postTransform,
) (op.Func, error) {
	if len(base) != 0 && len(base) != s.targets {
		return nil, errLengths
	}
	f, err := s.buildForest(n)
	return func(c *op.Call) error {
		out, err := predictScores[T](c, 0, f, base)
		if err != nil {
			return err
		}
		return applyPostTransform(c, after, out)
	}, cmp.Or(err, n.Reserve(8*int64(len(base))))
}

func buildTreeRegressor(n *op.Node) (op.Func, error) {
	requireNumbers(n)
	s, err := readLegacyForestSpec(n, "target")
	if err != nil {
		return nil, err
	}
	s.targets = n.Int("n_targets", 1)
	how := enumAttr(n, "aggregate_function", "SUM", "AVERAGE", "MIN", "MAX")
	s.combine = []aggregateFunction{sum, average, minimum, maximum}[how]
	return buildForestRegression[float32](n, s, float64sAttr(n, "base_values"),
		readPostTransform(n))
}

// buildTreeClassifier knows trees for two labels that vote for one only. Their score is the second
// label's: a probability if no weight is negative and no transform follows, and otherwise a margin.
func buildTreeClassifier(n *op.Node) (op.Func, error) {
	k, base := newClassifier(n), float64sAttr(n, "base_values")
	s, err := readLegacyForestSpec(n, "class")
	if err != nil {
		return nil, err
	}
	s.targets = k.labels.Len()
	binary, whole := s.votesForOneTarget(), float32(0)
	if binary && s.moveVotesToSecond() && k.after == none {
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
	f, err := s.buildForest(n)
	return func(c *op.Call) error {
		scores, err := predictScores[float32](c, 1, f, base)
		if err != nil {
			return err
		}
		if binary {
			fillComplementScores(scores.data, whole)
		}
		return k.assignLabels(c, scores, scores)
	}, cmp.Or(err, n.Reserve(8*int64(len(base))))
}

// votesForOneTarget reports whether there are two targets, and all votes are for one of them.
func (s *forestSpec) votesForOneTarget() bool {
	other := func(b voteSpec) bool { return b.target != s.voteSpecs[0].target }
	return s.targets == 2 && !slices.ContainsFunc(s.voteSpecs, other)
}

// moveVotesToSecond gives all votes to the second target, and reports whether none is negative.
func (s *forestSpec) moveVotesToSecond() bool {
	positive := true
	for i, b := range s.voteSpecs {
		s.voteSpecs[i].target, positive = 1, positive && b.weight >= 0
	}
	return positive
}

func buildTreeEnsemble(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.Float32, tensor.Float64)
	s, err := readForestSpec(n)
	if err != nil {
		return nil, err
	}
	s.targets, s.combine = n.Int("n_targets", 1), aggregateFunction(n.Int("aggregate_function",
		int(sum)))
	after := postTransform(n.Int("post_transform", int(none)))
	if s.combine < average || s.combine > maximum || after < none || after > probit {
		return nil, errors.New("aggregate_function or post_transform is unknown")
	}
	if n.Type(0) == tensor.Float64 {
		return buildForestRegression[float64](n, s, nil, after)
	}
	return buildForestRegression[float32](n, s, nil, after)
}

// readForestSpec reads the trees of TreeEnsemble. Each set of members ends with NaN.
func readForestSpec(n *op.Node) (*forestSpec, error) {
	modes, roots := tensor.Data[uint8](n.TensorAttr("nodes_modes")), n.Int64s("tree_roots")
	splits, members := float64sAttr(n, "nodes_splits"), float64sAttr(n, "membership_values")
	yes, yesLeaf := n.Int64s("nodes_truenodeids"), n.Int64s("nodes_trueleafs")
	no, noLeaf := n.Int64s("nodes_falsenodeids"), n.Int64s("nodes_falseleafs")
	targets, weights := n.Int64s("leaf_targetids"), float64sAttr(n, "leaf_weights")
	branches, err := readBranches(n, splits, len(modes), len(yes), len(yesLeaf), len(no),
		len(noLeaf))
	parts := int64(len(weights) + len(roots) + len(members))
	if err = cmp.Or(err, n.ReserveTemporary(specItemSize*parts)); err != nil {
		return nil, err
	}
	if len(targets) != len(weights) {
		return nil, errLengths
	}
	s := &forestSpec{branches: branches, leaves: len(weights)}
	for i := range branches {
		b := &branches[i]
		b.mode, b.yes, b.no = branchMode(modes[i]), s.makeLink(yes[i], yesLeaf[i]),
			s.makeLink(no[i], noLeaf[i])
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
		s.voteSpecs = append(s.voteSpecs, voteSpec{int64(i), targets[i], weight})
	}
	for _, root := range roots {
		s.roots = append(s.roots, s.makeLink(root, 0))
	}
	return s, nil
}

// makeLink returns the link to a branch or a leaf, for a negative index one that leads nowhere.
func (s *forestSpec) makeLink(index, isLeaf int64) childLink {
	switch {
	case index < 0:
		return childLink(len(s.branches))
	case isLeaf != 0:
		return ^childLink(index)
	}
	return childLink(index)
}
