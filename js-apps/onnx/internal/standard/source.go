package standard

import (
	"cmp"
	"errors"
	"math"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// generatorOperators are the operators that make elements.
var generatorOperators = []op.Operator{
	{
		Name:    "Constant",
		Attrs:   "value value_float value_floats value_int value_ints value_string value_strings",
		Results: resultsFromValue(readConstantValue), Build: buildAnyType(buildConstant),
	},
	{
		Name: "ConstantOfShape", MinIn: 1, Attrs: "value", Results: resultsFromValue(readFillValue),
		Build: buildAnyType(buildConstantOfShape),
	},
	{Name: "Range", MinIn: 3, Attrs: "stash_type", Build: buildByType(numericBuilder.buildRange)},
}

func resultsFromValue(value func(*op.Node) *tensor.Tensor) func(*op.Node) []tensor.Type {
	return func(n *op.Node) []tensor.Type { return []tensor.Type{value(n).Type()} }
}

// readConstantValue returns the value of a Constant. The linker has taken those that have a tensor.
func readConstantValue(n *op.Node) *tensor.Tensor {
	switch {
	case len(n.Attrs) != 1:
	case n.HasAttr("value_float"):
		return tensor.Scalar(n.Float("value_float", 0))
	case n.HasAttr("value_floats"):
		return tensor.Vector(n.Floats("value_floats")...)
	case n.HasAttr("value_int"):
		return tensor.Scalar(int64(n.Int("value_int", 0)))
	case n.HasAttr("value_ints"):
		return tensor.Vector(n.Int64s("value_ints")...)
	case n.HasAttr("value_string"):
		return tensor.Scalar(n.Text("value_string", ""))
	case n.HasAttr("value_strings"):
		return tensor.Vector(n.Texts("value_strings")...)
	}
	n.Fail(errors.New("it needs one value"))
	return tensor.Scalar(false)
}

func buildConstant(n *op.Node) op.Func {
	t := readConstantValue(n)
	return func(c *op.Call) error {
		_, err := copyToOutput(c, 0, t.Shape(), t, array.DenseLayout(t.Shape()))
		return err
	}
}

func readFillValue(n *op.Node) *tensor.Tensor {
	t := cmp.Or(n.TensorAttr("value"), tensor.Scalar(float32(0)))
	if t.Len() != 1 {
		n.Fail(errors.New("it needs one value"))
	}
	return t
}

func buildConstantOfShape(n *op.Node) op.Func {
	requireIndices(n, 0)
	value := readFillValue(n)
	return func(c *op.Call) error {
		shape, err := c.Ints(0)
		if err == nil {
			_, err = copyToOutput(c, 0, shape, value, array.BroadcastLayout(nil, len(shape)))
		}
		return err
	}
}

// buildRange builds Range, which gives start + i*delta, so that errors of rounding do not add up.
func (typedBuilder[T]) buildRange(n *op.Node) op.Func {
	n.RequireType(0, tensor.Float32, tensor.Float64, tensor.Int16, tensor.Int32, tensor.Int64)
	requireSameType(n)
	return func(c *op.Call) error {
		start, err1 := scalarInput(c, 0, T(0))
		limit, err2 := scalarInput(c, 1, T(0))
		delta, err3 := scalarInput(c, 2, T(0))
		if err := cmp.Or(err1, err2, err3); err != nil {
			return err
		}
		if delta == 0 {
			return errors.New("the step is 0")
		}
		dst, err := op.MakeOutput[T](c, 0, tensor.Shape{rangeLength(start, limit, delta)})
		for i := range dst {
			dst[i] = start + T(T(i)*delta)
		}
		return err
	}
}

// rangeLength returns the length of a range, and MaxLen+1 for any longer one.
func rangeLength[T tensor.Number](start, limit, delta T) int {
	const tooMany = tensor.MaxLen + 1
	if !(delta > 0 && start < limit || delta < 0 && start > limit) {
		return 0
	}
	if tensor.TypeOf[T]().IsFloat() {
		n := math.Ceil(float64(limit-start) / float64(delta))
		return int(array.FromFloat[int64]()(min(n, tooMany)))
	}
	distance, step := uint64(limit)-uint64(start), uint64(delta)
	if delta < 0 {
		distance, step = -distance, -step
	}
	return int(min((distance-1)/step+1, tooMany))
}
