package standard

import (
	"errors"
	"math"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var activationOperators = op.SinceV2(
	activationOperator("Elu", "alpha", func(n *op.Node) activationFunc {
		return newSelu(float64Attr(n, "alpha", 1), 1)
	}),
	activationOperator("Selu", "alpha gamma", func(n *op.Node) activationFunc {
		return newSelu(float64Attr(n, "alpha", 1.67326319217681884765625),
			float64Attr(n, "gamma", 1.05070102214813232421875))
	}),
	activationOperator("Celu", "alpha", buildCelu),
	activationOperator("Mish", "", func(*op.Node) activationFunc {
		return func(x float64) float64 { return x * kernel.Tanh64(kernel.Softplus64(x)) }
	}),
	activationOperator("Swish", "alpha", func(n *op.Node) activationFunc {
		alpha := float64Attr(n, "alpha", 1)
		return func(x float64) float64 { return x * kernel.Sigmoid64(float64(alpha*x)) }
	}),
	activationOperator("Softsign", "", func(*op.Node) activationFunc {
		return func(x float64) float64 { return x / (1 + math.Abs(x)) }
	}),
	activationOperator("ThresholdedRelu", "alpha", buildThresholdedRelu),
	activationOperator("Shrink", "bias lambd", buildShrink),
	op.Operator{Name: "PRelu", Since: 7, MinIn: 2, Build: buildAnyType(func(n *op.Node) op.Func {
		requireSameType(n)
		if requireFloats(n); n.Type(0) == tensor.Float32 {
			return newBinaryOp(prelu[float32]).run
		}
		return newBinaryOp(prelu[float64]).run
	})},
	op.Operator{
		Name: "IsInf", Since: 10, MinIn: 1, Attrs: "detect_negative detect_positive",
		Results: boolResults, Build: buildAnyType(func(n *op.Node) op.Func {
			return buildFloatMap(n, isInf[float32](n), isInf[float64](n))
		}),
	},
)

// An activationFunc is an activation function. For float32 its result is rounded once.
type activationFunc func(x float64) float64

func activationOperator(name, attrs string, read func(*op.Node) activationFunc) op.Operator {
	build := func(n *op.Node) op.Func {
		f := read(n)
		return buildFloatMap(n, viaFloat64(f), mapEach(f))
	}
	return op.Operator{Name: name, Since: 6, MinIn: 1, Attrs: attrs, Build: buildAnyType(build)}
}

func float64Attr(n *op.Node, name string, otherwise float32) float64 {
	return float64(n.Float(name, otherwise))
}

func newSelu(alpha, gamma float64) activationFunc {
	return func(x float64) float64 {
		if x < 0 {
			x = alpha * kernel.Expm164(x)
		}
		return gamma * x
	}
}

func buildCelu(n *op.Node) activationFunc {
	alpha := float64Attr(n, "alpha", 1)
	if !(alpha > 0) {
		n.Fail(errors.New("alpha must be positive"))
	}
	return func(x float64) float64 {
		if x < 0 {
			return alpha * kernel.Expm164(x/alpha)
		}
		return x
	}
}

func buildThresholdedRelu(n *op.Node) activationFunc {
	alpha := float64Attr(n, "alpha", 1)
	return func(x float64) float64 {
		if x > alpha {
			return x
		}
		return 0
	}
}

func buildShrink(n *op.Node) activationFunc {
	bias, lambda := float64Attr(n, "bias", 0), float64Attr(n, "lambd", 0.5)
	return func(x float64) float64 {
		switch {
		case x < -lambda:
			return x + bias
		case x > lambda:
			return x - bias
		}
		return 0
	}
}

func prelu[T tensor.Float](x, slope T) T {
	if x < 0 {
		return x * slope
	}
	return x
}

func isInf[T tensor.Float](n *op.Node) func(dst []bool, x []T) {
	negative, positive := n.Bool("detect_negative", true), n.Bool("detect_positive", true)
	return func(dst []bool, x []T) {
		for i, v := range x {
			dst[i] = negative && math.IsInf(float64(v), -1) || positive && math.IsInf(float64(v), 1)
		}
	}
}
