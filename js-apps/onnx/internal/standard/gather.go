package standard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// gatherOperators are the operators that copy elements by indices in a tensor.
var gatherOperators = []op.Operator{
	{Name: "Gather", MinIn: 2, Attrs: "axis", Build: buildAnyType(buildGather)},
	{Name: "GatherElements", MinIn: 2, Attrs: "axis", Build: buildAnyType(buildGatherElements)},
	{Name: "GatherND", MinIn: 2, Attrs: "batch_dims", Build: buildAnyType(buildGatherND)},
	{Name: "OneHot", MinIn: 3, Attrs: "axis", Results: resultsLikeInput(2), Build: buildAnyType(buildOneHot)},
}

// gatherOutput makes the output of the parts of x at checked indices of an axis.
func gatherOutput(
	c *op.Call, shape tensor.Shape, x *tensor.Tensor, indices []int64, axis int,
) (*tensor.Tensor, error) {
	dst, err := c.NewOutput(0, x.Type(), shape)
	if err != nil {
		return nil, err
	}
	return dst, array.Gather(c, dst, x, indices, x.Shape()[axis], x.Shape()[axis+1:].Product())
}

func buildGather(n *op.Node) op.Func {
	requireIndices(n, 1)
	given := n.Int("axis", 0)
	return func(c *op.Call) error {
		x, in := c.Input(0), c.Input(0).Shape()
		axis, err := op.NormalizeAxis(given, len(in))
		if err != nil {
			return err
		}
		indices, err := array.NormalizeIndices(c, c.Input(1), in[axis:axis+1])
		if err != nil {
			return err
		}
		shape := slices.Concat(in[:axis], c.Input(1).Shape(), in[axis+1:])
		_, err = gatherOutput(c, shape, x, indices, axis)
		return err
	}
}

func buildGatherElements(n *op.Node) op.Func {
	requireIndices(n, 1)
	given := n.Int("axis", 0)
	return func(c *op.Call) error {
		x, shape := c.Input(0), c.Input(1).Shape()
		axis, err := op.NormalizeAxis(given, x.Rank())
		if err != nil {
			return err
		}
		within := func(have, size int) bool { return have <= size }
		if !slices.EqualFunc(shape, withAxisSize(x.Shape(), axis, tensor.MaxLen), within) {
			return fmt.Errorf("indices of the shape %s do not fit %s", shape, x)
		}
		indices, err1 := array.NormalizeIndices(c, c.Input(1), x.Shape()[axis:axis+1])
		dst, err2 := c.NewOutput(0, x.Type(), shape)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		from := array.DenseLayout(x.Shape())
		stride := int64(from.Strides[axis])
		from.Strides[axis] = 0
		w := array.NewWalk(shape, array.DenseLayout(shape), from)
		err = w.ForEachRow(c, func(_ int, at array.Offsets, n int) {
			for i := range n {
				indices[at[0]+i] = indices[at[0]+i]*stride + int64(at[1]+i*w.Step[1])
			}
		})
		if err != nil {
			return err
		}
		return array.Gather(c, dst, x, indices, x.Len(), 1)
	}
}

func buildGatherND(n *op.Node) op.Func {
	requireIndices(n, 1)
	batch := n.Int("batch_dims", 0)
	return func(c *op.Call) error {
		x, in, shape := c.Input(0), c.Input(0).Shape(), c.Input(1).Shape()
		last := len(shape) - 1
		if batch < 0 || batch > last || shape[last] < 1 || batch+shape[last] > len(in) ||
			!slices.Equal(in[:batch], shape[:batch]) {
			return fmt.Errorf("indices of the shape %s do not fit %s", shape, x)
		}
		depth := shape[last]
		sizes, inner := in[batch:batch+depth], in[batch+depth:]
		indices, err1 := array.NormalizeIndices(c, c.Input(1), sizes)
		dst, err2 := c.NewOutput(0, x.Type(), slices.Concat(shape[:last], inner))
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		flat, perBatch := indices[:len(indices)/depth], shape[batch:last].Product()
		for i := range flat {
			at := int64(i / perBatch)
			for k, size := range sizes {
				at = at*int64(size) + indices[i*depth+k]
			}
			flat[i] = at
		}
		return array.Gather(c, dst, x, flat, in[:batch+depth].Product(), inner.Product())
	}
}

func buildOneHot(n *op.Node) op.Func {
	if builderByType[n.Type(0)] == nil || builderByType[n.Type(1)] == nil {
		n.Fail(errors.New("indices and depth must be numbers"))
	}
	given := n.Int("axis", -1)
	return func(c *op.Call) error {
		in, values := c.Input(0).Shape(), c.Input(2)
		axis, err1 := op.NormalizeAxis(given, len(in)+1)
		depth, err2 := scalarInput(c, 1, int64(0))
		indices, err3 := array.ToCategories(c, c.Input(0))
		if err := cmp.Or(err1, err2, err3); err != nil {
			return err
		}
		if values.Len() != 2 {
			return fmt.Errorf("the values are %s, not two", values)
		}
		shape := slices.Concat(in[:axis], tensor.Shape{int(depth)}, in[axis:])
		hot, err1 := op.Scratch[int64](c, shape...)
		dst, err2 := c.NewOutput(0, values.Type(), shape)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		clear(hot)
		inner := in[axis:].Product()
		for i, index := range indices {
			if index >= -depth && index < depth {
				hot[(i/inner*int(depth)+int((index+depth)%depth))*inner+i%inner] = 1
			}
		}
		return array.Gather(c, dst, values, hot, 2, 1)
	}
}
