package neural

import (
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// A weightLayout says how the right sides of products lie in a tensor: count matrices of k rows and
// n columns, each row by row, or column by column if it is transposed.
type weightLayout struct {
	count, k, n int
	transposed  bool
}

func (l weightLayout) strides() (row, col int) {
	if l.transposed {
		return 1, l.k
	}
	return l.n, 1
}

// packedMatrices are packed right sides.
type packedMatrices struct {
	weightLayout
	data []float32
}

func (w packedMatrices) matrixAt(i int) kernel.Matrix {
	return kernel.Packed(w.data[i*kernel.PackedLen(w.k, w.n):], w.k, w.n)
}

// selectMatrix returns one of the matrices.
func (w packedMatrices) selectMatrix(i int) packedMatrices {
	w.count, w.data = 1, w.data[i*kernel.PackedLen(w.k, w.n):]
	return w
}

// multiplyRows sets out to a w + bias, for one matrix and some rows of a.
func (w packedMatrices) multiplyRows(c *op.Call, out, a []float32, rows int, bias []float32) error {
	return matMulPlan{tileGrid: tileGrid{1, rows, w.k, w.n}}.multiplyFloats(c, out, a, w, bias)
}

// packInput packs input i for this run.
func (l weightLayout) packInput(c *op.Call, i int) (packedMatrices, error) {
	size := kernel.PackedLen(l.k, l.n)
	data, err := op.Scratch[float32](c, l.count, size)
	if err != nil || len(data) == 0 {
		return packedMatrices{l, data}, err
	}
	rowStride, colStride := l.strides()
	src := floatInput(c, i)
	return packedMatrices{l, data}, parallelFor(c, l.count, size, func(_, j int) {
		kernel.Pack(data[j*size:], src[j*l.k*l.n:], l.k, l.n, rowStride, colStride)
	})
}

// packConstant packs constant input i while the model is loaded, and takes it. It reads 16 rows or
// columns at a time, so the original is never in memory as a whole.
func (l weightLayout) packConstant(n *op.Node, i int) (*packedMatrices, error) {
	lines, length := l.k, l.n
	if l.transposed {
		lines, length = l.n, l.k
	}
	size := l.count * kernel.PackedLen(l.k, l.n)
	if err := n.Reserve(4 * int64(size)); err != nil {
		return nil, err
	}
	n.ConsumeInput(i)
	w := &packedMatrices{l, make([]float32, size)}
	if size == 0 {
		return w, nil
	}
	bufferLen := min(lines, kernel.Panel) * length
	if err := n.ReserveTemporary(4 * int64(bufferLen)); err != nil {
		return nil, err
	}
	buffer := make([]float32, bufferLen)
	for j := range l.count {
		for from := 0; from < lines; from += kernel.Panel {
			to := min(lines, from+kernel.Panel)
			piece := buffer[:(to-from)*length]
			if err := op.ReadConstant(n.Constant(i), (j*lines+from)*length, piece); err != nil {
				return nil, err
			}
			if l.transposed {
				w.matrixAt(j).Columns(from, to).SetColumns(piece, length)
			} else {
				w.matrixAt(j).SetRows(from, to, piece, length)
			}
		}
	}
	return w, nil
}

// A rightOperand is the right side of a product, which is packed once if it is a constant.
type rightOperand[W any] struct {
	input  int
	shape  tensor.Shape // of a constant
	packed *W
}

func (r rightOperand[W]) operandShape(c *op.Call) tensor.Shape {
	if r.packed != nil {
		return r.shape
	}
	return c.Input(r.input).Shape()
}

// getOrPack returns what was packed at load, or else packs the input.
func (r rightOperand[W]) getOrPack(c *op.Call, pack func(c *op.Call,
	input int) (W, error)) (W, error) {
	if r.packed != nil {
		return *r.packed, nil
	}
	return pack(c, r.input)
}

// loadRightOperand prepares input 1, whose layout follows from its shape.
func loadRightOperand(n *op.Node,
	layoutOf func(tensor.Shape) (weightLayout, error)) (rightOperand[packedMatrices], error) {
	return loadOperandAt(n, 1, layoutOf)
}

// loadOperandAt is loadRightOperand for any input.
func loadOperandAt(
	n *op.Node, i int, layoutOf func(tensor.Shape) (weightLayout, error),
) (rightOperand[packedMatrices], error) {
	r := rightOperand[packedMatrices]{input: i}
	constant := n.Constant(i)
	if constant == nil || constant.Type != tensor.Float32 {
		return r, nil
	}
	l, err := layoutOf(constant.Shape)
	if err == nil {
		r.shape = constant.Shape
		r.packed, err = l.packConstant(n, i)
	}
	markDense(n, constant.Shape)
	return r, err
}

// markDense says that a node needs the vector kernels if it has more weights than a linear model
// or a small perceptron.
func markDense(n *op.Node, weights tensor.Shape) {
	const few = 1 << 16
	n.NeedsFastKernels = n.NeedsFastKernels || weights.Product() > few
}

// intMatrixSize bounds the bytes of a kernel.IntMatrix without its elements.
const intMatrixSize = 80

// packInts packs bytes. There are no zero points, or one, or they repeat with the columns.
func (l weightLayout) packInts(b, zero *tensor.Tensor, reserve func(int64) error,
	alloc func(int) ([]int32, error)) ([]kernel.IntMatrix, error) {
	if err := reserve(int64(l.count) * intMatrixSize); err != nil {
		return nil, err
	}
	if b.Type() == tensor.Int8 {
		return packInts(l, tensor.Data[int8](b), tensor.Data[int8](zero), alloc)
	}
	return packInts(l, tensor.Data[uint8](b), tensor.Data[uint8](zero), alloc)
}

func packInts[T int8 | uint8](l weightLayout, data, zero []T,
	alloc func(int) ([]int32, error)) (all []kernel.IntMatrix, err error) {
	all = make([]kernel.IntMatrix, l.count)
	for i := 0; i < l.count && err == nil; i++ {
		b := kernel.ByteMatrix[T]{K: l.k, N: l.n, Data: data[i*l.k*l.n:], Zero: zero}
		b.RowStride, b.ColStride = l.strides()
		if len(zero) > 1 {
			b.Zero = cyclicRow(zero, i, l.n)
		}
		all[i], err = b.Pack(alloc)
	}
	return all, err
}
