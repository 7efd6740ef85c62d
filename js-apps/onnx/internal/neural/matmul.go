package neural

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// A matMulPlan has the sizes of a MatMul.
type matMulPlan struct {
	tileGrid
	shape       tensor.Shape // of the result
	a, b, batch tensor.Shape // the dimensions before those of a matrix
}

// matrixLayout returns the layout of the right side of a MatMul. A vector is one column.
func matrixLayout(b tensor.Shape) (weightLayout, error) {
	switch r := len(b); r {
	case 0:
		return weightLayout{}, errors.New("a scalar is no matrix")
	case 1:
		return weightLayout{count: 1, k: b[0], n: 1}, nil
	default:
		return weightLayout{count: b[:r-2].Product(), k: b[r-2], n: b[r-1]}, nil
	}
}

// planMatMul checks shapes by the rules of NumPy's matmul.
func planMatMul(a, b tensor.Shape) (p matMulPlan, l weightLayout, err error) {
	if l, err = matrixLayout(b); err != nil || len(a) == 0 || a[len(a)-1] != l.k {
		return p, l, fmt.Errorf("the shapes %s and %s cannot be multiplied", a, b)
	}
	p.a, p.b = a[:max(0, len(a)-2)], b[:max(0, len(b)-2)]
	if p.batch, err = op.Broadcast(p.a, p.b); err != nil {
		return p, l, err
	}
	rows := a[len(p.a) : len(a)-1]
	p.shape = slices.Concat(p.batch, rows, b[len(p.b)+1:])
	if _, err := p.shape.Len(); err != nil {
		return p, l, fmt.Errorf("a product is %w: %w", op.ErrLimit, err)
	}
	p.tileGrid = tileGrid{p.batch.Product(), rows.Product(), l.k, l.n}
	if l.count == 1 { // all rows meet the same matrix
		p.count, p.m, p.a, p.b, p.batch = 1, p.count*p.m, nil, nil, nil
	}
	return p, l, nil
}

// operandIndices returns the numbers of a tile's first row on the left side, and of its right side.
func (p matMulPlan) operandIndices(t tile) (row, right int) {
	return broadcastSourceIndex(t.product, p.a, p.batch)*p.m +
		t.row, broadcastSourceIndex(t.product, p.b, p.batch)
}

// outputOffset returns the index of a tile's first element in the result.
func (p matMulPlan) outputOffset(t tile) int { return (t.product*p.m+t.row)*p.n + t.col }

// multiplyFloats sets out to a w + bias.
func (p matMulPlan) multiplyFloats(c *op.Call, out, a []float32, w packedMatrices,
	bias []float32) error {
	return p.forEachTile(c, func(_ int, t tile) {
		row, right := p.operandIndices(t)
		kernel.MatMul(out[p.outputOffset(t):], p.n, a[row*p.k:], p.k, t.rows,
			w.matrixAt(right).Columns(t.col, t.col+t.cols), sliceOrNil(bias, t.col, t.col+t.cols))
	})
}

// multiplyPlain is multiplyFloats for the types that have no kernel.
func multiplyPlain[T tensor.Number](c *op.Call, p matMulPlan, l weightLayout, out, a, b []T) error {
	rowStride, colStride := l.strides()
	fused := tensor.TypeOf[T]() == tensor.Float64
	return parallelFor(c, len(out), p.k, func(_, i int) {
		row, right := p.operandIndices(tile{product: i / p.n / p.m, row: i / p.n % p.m})
		var sum T
		for j, v := range a[row*p.k:][:p.k] {
			w := b[right*p.k*p.n+j*rowStride+i%p.n*colStride]
			if fused {
				sum = T(math.FMA(float64(v), float64(w), float64(sum)))
			} else {
				sum += T(v * w)
			}
		}
		out[i] = sum
	})
}

