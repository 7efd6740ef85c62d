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

// A product has the sizes of a MatMul.
type product struct {
	grid
	shape       tensor.Shape // of the result
	a, b, batch tensor.Shape // the dimensions before those of a matrix
}

// matrixLayout returns the layout of the right side of a MatMul. A vector is one column.
func matrixLayout(b tensor.Shape) (layout, error) {
	switch r := len(b); r {
	case 0:
		return layout{}, errors.New("a scalar is no matrix")
	case 1:
		return layout{count: 1, k: b[0], n: 1}, nil
	default:
		return layout{count: b[:r-2].Product(), k: b[r-2], n: b[r-1]}, nil
	}
}

// newProduct checks shapes by the rules of NumPy's matmul.
func newProduct(a, b tensor.Shape) (p product, l layout, err error) {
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
	p.grid = grid{p.batch.Product(), rows.Product(), l.k, l.n}
	if l.count == 1 { // all rows meet the same matrix
		p.count, p.m, p.a, p.b, p.batch = 1, p.count*p.m, nil, nil, nil
	}
	return p, l, nil
}

// sides returns the numbers of a tile's first row on the left side, and of its right side.
func (p product) sides(t tile) (row, right int) {
	return source(t.product, p.a, p.batch)*p.m + t.row, source(t.product, p.b, p.batch)
}

// corner returns the index of a tile's first element in the result.
func (p product) corner(t tile) int { return (t.product*p.m+t.row)*p.n + t.col }

// multiply sets out to a w + bias.
func (p product) multiply(c *op.Call, out, a []float32, w weights, bias []float32) error {
	return p.run(c, func(_ int, t tile) {
		row, right := p.sides(t)
		kernel.MatMul(out[p.corner(t):], p.n, a[row*p.k:], p.k, t.rows,
			w.matrix(right).Columns(t.col, t.col+t.cols), part(bias, t.col, t.col+t.cols))
	})
}

// multiplyPlain is multiply for the types that have no kernel.
func multiplyPlain[T tensor.Number](c *op.Call, p product, l layout, out, a, b []T) error {
	rowStride, colStride := l.strides()
	fused := tensor.TypeOf[T]() == tensor.Float64
	return each(c, len(out), p.k, func(_, i int) {
		row, right := p.sides(tile{product: i / p.n / p.m, row: i / p.n % p.m})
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
	n.Want(0, tensor.Float32, tensor.Float64, tensor.Int32, tensor.Int64)
	wantAll(n, n.Type(0))
	switch n.Type(0) {
	case tensor.Float64:
		return matMulPlain[float64], nil
	case tensor.Int32:
		return matMulPlain[int32], nil
	case tensor.Int64:
		return matMulPlain[int64], nil
	}
	b, err := loadRight(n, matrixLayout)
	return func(c *op.Call) error {
		p, l, err := newProduct(c.Input(0).Shape(), b.shapeIn(c))
		if err != nil {
			return err
		}
		w, err := b.get(c, l.pack)
		if err != nil {
			return err
		}
		out, err := op.Make[float32](c, 0, p.shape)
		if err != nil {
			return err
		}
		return p.multiply(c, out, floats(c, 0), w, floats(c, 2)) // a fusion adds the bias
	}, err
}

func matMulPlain[T tensor.Number](c *op.Call) error {
	a, b := c.Input(0), c.Input(1)
	p, l, err := newProduct(a.Shape(), b.Shape())
	if err != nil {
		return err
	}
	out, err := op.Make[T](c, 0, p.shape)
	if err != nil {
		return err
	}
	return multiplyPlain(c, p, l, out, tensor.Data[T](a), tensor.Data[T](b))
}

// gemm computes alpha A B + beta C.
type gemm struct {
	alpha, beta    float32
	transA, transB bool
	b              right[weights]
}

func buildGemm(n *op.Node) (_ op.Func, err error) {
	n.Want(0, tensor.Float32, tensor.Float64)
	wantAll(n, n.Type(0))
	g := gemm{
		alpha: n.Float("alpha", 1), beta: n.Float("beta", 1),
		transA: n.Bool("transA", false), transB: n.Bool("transB", false),
	}
	g.b, err = loadRight(n, g.layout)
	if n.Type(0) == tensor.Float64 {
		return func(c *op.Call) error { return runGemm[float64](c, g) }, err
	}
	return func(c *op.Call) error { return runGemm[float32](c, g) }, err
}

func (g gemm) layout(b tensor.Shape) (layout, error) {
	if len(b) != 2 {
		return layout{}, fmt.Errorf("the shape %s is not that of a matrix", b)
	}
	if g.transB {
		return layout{1, b[1], b[0], true}, nil
	}
	return layout{1, b[0], b[1], false}, nil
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
	t, err := array.Transposed(c, -1, t, order)
	if err != nil {
		return nil, nil, err
	}
	return tensor.Data[T](t), t.Shape(), nil
}

func runGemm[T tensor.Float](c *op.Call, g gemm) error {
	a, shape, errA := gemmLeft[T](c, g.transA)
	l, errB := g.layout(g.b.shapeIn(c))
	p, _, err := newProduct(shape, tensor.Shape{l.k, l.n})
	if err = cmp.Or(errA, errB, err); err != nil {
		return err
	}
	addend, err := stretched[T](c, 2, p.shape, p.n)
	if err != nil {
		return err
	}
	out, err := op.Make[T](c, 0, p.shape)
	if err != nil || len(out) == 0 {
		return err
	}
	if g.beta == 0 {
		addend = nil // even if it has NaN
	}
	if single, ok := any(out).([]float32); ok {
		var w weights
		var bias []float32
		if g.alpha == 1 && g.beta == 1 && len(addend) == p.n {
			bias, addend = any(addend).([]float32), nil
		}
		if w, err = g.b.get(c, l.pack); err == nil {
			err = p.multiply(c, single, any(a).([]float32), w, bias)
		}
	} else {
		err = multiplyPlain(c, p, l, out, a, tensor.Data[T](c.Input(1)))
	}
	if err != nil || g.alpha == 1 && addend == nil {
		return err
	}
	return each(c, len(out), 1, func(_, i int) {
		if out[i] = T(T(g.alpha) * out[i]); addend != nil {
			out[i] += T(T(g.beta) * cyclic(addend, i))
		}
	})
}
