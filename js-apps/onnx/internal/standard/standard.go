// Package standard has the operators of ONNX's standard domain that work element by element,
// reduce, or move elements. Those with matrices, windows or quantisation are in package neural.
package standard

import (
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// Operators lists the operators of this package.
var Operators = slices.Concat(unaryOperators, binaryOperators, reductionOperators,
	orderingOperators, shapeOperators, moveOperators, gatherOperators,
	generatorOperators, activationOperators, []op.Operator{scanOperator})

// numericBuilder builds the operators that compute in every type of numbers. Go cannot pass a
// generic function on, so they are methods of one generic type, and the type is chosen in one
// place.
type numericBuilder interface {
	buildUnary(n *op.Node) op.Func
	buildClip(n *op.Node) op.Func
	buildBinary(n *op.Node) op.Func
	buildComparison(n *op.Node) op.Func
	buildPow(n *op.Node) op.Func
	buildReduce(n *op.Node) op.Func
	buildLpNormalization(n *op.Node) op.Func
	buildCumSum(n *op.Node) op.Func
	buildArgMinMax(n *op.Node) op.Func
	buildTopK(n *op.Node) op.Func
	buildRange(n *op.Node) op.Func
}

type typedBuilder[T tensor.Number] struct{}

var builderByType = map[tensor.Type]numericBuilder{
	tensor.Float32: typedBuilder[float32]{}, tensor.Float64: typedBuilder[float64]{},
	tensor.Int8: typedBuilder[int8]{}, tensor.Int16: typedBuilder[int16]{},
	tensor.Int32: typedBuilder[int32]{}, tensor.Int64: typedBuilder[int64]{},
	tensor.Uint8: typedBuilder[uint8]{}, tensor.Uint16: typedBuilder[uint16]{},
	tensor.Uint32: typedBuilder[uint32]{}, tensor.Uint64: typedBuilder[uint64]{},
}

// buildByType returns a Build that calls a method of numericBuilder for the type of the first
// input.
func buildByType(method func(numericBuilder, *op.Node) op.Func) op.Build {
	return func(n *op.Node) (op.Func, error) {
		if of := builderByType[n.Type(0)]; of != nil {
			return method(of, n), nil
		}
		return nil, fmt.Errorf("it takes numbers, not %s", n.Type(0))
	}
}

// buildAnyType returns the Build of an operator that reports its errors to the node.
func buildAnyType(build func(*op.Node) op.Func) op.Build {
	return func(n *op.Node) (op.Func, error) { return build(n), nil }
}

var boolResults = op.FixedResults(tensor.Bool)

// resultsLikeInput returns the Results of an operator whose output has the type of input i.
func resultsLikeInput(i int) func(*op.Node) []tensor.Type {
	return func(n *op.Node) []tensor.Type { return []tensor.Type{n.Type(i)} }
}

func requireFloats(n *op.Node) { n.RequireType(0, tensor.Float32, tensor.Float64) }

func requireIndices(n *op.Node, inputs ...int) {
	for _, i := range inputs {
		n.RequireType(i, tensor.Int32, tensor.Int64)
	}
}

func requireSameType(n *op.Node) {
	for i := range n.Inputs {
		n.RequireType(i, n.Type(0))
	}
}

// intListSource gives integers that old opsets have in an attribute and new ones in an input. It
// gives nil if the node has neither.
type intListSource func(c *op.Call) ([]int, error)

func attrOrInputList(n *op.Node, attribute string, input int) intListSource {
	requireIndices(n, input)
	if !n.HasAttr(attribute) {
		return func(c *op.Call) ([]int, error) { return c.Ints(input) }
	}
	if n.Input(input) != nil {
		n.Fail(fmt.Errorf("it has %s as an attribute and as an input", attribute))
	}
	fixed := n.Ints(attribute)
	return func(*op.Call) ([]int, error) { return fixed, nil }
}

// normalizeAxes returns axes as distinct indices into a shape, in their order.
func normalizeAxes(axes []int, rank int) ([]int, error) {
	if len(axes) > rank || rank > tensor.MaxRank {
		return nil, fmt.Errorf("%d axes do not fit %d dimensions", len(axes), rank)
	}
	out := make([]int, 0, len(axes))
	for _, a := range axes {
		axis, err := op.NormalizeAxis(a, rank)
		if err != nil {
			return nil, err
		}
		if slices.Contains(out, axis) {
			return nil, errors.New("an axis is named twice")
		}
		out = append(out, axis)
	}
	return out, nil
}

// axesOrAll is normalizeAxes, for which nil means all axes.
func axesOrAll(axes []int, rank int) ([]int, error) {
	if axes == nil {
		return upTo(rank), nil
	}
	return normalizeAxes(axes, rank)
}

func upTo(n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = i
	}
	return out
}

// otherAxes returns the axes that are not in a list.
func otherAxes(axes []int, rank int) []int {
	return slices.DeleteFunc(upTo(rank), func(axis int) bool { return slices.Contains(axes, axis) })
}

// withAxisSize returns a shape with another size at one axis.
func withAxisSize(shape tensor.Shape, axis, size int) tensor.Shape {
	shape = slices.Clone(shape)
	shape[axis] = size
	return shape
}

// scalarInput returns the only element of an input as T, or a default if the input is left out.
func scalarInput[T tensor.Element](c *op.Call, i int, otherwise T) (T, error) {
	t := c.Input(i)
	if t == nil {
		return otherwise, nil
	}
	if t.Len() != 1 {
		return otherwise, fmt.Errorf("input %d is %s, not one value", i, t)
	}
	data, err := array.As[T](c, t)
	if err != nil {
		return otherwise, err
	}
	return data[0], nil
}

// firstOfType returns the first function that has the type F, which depends on a type parameter.
func firstOfType[F any](candidates ...any) (f F) {
	for _, candidate := range candidates {
		if f, ok := candidate.(F); ok {
			return f
		}
	}
	return f
}

// kernelOrGeneric returns a float32 kernel if T is float32, and otherwise the generic function.
func kernelOrGeneric[F any](kernel any, generic F) F { return firstOfType[F](kernel, generic) }