func buildMatMul(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.Float32, tensor.Float64, tensor.Int32, tensor.Int64)
	requireInputType(n, n.Type(0))
	switch n.Type(0) {
	case tensor.Float64:
		return matMulPlain[float64], nil
	case tensor.Int32:
		return matMulPlain[int32], nil
	case tensor.Int64:
		return matMulPlain[int64], nil
	}
	b, err := loadRightOperand(n, matrixLayout)
	return func(c *op.Call) error {
		p, l, err := planMatMul(c.Input(0).Shape(), b.operandShape(c))
		if err != nil {
			return err
		}
		w, err := b.getOrPack(c, l.packInput)
		if err != nil {
			return err
		}
		out, err := op.MakeOutput[float32](c, 0, p.shape)
		if err != nil {
			return err
		}
		// a fusion adds the bias
		return p.multiplyFloats(c, out, floatInput(c, 0), w, floatInput(c, 2))
	}, err
}

func matMulPlain[T tensor.Number](c *op.Call) error {
	a, b := c.Input(0), c.Input(1)
	p, l, err := planMatMul(a.Shape(), b.Shape())
	if err != nil {
		return err
	}
	out, err := op.MakeOutput[T](c, 0, p.shape)
	if err != nil {
		return err
	}
	return multiplyPlain(c, p, l, out, tensor.Data[T](a), tensor.Data[T](b))
}

// gemm computes alpha A B + beta C.
type gemm struct {
	alpha, beta    float32
	transA, transB bool
	b              rightOperand[packedMatrices]
}

func buildGemm(n *op.Node) (_ op.Func, err error) {
	n.RequireType(0, tensor.Float32, tensor.Float64)
	requireInputType(n, n.Type(0))
	g := gemm{
		alpha: n.Float("alpha", 1), beta: n.Float("beta", 1),
		transA: n.Bool("transA", false), transB: n.Bool("transB", false),
	}
	g.b, err = loadRightOperand(n, g.rightLayout)
	if n.Type(0) == tensor.Float64 {
		return func(c *op.Call) error { return runGemm[float64](c, g) }, err
	}
	return func(c *op.Call) error { return runGemm[float32](c, g) }, err
}

func (g gemm) rightLayout(b tensor.Shape) (weightLayout, error) {
	if len(b) != 2 {
		return weightLayout{}, fmt.Errorf("the shape %s is not that of a matrix", b)
	}
	if g.transB {
		return weightLayout{1, b[1], b[0], true}, nil
	}
	return weightLayout{1, b[0], b[1], false}, nil
}

// gemmLeft returns A, transposed if it is to be, and its shape.
func gemmLeft[T tensor.Float](c *op.Call, transpose bool) ([]T, tensor.Shape, error) {
	t := c.Input(0)
	if !transpose || t.Rank() < 2 {
		return tensor.Data[T](t), t.Shape(), nil
	}
	order := make([]int, t.Rank())
	for i := range order {
		order[i] = i
	}
	slices.Reverse(order[len(order)-2:])
	t, err := array.Transpose(c, -1, t, order)
	if err != nil {
		return nil, nil, err
	}
	return tensor.Data[T](t), t.Shape(), nil
}

func runGemm[T tensor.Float](c *op.Call, g gemm) error {
	a, shape, errA := gemmLeft[T](c, g.transA)
	l, errB := g.rightLayout(g.b.operandShape(c))
	p, _, err := planMatMul(shape, tensor.Shape{l.k, l.n})
	if err = cmp.Or(errA, errB, err); err != nil {
		return err
	}
	addend, err := broadcastInput[T](c, 2, p.shape, p.n)
	if err != nil {
		return err
	}
	out, err := op.MakeOutput[T](c, 0, p.shape)
	if err != nil || len(out) == 0 {
		return err
	}
	if g.beta == 0 {
		addend = nil // even if it has NaN
	}
	if single, ok := any(out).([]float32); ok {
		var w packedMatrices
		var bias []float32
		if g.alpha == 1 && g.beta == 1 && len(addend) == p.n {
			bias, addend = any(addend).([]float32), nil
		}
		if w, err = g.b.getOrPack(c, l.packInput); err == nil {
			err = p.multiplyFloats(c, single, any(a).([]float32), w, bias)
		}
	} else {
		err = multiplyPlain(c, p, l, out, a, tensor.Data[T](c.Input(1)))
	}
	if err != nil || g.alpha == 1 && addend == nil {
		return err
	}
	return parallelFor(c, len(out), 1, func(_, i int) {
		if out[i] = T(T(g.alpha) * out[i]); addend != nil {
			out[i] += T(T(g.beta) * cyclicAt(addend, i))
		}
	})
}
