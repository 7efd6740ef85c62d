package standard

import (
	"cmp"
	"math"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var unaryOperators = []op.Operator{
	{Name: "Abs", MinIn: 1, Build: buildByType(numericBuilder.buildUnary)},
	{Name: "Neg", MinIn: 1, Build: buildByType(numericBuilder.buildUnary)},
	{Name: "Sign", MinIn: 1, Build: buildByType(numericBuilder.buildUnary)},
	{Name: "Relu", MinIn: 1, Build: buildByType(numericBuilder.buildUnary)},
	{Name: "Clip", MinIn: 1, MaxIn: 3, Attrs: "min max", Build: buildByType(numericBuilder.buildClip)},
	floatOperator("Ceil", viaFloat64(math.Ceil), mapEach(math.Ceil)),
	floatOperator("Floor", viaFloat64(math.Floor), mapEach(math.Floor)),
	floatOperator("Round", viaFloat64(math.RoundToEven), mapEach(math.RoundToEven)),
	floatOperator("Reciprocal", reciprocal[float32], reciprocal[float64]),
	floatOperator("Sqrt", kernel.Sqrt, mapEach(math.Sqrt)),
	floatOperator("Exp", kernel.Exp, mapEach(kernel.Exp64)),
	floatOperator("Log", kernel.Log, mapEach(kernel.Log64)),
	floatOperator("Erf", kernel.Erf, mapEach(kernel.Erf64)),
	floatOperator("Tanh", kernel.Tanh, mapEach(kernel.Tanh64)),
	floatOperator("Sigmoid", kernel.Sigmoid, mapEach(kernel.Sigmoid64)),
	floatOperator("Softplus", kernel.Softplus, mapEach(kernel.Softplus64)),
	floatOperator("Sin", kernel.Sin, mapEach(kernel.Sin64)),
	floatOperator("Cos", kernel.Cos, mapEach(kernel.Cos64)),
	floatOperator("HardSwish", hardSwish[float32], hardSwish[float64]),
	{Name: "HardSigmoid", MinIn: 1, Attrs: "alpha beta", Build: buildAnyType(func(n *op.Node) op.Func {
		alpha, beta := n.Float("alpha", 0.2), n.Float("beta", 0.5)
		return buildFloatMap(n, hardSigmoid(alpha, beta),
			hardSigmoid(float64(alpha), float64(beta)))
	})},
	{Name: "LeakyRelu", MinIn: 1, Attrs: "alpha", Build: buildAnyType(func(n *op.Node) op.Func {
		alpha := n.Float("alpha", 0.01)
		return buildFloatMap(n, leakyRelu(alpha), leakyRelu(float64(alpha)))
	})},
	{Name: "IsNaN", MinIn: 1, Results: boolResults, Build: buildAnyType(func(n *op.Node) op.Func {
		return buildFloatMap(n, isNaN[float32], isNaN[float64])
	})},
	{Name: "Not", MinIn: 1, Build: buildAnyType(func(n *op.Node) op.Func {
		n.RequireType(0, tensor.Bool)
		return elementwiseFunc(mapEach(func(v bool) bool { return !v }))
	})},
	{
		Name: "Cast", MinIn: 1, Attrs: "to saturate round_mode", Results: inferCastType,
		Build: buildAnyType(buildCast),
	},
	{
		Name: "CastLike", MinIn: 2, Attrs: "saturate round_mode", Results: resultsLikeInput(1),
		Build: buildAnyType(buildCast),
	},
}

func floatOperator(
	name string, single func(dst, x []float32), double func(dst, x []float64),
) op.Operator {
	build := func(n *op.Node) op.Func { return buildFloatMap(n, single, double) }
	return op.Operator{Name: name, MinIn: 1, Build: buildAnyType(build)}
}

func buildFloatMap[R, S tensor.Element](
	n *op.Node, single func([]R, []float32), double func([]S, []float64),
) op.Func {
	if requireFloats(n); n.Type(0) == tensor.Float32 {
		return elementwiseFunc(single)
	}
	return elementwiseFunc(double)
}

func elementwiseFunc[R, T tensor.Element](f func(dst []R, x []T)) op.Func {
	return func(c *op.Call) error {
		dst, err := op.MakeOutputInPlace[R](c, 0, c.Input(0).Shape())
		if err != nil {
			return err
		}
		return array.Map(c, dst, tensor.Data[T](c.Input(0)), f)
	}
}

func mapEach[T any](f func(T) T) func(dst, x []T) {
	return func(dst, x []T) {
		for i, v := range x {
			dst[i] = f(v)
		}
	}
}

// viaFloat64 applies a function of float64, and rounds its result.
func viaFloat64(f func(float64) float64) func(dst, x []float32) {
	return mapEach(func(v float32) float32 { return float32(f(float64(v))) })
}

func (typedBuilder[T]) buildUnary(n *op.Node) op.Func {
	switch n.Op {
	case "Abs":
		return elementwiseFunc(abs[T])
	case "Neg":
		return elementwiseFunc(negate[T])
	case "Sign":
		return elementwiseFunc(mapEach(sign[T]))
	}
	return elementwiseFunc(kernelOrGeneric(kernel.Relu, mapEach(func(v T) T { return max(v, 0) })))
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

func (typedBuilder[T]) buildClip(n *op.Node) op.Func {
	requireSameType(n)
	least, most := array.TypeBounds[T]()
	if n.HasAttr("min") || n.HasAttr("max") {
		requireFloats(n)
		least, most = T(n.Float("min", -math.MaxFloat32)), T(n.Float("max", math.MaxFloat32))
	}
	return func(c *op.Call) error {
		lo, err1 := scalarInput(c, 1, least)
		hi, err2 := scalarInput(c, 2, most)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		return elementwiseFunc(func(dst, x []T) {
			for i, v := range x {
				dst[i] = clamp(v, lo, hi)
			}
		})(c)
	}
}

func inferCastType(n *op.Node) []tensor.Type {
	if n.Int("to", 0) == op.Float16 && n.V2() {
		return []tensor.Type{tensor.Float32}
	}
	to, err := op.ElementType(int64(n.Int("to", 0)))
	n.Fail(err)
	return []tensor.Type{to}
}

func buildCast(n *op.Node) op.Func {
	to := n.Outputs[0].Type
	if n.Int("to", 0) == op.Float16 {
		return runCastToFloat16
	}
	if to == n.Type(0) {
		return runIdentity
	}
	return func(c *op.Call) error {
		dst, err := c.NewOutput(0, to, c.Input(0).Shape())
		if err != nil {
			return err
		}
		return array.Convert(c, dst, c.Input(0))
	}
}

func runCastToFloat16(c *op.Call) error {
	x, err1 := array.As[float64](c, c.Input(0))
	dst, err2 := op.MakeOutput[float32](c, 0, c.Input(0).Shape())
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	return array.Map(c, dst, x, func(dst []float32, x []float64) {
		for i, v := range x {
			dst[i] = kernel.RoundToFloat16(v)
		}
	})
}
