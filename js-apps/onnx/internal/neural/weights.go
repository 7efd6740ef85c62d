package neural

import (
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// A layout says how the right sides of products lie in a tensor: count matrices of k rows and n
// columns, each row by row, or column by column if it is transposed.
type layout struct {
	count, k, n int
	transposed  bool
}

func (l layout) strides() (row, col int) {
	if l.transposed {
		return 1, l.k
	}
	return l.n, 1
}

// weights are packed right sides.
type weights struct {
	layout
	data []float32
}

func (w weights) matrix(i int) kernel.Matrix {
	return kernel.Packed(w.data[i*kernel.PackedLen(w.k, w.n):], w.k, w.n)
}

// only returns one of the matrices.
func (w weights) only(i int) weights {
	w.count, w.data = 1, w.data[i*kernel.PackedLen(w.k, w.n):]
	return w
}

// apply sets out to a w + bias, for one matrix and some rows of a.
func (w weights) apply(c *op.Call, out, a []float32, rows int, bias []float32) error {
	return product{grid: grid{1, rows, w.k, w.n}}.multiply(c, out, a, w, bias)
}

// pack packs input i for this run.
func (l layout) pack(c *op.Call, i int) (weights, error) {
	size := kernel.PackedLen(l.k, l.n)
	data, err := op.Scratch[float32](c, l.count, size)
	if err != nil || len(data) == 0 {
		return weights{l, data}, err
	}
	rowStride, colStride := l.strides()
	src := floats(c, i)
	return weights{l, data}, each(c, l.count, size, func(_, j int) {
		kernel.Pack(data[j*size:], src[j*l.k*l.n:], l.k, l.n, rowStride, colStride)
	})
}

// load packs constant input i while the model is loaded, and takes it. It reads 16 rows or
// columns at a time, so the original is never in memory as a whole.
func (l layout) load(n *op.Node, i int) (*weights, error) {
	lines, length := l.k, l.n
	if l.transposed {
		lines, length = l.n, l.k
	}
	size := l.count * kernel.PackedLen(l.k, l.n)
	if err := n.Reserve(4 * int64(size)); err != nil {
		return nil, err
	}
	n.Take(i)
	w := &weights{l, make([]float32, size)}
	if size == 0 {
		return w, nil
	}
	room := min(lines, kernel.Panel) * length
	if err := n.Borrow(4 * int64(room)); err != nil {
		return nil, err
	}
	buffer := make([]float32, room)
	for j := range l.count {
		for from := 0; from < lines; from += kernel.Panel {
			to := min(lines, from+kernel.Panel)
			piece := buffer[:(to-from)*length]
			if err := op.Read(n.Constant(i), (j*lines+from)*length, piece); err != nil {
				return nil, err
			}
			if l.transposed {
				w.matrix(j).Columns(from, to).SetColumns(piece, length)
			} else {
				w.matrix(j).SetRows(from, to, piece, length)
			}
		}
	}
	return w, nil
}

// A right is the right side of a product, which is packed once if it is a constant.
type right[W any] struct {
	input  int
	shape  tensor.Shape // of a constant
	packed *W
}

func (r right[W]) shapeIn(c *op.Call) tensor.Shape {
	if r.packed != nil {
		return r.shape
	}
	return c.Input(r.input).Shape()
}

// get returns what was packed at load, or else packs the input.
func (r right[W]) get(c *op.Call, pack func(c *op.Call, input int) (W, error)) (W, error) {
	if r.packed != nil {
		return *r.packed, nil
	}
	return pack(c, r.input)
}

// loadRight prepares input 1, whose layout follows from its shape.
func loadRight(n *op.Node, layoutOf func(tensor.Shape) (layout, error)) (right[weights], error) {
	return loadInput(n, 1, layoutOf)
}

// loadInput is loadRight for any input.
func loadInput(
	n *op.Node, i int, layoutOf func(tensor.Shape) (layout, error),
) (right[weights], error) {
	r := right[weights]{input: i}
	constant := n.Constant(i)
	if constant == nil || constant.Type != tensor.Float32 {
		return r, nil
	}
	l, err := layoutOf(constant.Shape)
	if err == nil {
		r.shape = constant.Shape
		r.packed, err = l.load(n, i)
	}
	markDense(n, constant.Shape)
	return r, err
}

// markDense says that a node needs the vector kernels if it has more weights than a linear model
// or a small perceptron.
func markDense(n *op.Node, weights tensor.Shape) {
	const few = 1 << 16
	n.Dense = n.Dense || weights.Product() > few
}

// intMatrixSize bounds the bytes of a kernel.IntMatrix without its elements.
const intMatrixSize = 80

// packInts packs bytes. There are no zero points, or one, or they repeat with the columns.
func (l layout) packInts(b, zero *tensor.Tensor, reserve func(int64) error,
	alloc func(int) ([]int32, error)) ([]kernel.IntMatrix, error) {
	if err := reserve(int64(l.count) * intMatrixSize); err != nil {
		return nil, err
	}
	if b.Type() == tensor.Int8 {
		return packInts(l, tensor.Data[int8](b), tensor.Data[int8](zero), alloc)
	}
	return packInts(l, tensor.Data[uint8](b), tensor.Data[uint8](zero), alloc)
}

func packInts[T int8 | uint8](l layout, data, zero []T,
	alloc func(int) ([]int32, error)) (all []kernel.IntMatrix, err error) {
	all = make([]kernel.IntMatrix, l.count)
	for i := 0; i < l.count && err == nil; i++ {
		b := kernel.Ints[T]{K: l.k, N: l.n, Data: data[i*l.k*l.n:], Zero: zero}
		b.RowStride, b.ColStride = l.strides()
		if len(zero) > 1 {
			b.Zero = row(zero, i, l.n)
		}
		all[i], err = b.Pack(alloc)
	}
	return all, err
}
