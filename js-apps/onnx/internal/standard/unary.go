package standard

import (
	"cmp"
	"math"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var unaries = []op.Operator{
	{Name: "Abs", MinIn: 1, Build: byType(numeric.unary)},
	{Name: "Neg", MinIn: 1, Build: byType(numeric.unary)},
	{Name: "Sign", MinIn: 1, Build: byType(numeric.unary)},
	{Name: "Relu", MinIn: 1, Build: byType(numeric.unary)},
	{Name: "Clip", MinIn: 1, MaxIn: 3, Attrs: "min max", Build: byType(numeric.clip)},
	function("Ceil", widened(math.Ceil), each(math.Ceil)),
	function("Floor", widened(math.Floor), each(math.Floor)),
	function("Round", widened(math.RoundToEven), each(math.RoundToEven)),
	function("Reciprocal", reciprocal[float32], reciprocal[float64]),
	function("Sqrt", kernel.Sqrt, each(math.Sqrt)),
	function("Exp", kernel.Exp, each(kernel.Exp64)),
	function("Log", kernel.Log, each(kernel.Log64)),
	function("Erf", kernel.Erf, each(kernel.Erf64)),
	function("Tanh", kernel.Tanh, each(kernel.Tanh64)),
	function("Sigmoid", kernel.Sigmoid, each(kernel.Sigmoid64)),
	function("Softplus", kernel.Softplus, each(kernel.Softplus64)),
	function("Sin", kernel.Sin, each(kernel.Sin64)),
	function("Cos", kernel.Cos, each(kernel.Cos64)),
	function("HardSwish", hardSwish[float32], hardSwish[float64]),
	{Name: "HardSigmoid", MinIn: 1, Attrs: "alpha beta", Build: anyType(func(n *op.Node) op.Func {
		alpha, beta := n.Float("alpha", 0.2), n.Float("beta", 0.5)
		return ofFloats(n, hardSigmoid(alpha, beta), hardSigmoid(float64(alpha), float64(beta)))
	})},
	{Name: "LeakyRelu", MinIn: 1, Attrs: "alpha", Build: anyType(func(n *op.Node) op.Func {
		alpha := n.Float("alpha", 0.01)
		return ofFloats(n, leakyRelu(alpha), leakyRelu(float64(alpha)))
	})},
	{Name: "IsNaN", MinIn: 1, Results: bools, Build: anyType(func(n *op.Node) op.Func {
		return ofFloats(n, isNaN[float32], isNaN[float64])
	})},
	{Name: "Not", MinIn: 1, Build: anyType(func(n *op.Node) op.Func {
		n.Want(0, tensor.Bool)
		return mapped(each(func(v bool) bool { return !v }))
	})},
	{
		Name: "Cast", MinIn: 1, Attrs: "to saturate round_mode", Results: castType,
		Build: anyType(cast),
	},
	{
		Name: "CastLike", MinIn: 2, Attrs: "saturate round_mode", Results: likeInput(1),
		Build: anyType(cast),
	},
}

func function(
	name string, single func(dst, x []float32), double func(dst, x []float64),
) op.Operator {
	build := func(n *op.Node) op.Func { return ofFloats(n, single, double) }
	return op.Operator{Name: name, MinIn: 1, Build: anyType(build)}
}

func ofFloats[R, S tensor.Element](
	n *op.Node, single func([]R, []float32), double func([]S, []float64),
) op.Func {
	if wantFloats(n); n.Type(0) == tensor.Float32 {
		return mapped(single)
	}
	return mapped(double)
}

func mapped[R, T tensor.Element](f func(dst []R, x []T)) op.Func {
	return func(c *op.Call) error {
		dst, err := op.Overwrite[R](c, 0, c.Input(0).Shape())
		if err != nil {
			return err
		}
		return array.Map(c, dst, tensor.Data[T](c.Input(0)), f)
	}
}

func each[T any](f func(T) T) func(dst, x []T) {
	return func(dst, x []T) {
		for i, v := range x {
			dst[i] = f(v)
		}
	}
}

// widened applies a function of float64, and rounds its result.
func widened(f func(float64) float64) func(dst, x []float32) {
	return each(func(v float32) float32 { return float32(f(float64(v))) })
}

func (numbers[T]) unary(n *op.Node) op.Func {
	switch n.Op {
	case "Abs":
		return mapped(abs[T])
	case "Neg":
		return mapped(negate[T])
	case "Sign":
		return mapped(each(sign[T]))
	}
	return mapped(faster(kernel.Relu, each(func(v T) T { return max(v, 0) })))
}

func abs[T tensor.Number](dst, x []T) {
	for i, v := range x {
		if v <= 0 {
			v = 0 - v // +0 for either zero
		}
		dst[i] = v
	}
}

func negate[T tensor.Number](dst, x []T) {
	for i, v := range x {
		dst[i] = -v
	}
}

func sign[T tensor.Number](v T) T {
	var zero T
	switch {
	case v > 0:
		return 1
	case v < 0:
		return zero - 1
	case v == 0:
		return 0
	}
	return v
}

func reciprocal[T tensor.Float](dst, x []T) {
	for i, v := range x {
		dst[i] = 1 / v
	}
}

func isNaN[T tensor.Float](dst []bool, x []T) {
	for i, v := range x {
		dst[i] = v != v
	}
}

func leakyRelu[T tensor.Float](alpha T) func(dst, x []T) {
	return func(dst, x []T) {
		for i, v := range x {
			if v < 0 {
				v *= alpha
			}
			dst[i] = v
		}
	}
}

func hardSigmoid[T tensor.Float](alpha, beta T) func(dst, x []T) {
	return func(dst, x []T) {
		for i, v := range x {
			dst[i] = clamp(T(v*alpha)+beta, 0, 1)
		}
	}
}

func hardSwish[T tensor.Float](dst, x []T) {
	for i, v := range x {
		dst[i] = v * clamp(T(v*(1.0/6))+0.5, 0, 1)
	}
}

// clamp returns hi if lo is greater. NaN stays, and is no bound.
func clamp[T cmp.Ordered](v, lo, hi T) T {
	if v < lo {
		v = lo
	}
	if v > hi {
		v = hi
	}
	return v
}

func (numbers[T]) clip(n *op.Node) op.Func {
	wantOneType(n)
	least, most := array.Bounds[T]()
	if n.Has("min") || n.Has("max") {
		wantFloats(n)
		least, most = T(n.Float("min", -math.MaxFloat32)), T(n.Float("max", math.MaxFloat32))
	}
	return func(c *op.Call) error {
		lo, err1 := scalar(c, 1, least)
		hi, err2 := scalar(c, 2, most)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		return mapped(func(dst, x []T) {
			for i, v := range x {
				dst[i] = clamp(v, lo, hi)
			}
		})(c)
	}
}

func castType(n *op.Node) []tensor.Type {
	if n.Int("to", 0) == op.Float16 && n.V2() {
		return []tensor.Type{tensor.Float32}
	}
	to, err := op.Type(int64(n.Int("to", 0)))
	n.Fail(err)
	return []tensor.Type{to}
}

func cast(n *op.Node) op.Func {
	to := n.Outputs[0].Type
	if n.Int("to", 0) == op.Float16 {
		return castToFloat16
	}
	if to == n.Type(0) {
		return identity
	}
	return func(c *op.Call) error {
		dst, err := c.Output(0, to, c.Input(0).Shape())
		if err != nil {
			return err
		}
		return array.Convert(c, dst, c.Input(0))
	}
}

func castToFloat16(c *op.Call) error {
	x, err1 := array.As[float64](c, c.Input(0))
	dst, err2 := op.Make[float32](c, 0, c.Input(0).Shape())
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	return array.Map(c, dst, x, func(dst []float32, x []float64) {
		for i, v := range x {
			dst[i] = kernel.RoundToFloat16(v)
		}
	})
}
