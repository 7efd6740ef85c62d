package standard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var orderingOperators = []op.Operator{
	argOperator("ArgMax"), argOperator("ArgMin"),
	{
		Name: "TopK", MinIn: 1, MaxIn: 2, MaxOut: 2, Attrs: "axis k largest sorted",
		Results: func(n *op.Node) []tensor.Type { return []tensor.Type{n.Type(0), tensor.Int64} },
		Build:   buildByType(numericBuilder.buildTopK),
	},
}

func argOperator(name string) op.Operator {
	return op.Operator{
		Name: name, MinIn: 1, Attrs: "axis keepdims select_last_index",
		Results: op.FixedResults(tensor.Int64), Build: buildByType(numericBuilder.buildArgMinMax),
	}
}

// sortsBefore reports whether a comes strictly before b. NaN is greater than every number.
func sortsBefore[T tensor.Number](a, b T, largest bool) bool {
	if largest {
		a, b = b, a
	}
	return a < b || a == a && b != b
}

func (typedBuilder[T]) buildArgMinMax(n *op.Node) op.Func {
	given, keep := n.Int("axis", 0), n.Bool("keepdims", true)
	largest, last := n.Op == "ArgMax", n.Bool("select_last_index", false)
	find := func(x []T) int64 {
		best := 0
		for i, v := range x {
			if sortsBefore(v, x[best], largest) || last && !sortsBefore(x[best], v, largest) {
				best = i
			}
		}
		return int64(best)
	}
	return func(c *op.Call) error {
		axis, err := op.NormalizeAxis(given, c.Input(0).Rank())
		if err != nil {
			return err
		}
		if c.Input(0).Shape()[axis] == 0 {
			return errors.New("the axis is empty")
		}
		_, err = reduceAxes(c, 0, []int{axis}, keep, nil, find)
		return err
	}
}

// buildTopK builds TopK, which always sorts. Of equal elements the one with the lower index comes
// first.
func (typedBuilder[T]) buildTopK(n *op.Node) op.Func {
	requireIndices(n, 1)
	given, largest, fixed := n.Int("axis", -1), n.Bool("largest", true), int64(n.Int("k", -1))
	return func(c *op.Call) error {
		shape := c.Input(0).Shape()
		axis, err1 := op.NormalizeAxis(given, len(shape))
		k, err2 := scalarInput(c, 1, fixed)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		if k < 0 || k > int64(shape[axis]) {
			return fmt.Errorf("k is not between 0 and %d", shape[axis])
		}
		return runTopK[T](c, axis, int(k), largest)
	}
}

func runTopK[T tensor.Number](c *op.Call, axis, k int, largest bool) error {
	shape := c.Input(0).Shape()
	size, inner := shape[axis], shape[axis+1:].Product()
	values, err1 := op.MakeOutput[T](c, 0, withAxisSize(shape, axis, k))
	indices, err2 := op.MakeOutput[int64](c, 1, withAxisSize(shape, axis, k))
	scratch, err3 := op.Scratch[int32](c, min(2*k+8, size))
	x, err4 := groupByAxes[T](c, []int{axis}, nil)
	if err := cmp.Or(err1, err2, err3, err4); err != nil || len(values) == 0 {
		return err
	}
	for line := range len(x) / size {
		group, at := x[line*size:][:size], line/inner*k*inner+line%inner
		for i, index := range topKIndices(c, scratch[:0], group, k, largest) {
			values[at+i*inner], indices[at+i*inner] = group[index], int64(index)
		}
		if err := c.Err(); err != nil {
			return err
		}
	}
	return nil
}

// topKIndices returns the indices of the first k elements in order. It collects candidates in
// found, and keeps the first k whenever that is full. It gives up sorting when the run is to stop.
func topKIndices[T tensor.Number](c *op.Call, found []int32, x []T, k int, largest bool) []int32 {
	stopped, cut := false, false
	order := func(i, j int32) int {
		switch stopped = stopped || c.CountWork(0) != nil; {
		case stopped:
			return 0
		case sortsBefore(x[i], x[j], largest):
			return -1
		case sortsBefore(x[j], x[i], largest):
			return 1
		}
		return cmp.Compare(i, j)
	}
	for i, v := range x {
		if cut && !sortsBefore(v, x[found[k-1]], largest) {
			continue
		}
		if len(found) == cap(found) {
			slices.SortFunc(found, order)
			found, cut = found[:k], true
		}
		found = append(found, int32(i))
	}
	slices.SortFunc(found, order)
	return found[:k]
}
