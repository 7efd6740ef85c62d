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
var Operators = slices.Concat(unaries, binaries, reductions, orders, shapes, moves, gathers,
	sources, activations, []op.Operator{scan})

// numeric builds the operators that compute in every type of numbers. Go cannot pass a generic
// function on, so they are methods of one generic type, and the type is chosen in one place.
type numeric interface {
	unary(n *op.Node) op.Func
	clip(n *op.Node) op.Func
	binary(n *op.Node) op.Func
	compare(n *op.Node) op.Func
	pow(n *op.Node) op.Func
	reduce(n *op.Node) op.Func
	normalize(n *op.Node) op.Func
	cumSum(n *op.Node) op.Func
	arg(n *op.Node) op.Func
	topK(n *op.Node) op.Func
	progression(n *op.Node) op.Func
}

type numbers[T tensor.Number] struct{}

var numerics = map[tensor.Type]numeric{
	tensor.Float32: numbers[float32]{}, tensor.Float64: numbers[float64]{},
	tensor.Int8: numbers[int8]{}, tensor.Int16: numbers[int16]{},
	tensor.Int32: numbers[int32]{}, tensor.Int64: numbers[int64]{},
	tensor.Uint8: numbers[uint8]{}, tensor.Uint16: numbers[uint16]{},
	tensor.Uint32: numbers[uint32]{}, tensor.Uint64: numbers[uint64]{},
}

// byType returns a Build that calls a method of numeric for the type of the first input.
func byType(method func(numeric, *op.Node) op.Func) op.Build {
	return func(n *op.Node) (op.Func, error) {
		if of := numerics[n.Type(0)]; of != nil {
			return method(of, n), nil
		}
		return nil, fmt.Errorf("it takes numbers, not %s", n.Type(0))
	}
}

// anyType returns the Build of an operator that reports its errors to the node.
func anyType(build func(*op.Node) op.Func) op.Build {
	return func(n *op.Node) (op.Func, error) { return build(n), nil }
}

var bools = op.Gives(tensor.Bool)

// likeInput returns the Results of an operator whose output has the type of input i.
func likeInput(i int) func(*op.Node) []tensor.Type {
	return func(n *op.Node) []tensor.Type { return []tensor.Type{n.Type(i)} }
}

func wantFloats(n *op.Node) { n.Want(0, tensor.Float32, tensor.Float64) }

func wantIndices(n *op.Node, inputs ...int) {
	for _, i := range inputs {
		n.Want(i, tensor.Int32, tensor.Int64)
	}
}

func wantOneType(n *op.Node) {
	for i := range n.Inputs {
		n.Want(i, n.Type(0))
	}
}

// list gives integers that old opsets have in an attribute and new ones in an input. It gives nil
// if the node has neither.
type list func(c *op.Call) ([]int, error)

func listOf(n *op.Node, attribute string, input int) list {
	wantIndices(n, input)
	if !n.Has(attribute) {
		return func(c *op.Call) ([]int, error) { return c.Ints(input) }
	}
	if n.Input(input) != nil {
		n.Fail(fmt.Errorf("it has %s as an attribute and as an input", attribute))
	}
	fixed := n.Ints(attribute)
	return func(*op.Call) ([]int, error) { return fixed, nil }
}

// axesOf returns axes as distinct indices into a shape, in their order.
func axesOf(axes []int, rank int) ([]int, error) {
	if len(axes) > rank || rank > tensor.MaxRank {
		return nil, fmt.Errorf("%d axes do not fit %d dimensions", len(axes), rank)
	}
	out := make([]int, 0, len(axes))
	for _, a := range axes {
		axis, err := op.Axis(a, rank)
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

// axesOrAll is axesOf, for which nil means all axes.
func axesOrAll(axes []int, rank int) ([]int, error) {
	if axes == nil {
		return upTo(rank), nil
	}
	return axesOf(axes, rank)
}

func upTo(n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = i
	}
	return out
}

// others returns the axes that are not in a list.
func others(axes []int, rank int) []int {
	return slices.DeleteFunc(upTo(rank), func(axis int) bool { return slices.Contains(axes, axis) })
}

// with returns a shape with another size at one axis.
func with(shape tensor.Shape, axis, size int) tensor.Shape {
	shape = slices.Clone(shape)
	shape[axis] = size
	return shape
}

// scalar returns the only element of an input as T, or a default if the input is left out.
func scalar[T tensor.Element](c *op.Call, i int, otherwise T) (T, error) {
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

// pick returns the first function that has the type F, which depends on a type parameter.
func pick[F any](candidates ...any) (f F) {
	for _, candidate := range candidates {
		if f, ok := candidate.(F); ok {
			return f
		}
	}
	return f
}

// faster returns a float32 kernel if T is float32, and otherwise the generic function.
func faster[F any](kernel any, generic F) F { return pick[F](kernel, generic) }
