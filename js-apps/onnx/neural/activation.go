package neural

import (
	"math"
	"slices"

	"concordat/js-apps/onnx/kernel"
	"concordat/js-apps/onnx/op"
	"concordat/js-apps/onnx/tensor"
)

// A lineFunc computes dst from x, which may be the same. It may overwrite room, of their length.
type lineFunc[T any] func(dst, x, room []T)

func buildSoftmax(n *op.Node) (op.Func, error) {
	if n.Type(0) == tensor.Float64 {
		return alongAxis(n, func(dst, x, room []float64) {
			sum := exponentials(dst, x, room)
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
			log := kernel.Log64(exponentials(dst, x, room))
			for i := range dst {
				dst[i] -= log
			}
		}), nil
	}
	return alongAxis(n, func(dst, x, room []float32) {
		_, hi := kernel.Range(x)
		kernel.SubScalar(dst, x, hi)
		kernel.Exp(room, dst)
		kernel.SubScalar(dst, dst, kernel.Log32(kernel.Sum(room)))
	}), nil
}

// exponentials sets shifted to x less its maximum, and exp to the exponentials of that. It returns
// their sum.
func exponentials(shifted, x, exp []float64) float64 {
	hi := slices.Max(x)
	for i, v := range x {
		shifted[i] = v - hi
		exp[i] = kernel.Exp64(shifted[i])
	}
	return kernel.Sum64(exp)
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
	n.Want(0, tensor.Float32)
	if choice(n, "approximate", "none", "tanh") == "tanh" {
		return elementwise(geluTanh), nil
	}
	return elementwise(kernel.Gelu), nil
}

func geluTanh(dst, x []float32) {
	var room [256]float32
	for ; len(x) > 0; dst, x = dst[min(len(x), len(room)):], x[min(len(x), len(room)):] {
		t := room[:min(len(x), len(room))]
		for i := range t {
			v := x[i]
			t[i] = (v + float32(v*v*v*0.044715)) * (math.Sqrt2 / math.SqrtPi)
		}
		kernel.Tanh(t, t)
		for i, v := range t {
			dst[i] = x[i] * (v + 1) * 0.5
		}
	}
}

func elementwise(f func(dst, x []float32)) op.Func {
	return func(c *op.Call) error {
		x := floats(c, 0)
		out, err := op.Overwrite[float32](c, 0, c.Input(0).Shape())
		if err != nil {
			return err
		}
		return spread(c, len(x), 1, func(_, from, to int) { f(out[from:to], x[from:to]) })
	}
}
