package standard

import (
	"errors"
	"math"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var activations = op.SinceV2(
	activation("Elu", "alpha", func(n *op.Node) curve { return selu(attr(n, "alpha", 1), 1) }),
	activation("Selu", "alpha gamma", func(n *op.Node) curve {
		return selu(attr(n, "alpha", 1.67326319217681884765625),
			attr(n, "gamma", 1.05070102214813232421875))
	}),
	activation("Celu", "alpha", celu),
	activation("Mish", "", func(*op.Node) curve {
		return func(x float64) float64 { return x * kernel.Tanh64(kernel.Softplus64(x)) }
	}),
	activation("Swish", "alpha", func(n *op.Node) curve {
		alpha := attr(n, "alpha", 1)
		return func(x float64) float64 { return x * kernel.Sigmoid64(float64(alpha*x)) }
	}),
	activation("Softsign", "", func(*op.Node) curve {
		return func(x float64) float64 { return x / (1 + math.Abs(x)) }
	}),
	activation("ThresholdedRelu", "alpha", thresholdedRelu),
	activation("Shrink", "bias lambd", shrink),
	op.Operator{Name: "PRelu", Since: 7, MinIn: 2, Build: anyType(func(n *op.Node) op.Func {
		wantOneType(n)
		if wantFloats(n); n.Type(0) == tensor.Float32 {
			return pairs(prelu[float32]).run
		}
		return pairs(prelu[float64]).run
	})},
	op.Operator{
		Name: "IsInf", Since: 10, MinIn: 1, Attrs: "detect_negative detect_positive",
		Results: bools, Build: anyType(func(n *op.Node) op.Func {
			return ofFloats(n, isInf[float32](n), isInf[float64](n))
		}),
	},
)

// A curve is an activation function. For float32 its result is rounded once.
type curve func(x float64) float64

func activation(name, attrs string, read func(*op.Node) curve) op.Operator {
	build := func(n *op.Node) op.Func {
		f := read(n)
		return ofFloats(n, widened(f), each(f))
	}
	return op.Operator{Name: name, Since: 6, MinIn: 1, Attrs: attrs, Build: anyType(build)}
}

func attr(n *op.Node, name string, otherwise float32) float64 {
	return float64(n.Float(name, otherwise))
}

func selu(alpha, gamma float64) curve {
	return func(x float64) float64 {
		if x < 0 {
			x = alpha * kernel.Expm164(x)
		}
		return gamma * x
	}
}

func celu(n *op.Node) curve {
	alpha := attr(n, "alpha", 1)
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

func thresholdedRelu(n *op.Node) curve {
	alpha := attr(n, "alpha", 1)
	return func(x float64) float64 {
		if x > alpha {
			return x
		}
		return 0
	}
}

func shrink(n *op.Node) curve {
	bias, lambda := attr(n, "bias", 0), attr(n, "lambd", 0.5)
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
