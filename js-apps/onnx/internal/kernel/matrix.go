package kernel

import (
	"math"
	"slices"
	"unsafe"
)

// Panel is the number of columns that a product computes at once.
const Panel = 16

// A Matrix is the right side of a product, in panels: all rows of the first 16 columns, then all
// rows of the next 16. Zeros fill the last panel.
type Matrix struct {
	k, n int
	data []float32
}

func panelCount(n int) int { return (n + Panel - 1) / Panel }

// PackedLen returns the number of elements that Pack needs for k rows and n columns.
func PackedLen(k, n int) int { return k * panelCount(n) * Panel }

// Packed returns the matrix of k rows and n columns that lies in data, or that is to be set there.
func Packed(data []float32, k, n int) Matrix {
	assertLengths(n >= 0 && n <= math.MaxInt32 && matrixFits(len(data)/Panel, panelCount(n), k, k))
	return Matrix{k, n, data[:PackedLen(k, n)]}
}

// Pack copies a matrix of k rows and n columns into dst. Element (i, j) is b[i*rowStride +
// j*colStride]; one of the strides must be 1.
func Pack(dst, b []float32, k, n, rowStride, colStride int) Matrix {
	assertLengths(rowStride == 1 || colStride == 1)
	m := Packed(dst, k, n)
	if colStride == 1 {
		m.SetRows(0, k, b, rowStride)
	} else {
		m.SetColumns(b, colStride)
	}
	return m
}

// SetRows sets the rows from..to-1 to those of src, which are stride apart.
func (b Matrix) SetRows(from, to int, src []float32, stride int) {
	assertLengths(0 <= from && to <= b.k && matrixFits(len(src), to-from, b.n, stride))
	for j := 0; j < b.n; j += Panel {
		width := min(Panel, b.n-j)
		for i := from; i < to; i++ {
			row := b.data[j*b.k+i*Panel:][:Panel]
			if copy(row, src[(i-from)*stride+j:][:width]) < Panel {
				clear(row[width:])
			}
		}
	}
}

// SetColumns sets all columns to the rows of src, which are stride apart.
func (b Matrix) SetColumns(src []float32, stride int) {
	for j := 0; j < b.n && b.k > 0; j += Panel {
		panel, width := b.data[j*b.k:][:b.k*Panel], min(Panel, b.n-j)
		if width < Panel {
			clear(panel)
		}
		Transpose(panel, Panel, src[j*stride:], stride, width, b.k)
	}
}

// Size returns the number of rows and of columns.
func (b Matrix) Size() (k, n int) { return b.k, b.n }

// Columns returns the columns from..to-1. from must be a multiple of Panel.
func (b Matrix) Columns(from, to int) Matrix {
	assertLengths(from%Panel == 0 && 0 <= from && from <= to && to <= b.n)
	return Matrix{b.k, to - from, b.data[from*b.k:]}
}

// An Epilogue is what follows a product while its sums are in registers: y = sum + Bias, then
// y * Scale + Shift, then Relu. A list is nil or has an element for each column; Scale and Shift
// come together.
type Epilogue struct {
	Bias, Scale, Shift []float32
	Relu               bool
}

func (f Epilogue) hasColumns(n int) bool {
	return (f.Bias == nil || len(f.Bias) == n) &&
		(f.Scale == nil || len(f.Scale) == n && len(f.Shift) == n)
}

// Columns returns the part for the columns from..to-1.
func (f Epilogue) Columns(from, to int) Epilogue {
	if f.Bias != nil {
		f.Bias = f.Bias[from:to]
	}
	if f.Scale != nil {
		f.Scale, f.Shift = f.Scale[from:to], f.Shift[from:to]
	}
	return f
}

// applyToRow finishes a row in plain Go.
func (f Epilogue) applyToRow(y []float32) {
	if f.Bias != nil {
		Add(y, y, f.Bias)
	}
	if f.Scale != nil {
		Mul(y, y, f.Scale)
		Add(y, y, f.Shift)
	}
	if f.Relu {
		Relu(y, y)
	}
}

