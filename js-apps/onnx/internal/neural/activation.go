package neural

import (
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// A lineFunc computes dst from x, which may be the same. It may overwrite its third argument, of
// their length.
type lineFunc[T any] func(dst, x, room []T)

func buildSoftmax(n *op.Node) (op.Func, error) {
	if n.Type(0) == tensor.Float64 {
		return buildAlongAxis(n, func(dst, x, buf []float64) {
			shiftedExp(dst, x, buf)
			sum := kernel.Sum64(buf)
			for i, e := range buf {
				dst[i] = e / sum
			}
		}), nil
	}
	return buildAlongAxis(n, func(dst, x, _ []float32) { kernel.Softmax(dst, x) }), nil
}

func buildLogSoftmax(n *op.Node) (op.Func, error) {
	if n.Type(0) == tensor.Float64 {
		return buildAlongAxis(n, func(dst, x, buf []float64) {
			shiftedExp(dst, x, buf)
			log := logOfSum(dst, buf, kernel.Sum64)
			for i := range dst {
				dst[i] -= log
			}
		}), nil
	}
	return buildAlongAxis(n, func(dst, x, buf []float32) {
		_, hi := kernel.MinMax(x)
		kernel.SubScalar(dst, x, hi)
		kernel.Exp(buf, dst)
		kernel.SubScalar(dst, dst, logOfSum(dst, buf, kernel.Sum))
	}), nil
}

// logOfSum returns the logarithm of the sum of exp. It adds the 1 of the first maximum last, so
// that small terms are not lost beside it.
func logOfSum[T tensor.Float](shifted, exp []T, sum func([]T) T) T {
	if top := slices.Index(shifted, 0); top >= 0 { // else the sum is NaN
		exp[top] = 0
	}
	return T(kernel.Log1p64(float64(sum(exp))))
}

// shiftedExp sets shifted to x less its maximum, and exp to the exponentials of that.
func shiftedExp(shifted, x, exp []float64) {
	hi := slices.Max(x)
	for i, v := range x {
		shifted[i] = v - hi
		exp[i] = kernel.Exp64(shifted[i])
	}
}

// buildAlongAxis applies f to each line along the node's axis. Before opset 13 a line has all axes
// from that one on.
func buildAlongAxis[T tensor.Float](n *op.Node, f lineFunc[T]) op.Func {
	n.RequireType(0, tensor.Float32, tensor.Float64)
	flat, axis := n.Opset < 13, n.Int("axis", -1)
	if flat {
		axis = n.Int("axis", 1)
	}
	return func(c *op.Call) error {
		shape, x := c.Input(0).Shape(), tensor.Data[T](c.Input(0))
		axis, err := op.NormalizeAxis(axis, len(shape))
		if err != nil {
			return err
		}
		size, inner := shape[axis], shape[axis+1:].Product()
		if flat {
			size, inner = size*inner, 1
		}
		out, err := op.MakeOutputInPlace[T](c, 0, shape)
		if err != nil || len(out) == 0 {
			return err
		}
		return applyToLines(c, out, x, size, inner, f)
	}
}

// applyToLines applies f to lines of size elements that are inner apart.
func applyToLines[T tensor.Float](c *op.Call, out, x []T, size, inner int, f lineFunc[T]) error {
	scratch, err := newWorkerScratch[T](c, 2, size)
	if err != nil {
		return err
	}
	return parallelFor(c, len(x)/size, size, func(worker, i int) {
		line, buf := scratch.forWorker(worker)[:size], scratch.forWorker(worker)[size:]
		if inner == 1 {
			f(out[i*size:][:size], x[i*size:][:size], buf)
			return
		}
		first := i/inner*inner*size + i%inner
		for j := range line {
			line[j] = x[first+j*inner]
		}
		f(line, line, buf)
		for j, v := range line {
			out[first+j*inner] = v
		}
	})
}

func buildGelu(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.Float32, tensor.Float64)
	switch tanh := enumAttr(n, "approximate", "none", "tanh") == "tanh"; {
	case tanh && n.Type(0) == tensor.Float32:
		return elementwiseFunc(geluTanh(kernel.Sigmoid)), nil
	case tanh:
		return elementwiseFunc(geluTanh(mapFloat64(kernel.Sigmoid64))), nil
	case n.Type(0) == tensor.Float32:
		return elementwiseFunc(kernel.Gelu), nil
	}
	return elementwiseFunc(mapFloat64(func(x float64) float64 {
		return x * (kernel.Erf64(x/math.Sqrt2) + 1) * 0.5
	})), nil
}

func mapFloat64(f func(float64) float64) func(dst, x []float64) {
	return func(dst, x []float64) {
		for i, v := range x {
			dst[i] = f(v)
		}
	}
}

// geluTanh computes x (1 + tanh u) / 2 as x sigmoid(2u), which loses no digits for negative x.
func geluTanh[T tensor.Float](sigmoid func(dst, x []T)) func(dst, x []T) {
	return func(dst, x []T) {
		buf := make([]T, 256)
		for at := 0; at < len(x); at += len(buf) {
			t := buf[:min(len(x)-at, len(buf))]
			for i, v := range x[at:][:len(t)] {
				t[i] = (v + T(v*v*v*0.044715)) * (2 * math.Sqrt2 / math.SqrtPi)
			}
			sigmoid(t, t)
			for i, v := range t {
				dst[at+i] = x[at+i] * v
			}
		}
	}
}

func elementwiseFunc[T tensor.Float](f func(dst, x []T)) op.Func {
	return func(c *op.Call) error {
		x := tensor.Data[T](c.Input(0))
		out, err := op.MakeOutputInPlace[T](c, 0, c.Input(0).Shape())
		if err != nil {
			return err
		}
		return c.ParallelRanges(len(x), 1, func(_, from, to int) { f(out[from:to], x[from:to]) })
	}
}
