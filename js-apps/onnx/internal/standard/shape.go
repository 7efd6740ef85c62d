package standard

import (
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// shapeOperators are the operators that read or change a shape, and touch no element.
var shapeOperators = []op.Operator{
	{Name: "Identity", MinIn: 1}, // the linker gives its output the input's value
	{
		Name: "Shape", MinIn: 1, Attrs: "start end", Results: op.FixedResults(tensor.Int64),
		Build: buildAnyType(buildShape),
	},
	{Name: "Reshape", MinIn: 2, Attrs: "allowzero", Build: buildAnyType(buildReshape)},
	{Name: "Flatten", MinIn: 1, Attrs: "axis", Build: buildAnyType(buildFlatten)},
	{Name: "Squeeze", MinIn: 1, MaxIn: 2, Attrs: "axes", Build: viewBuild("axes", inferSqueezeShape)},
	{Name: "Unsqueeze", MinIn: 1, MaxIn: 2, Attrs: "axes", Build: viewBuild("axes", inferUnsqueezeShape)},
}

func runIdentity(c *op.Call) error { return c.View(0, 0, c.Input(0).Shape()) }

func buildShape(n *op.Node) op.Func {
	start, end := n.Int("start", 0), n.Int("end", tensor.MaxRank)
	return func(c *op.Call) error {
		shape := c.Input(0).Shape()
		from := clampIndex(start, len(shape), 0, len(shape))
		shape = shape[from:clampIndex(end, len(shape), from, len(shape))]
		dst, err := op.MakeOutput[int64](c, 0, tensor.Shape{len(shape)})
		for i := range dst {
			dst[i] = int64(shape[i])
		}
		return err
	}
}

// clampIndex returns an index, which counts from the end if it is negative, limited to lo..hi.
func clampIndex(index, size, lo, hi int) int {
	if index < 0 {
		index += size
	}
	return clamp(index, lo, hi)
}

// viewBuild builds an operator whose new shape follows from the old one and a list.
func viewBuild(attribute string, f func(tensor.Shape, []int) (tensor.Shape, error)) op.Build {
	return buildAnyType(func(n *op.Node) op.Func {
		return viewFunc(attrOrInputList(n, attribute, 1), f)
	})
}

func viewFunc(given intListSource, f func(tensor.Shape, []int) (tensor.Shape, error)) op.Func {
	return func(c *op.Call) error {
		numbers, err := given(c)
		if err != nil {
			return err
		}
		shape, err := f(c.Input(0).Shape(), numbers)
		if err != nil {
			return err
		}
		return c.View(0, 0, shape)
	}
}

func buildReshape(n *op.Node) op.Func {
	allowZero := n.Bool("allowzero", false)
	return viewFunc(attrOrInputList(n, "shape", 1),
		func(old tensor.Shape, shape []int) (tensor.Shape, error) {
			for i := range min(len(shape), len(old)) {
				if shape[i] == 0 && !allowZero {
					shape[i] = old[i]
				}
			}
			open := slices.Index(shape, -1)
			if open < 0 {
				return shape, nil
			}
			rest, err := withAxisSize(shape, open, 1).Len()
			if err != nil || rest == 0 || old.Product()%rest != 0 {
				return nil, fmt.Errorf("%s cannot take the shape %s", old, tensor.Shape(shape))
			}
			shape[open] = old.Product() / rest
			return shape, nil
		})
}

func buildFlatten(n *op.Node) op.Func {
	given := n.Int("axis", 1)
	return func(c *op.Call) (err error) {
		shape, axis := c.Input(0).Shape(), given
		if axis != len(shape) {
			if axis, err = op.NormalizeAxis(axis, len(shape)); err != nil {
				return err
			}
		}
		return c.View(0, 0, tensor.Shape{shape[:axis].Product(), shape[axis:].Product()})
	}
}

func inferSqueezeShape(shape tensor.Shape, axes []int) (tensor.Shape, error) {
	if len(axes) == 0 {
		return slices.DeleteFunc(slices.Clone(shape), func(d int) bool { return d == 1 }), nil
	}
	axes, err := normalizeAxes(axes, len(shape))
	if err == nil && tensor.Shape(array.Pick(shape, axes)).Product() != 1 {
		err = fmt.Errorf("the axes %v of %s do not have the size 1", axes, shape)
	}
	return array.Pick(shape, otherAxes(axes, len(shape))), err
}

func inferUnsqueezeShape(shape tensor.Shape, axes []int) (tensor.Shape, error) {
	if axes == nil {
		return nil, errors.New("it needs axes")
	}
	axes, err := normalizeAxes(axes, len(shape)+len(axes))
	slices.Sort(axes)
	for _, axis := range axes {
		shape = slices.Insert(slices.Clip(shape), axis, 1)
	}
	return shape, err
}