// MatMul sets c to a b + bias. a has m rows, lda apart; those of c are ldc apart. Each element is
// one chain of fused multiply-adds from +0, in the order of b's rows. bias is added afterwards; it
// is nil or has an element for each column.
func MatMul(c []float32, ldc int, a []float32, lda, m int, b Matrix, bias []float32) {
	f := Epilogue{Bias: bias}
	assertLengths(matrixFits(len(a), m, b.k, lda) && matrixFits(len(c), m, b.n, ldc) &&
		f.hasColumns(b.n))
	if b.n == 0 {
		return
	}
	if !fast || b.k == 0 {
		for r := range m {
			b.multiplyRow(c[r*ldc:], f, func(i int) float32 { return a[r*lda+i] })
		}
		return
	}
	for r := 0; r < m; r += RowBlock {
		j := job{kind: floats, a: unsafe.Pointer(&a[r*lda]), lda: 4 * lda, rows: min(RowBlock, m-r)}
		b.multiplyBlock(j, c[r*ldc:], ldc, f)
	}
}

// Taps are the offsets of a row's elements from its start.
type Taps struct {
	offsets []int32
	last    int
}

// NewTaps checks offsets once for many products. They must not change afterwards.
func NewTaps(offsets []int32) Taps {
	if len(offsets) == 0 {
		return Taps{}
	}
	assertLengths(slices.Min(offsets) >= 0)
	return Taps{offsets, int(slices.Max(offsets))}
}

// MatMulAt is MatMul for rows that are scattered: element i of row r is a[starts[r] + taps[i]].
// A convolution reads its windows so, without copying them.
func MatMulAt(c []float32, ldc int, a []float32, starts []int32, taps Taps, b Matrix, f Epilogue) {
	assertLengths(len(taps.offsets) == b.k && matrixFits(len(c), len(starts), b.n, ldc))
	assertLengths(f.hasColumns(b.n) && len(a) <= math.MaxInt32)
	if b.n == 0 {
		return
	}
	if !fast || b.k == 0 {
		for r, start := range starts {
			b.multiplyRow(c[r*ldc:], f, func(i int) float32 { return a[start+taps.offsets[i]] })
		}
		return
	}
	for r := 0; r < len(starts); r += RowBlock {
		some := starts[r:min(r+RowBlock, len(starts))]
		assertLengths(slices.Min(some) >= 0 && int(slices.Max(some)) < len(a)-taps.last)
		j := job{kind: floatsAt, a: unsafe.Pointer(&a[0]), rows: len(some)}
		j.starts, j.taps = unsafe.Pointer(&some[0]), unsafe.Pointer(&taps.offsets[0])
		b.multiplyBlock(j, c[r*ldc:], ldc, f)
	}
}

// multiplyBlock multiplies the rows of j by all panels.
func (b Matrix) multiplyBlock(j job, c []float32, ldc int, f Epilogue) {
	j.steps = b.k
	for col := 0; col < b.n; col += Panel {
		width, panel := min(Panel, b.n-col), b.data[col*b.k:][:b.k*Panel]
		j.b = unsafe.Pointer(&panel[0])
		j.multiplyPanel(c[col:], ldc, width, f.Columns(col, col+width))
	}
}

// multiplyRow computes one row of a product in plain Go.
func (b Matrix) multiplyRow(c []float32, f Epilogue, a func(i int) float32) {
	for col := 0; col < b.n; col += Panel {
		sums := c[col:min(col+Panel, b.n)]
		clear(sums)
		for i := range b.k {
			v, w := a(i), b.data[col*b.k+i*Panel:][:len(sums)]
			for j, sum := range sums {
				sums[j] = FMA(v, w[j], sum)
			}
		}
	}
	f.applyToRow(c[:b.n])
}
