package neural

import (
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// A lineFunc computes dst from x, which may be the same. It may overwrite room, of their length.
type lineFunc[T any] func(dst, x, room []T)

func buildSoftmax(n *op.Node) (op.Func, error) {
	if n.Type(0) == tensor.Float64 {
		return alongAxis(n, func(dst, x, room []float64) {
			exponentials(dst, x, room)
			sum := kernel.Sum64(room)
			for i, e := range room {
				dst[i] = e / sum
			}
		}), nil
	}
	return alongAxis(n, func(dst, x, _ []float32) { kernel.Softmax(dst, x) }), nil
}

func buildLogSoftmax(n *op.Node) (op.Func, error) {
	if n.Type(0) == tensor.Float64 {
		return alongAxis(n, func(dst, x, room []float64) {
			exponentials(dst, x, room)
			log := logOfSum(dst, room, kernel.Sum64)
			for i := range dst {
				dst[i] -= log
			}
		}), nil
	}
	return alongAxis(n, func(dst, x, room []float32) {
		_, hi := kernel.Range(x)
		kernel.SubScalar(dst, x, hi)
		kernel.Exp(room, dst)
		kernel.SubScalar(dst, dst, logOfSum(dst, room, kernel.Sum))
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

// exponentials sets shifted to x less its maximum, and exp to the exponentials of that.
func exponentials(shifted, x, exp []float64) {
	hi := slices.Max(x)
	for i, v := range x {
		shifted[i] = v - hi
		exp[i] = kernel.Exp64(shifted[i])
	}
}

// alongAxis applies f to each line along the node's axis. Before opset 13 a line has all axes from
// that one on.
func alongAxis[T tensor.Float](n *op.Node, f lineFunc[T]) op.Func {
	n.Want(0, tensor.Float32, tensor.Float64)
	flat, axis := n.Opset < 13, n.Int("axis", -1)
	if flat {
		axis = n.Int("axis", 1)
	}
	return func(c *op.Call) error {
		shape, x := c.Input(0).Shape(), tensor.Data[T](c.Input(0))
		axis, err := op.Axis(axis, len(shape))
		if err != nil {
			return err
		}
		size, inner := shape[axis], shape[axis+1:].Product()
		if flat {
			size, inner = size*inner, 1
		}
		out, err := op.Overwrite[T](c, 0, shape)
		if err != nil || len(out) == 0 {
			return err
		}
		return lines(c, out, x, size, inner, f)
	}
}

// lines applies f to lines of size elements that are inner apart.
func lines[T tensor.Float](c *op.Call, out, x []T, size, inner int, f lineFunc[T]) error {
	scratch, err := newRooms[T](c, 2, size)
	if err != nil {
		return err
	}
	return each(c, len(x)/size, size, func(worker, i int) {
		line, room := scratch.of(worker)[:size], scratch.of(worker)[size:]
		if inner == 1 {
			f(out[i*size:][:size], x[i*size:][:size], room)
			return
		}
		first := i/inner*inner*size + i%inner
		for j := range line {
			line[j] = x[first+j*inner]
		}
		f(line, line, room)
		for j, v := range line {
			out[first+j*inner] = v
		}
	})
}

func buildGelu(n *op.Node) (op.Func, error) {
	n.Want(0, tensor.Float32, tensor.Float64)
	switch tanh := choice(n, "approximate", "none", "tanh") == "tanh"; {
	case tanh && n.Type(0) == tensor.Float32:
		return elementwise(geluTanh(kernel.Sigmoid)), nil
	case tanh:
		return elementwise(geluTanh(mapping(kernel.Sigmoid64))), nil
	case n.Type(0) == tensor.Float32:
		return elementwise(kernel.Gelu), nil
	}
	return elementwise(mapping(func(x float64) float64 {
		return x * (kernel.Erf64(x/math.Sqrt2) + 1) * 0.5
	})), nil
}

func mapping(f func(float64) float64) func(dst, x []float64) {
	return func(dst, x []float64) {
		for i, v := range x {
			dst[i] = f(v)
		}
	}
}

// geluTanh computes x (1 + tanh u) / 2 as x sigmoid(2u), which loses no digits for negative x.
func geluTanh[T tensor.Float](sigmoid func(dst, x []T)) func(dst, x []T) {
	return func(dst, x []T) {
		room := make([]T, 256)
		for at := 0; at < len(x); at += len(room) {
			t := room[:min(len(x)-at, len(room))]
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

func elementwise[T tensor.Float](f func(dst, x []T)) op.Func {
	return func(c *op.Call) error {
		x := tensor.Data[T](c.Input(0))
		out, err := op.Overwrite[T](c, 0, c.Input(0).Shape())
		if err != nil {
			return err
		}
		return c.Spread(len(x), 1, func(_, from, to int) { f(out[from:to], x[from:to]) })
	}
}
