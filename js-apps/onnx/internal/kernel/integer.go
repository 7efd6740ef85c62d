package kernel

import "unsafe"

// An IntMatrix is the right side of a product of integers, less its zero points, in panels.
// Neighbouring rows share the four bytes that one instruction multiplies and adds: four rows if
// all elements are small, and else two.
type IntMatrix struct {
	k, n  int
	small bool
	data  []int32
	sums  []int32 // of each column
}

// maxSmall is the greatest size of an element that is packed as a byte. VPMADDUBSW adds two
// products in 16 bits, and 2 × 255 × 64 still fits.
const maxSmall = 64

// ByteMatrix describes a matrix of bytes with K rows and N columns.
type ByteMatrix[T int8 | uint8] struct {
	K, N                 int
	Data                 []T // element (i, j) is Data[i*RowStride + j*ColStride]
	RowStride, ColStride int
	Zero                 []T // none, one, or one for each column
}

// forEachElement calls f with each element, less its zero point.
func (b ByteMatrix[T]) forEachElement(f func(i, j int, v int32)) {
	for j := 0; j < b.N && b.K > 0; j++ {
		var zero int32
		if len(b.Zero) > 0 {
			zero = int32(b.Zero[j%len(b.Zero)])
		}
		for i := range b.K {
			f(i, j, int32(b.Data[i*b.RowStride+j*b.ColStride])-zero)
		}
	}
}

// Pack packs b into memory from alloc, whose error it returns.
func (b ByteMatrix[T]) Pack(alloc func(n int) ([]int32, error)) (IntMatrix, error) {
	m := IntMatrix{k: b.K, n: b.N, small: true}
	b.forEachElement(func(_, _ int, v int32) {
		m.small = m.small && -maxSmall <= v && v <= maxSmall
	})
	steps, shift := m.stepCount(), m.stepShift()
	size := PackedLen(steps, b.N)
	buf, err := alloc(size + b.N)
	if err != nil {
		return IntMatrix{}, err
	}
	clear(buf)
	m.data, m.sums = buf[:size], buf[size:]
	bits := 32 >> shift
	b.forEachElement(func(i, j int, v int32) {
		m.data[(j/Panel*steps+i>>shift)*Panel+j%Panel] |= v & (1<<bits - 1) << (i * bits & 31)
		m.sums[j] += v
	})
	return m, nil
}

// stepShift returns the logarithm of the number of rows in a step.
func (b IntMatrix) stepShift() int {
	if b.small {
		return 2
	}
	return 1
}

func (b IntMatrix) stepCount() int { return (b.k + 1<<b.stepShift() - 1) >> b.stepShift() }

// Size returns the number of rows and of columns.
func (b IntMatrix) Size() (k, n int) { return b.k, b.n }

// Columns returns the columns from..to-1. from must be a multiple of Panel.
func (b IntMatrix) Columns(from, to int) IntMatrix {
	assertLengths(from%Panel == 0 && 0 <= from && from <= to && to <= b.n)
	return IntMatrix{b.k, to - from, b.small, b.data[from*b.stepCount():], b.sums[from:to]}
}

// Stride returns the number of bytes in a row that PackLeftRow writes.
func (b IntMatrix) Stride() int { return 4 * b.stepCount() }

// IsLeftRowPacked reports whether PackLeftRow would change nothing.
func (b IntMatrix) IsLeftRowPacked() bool { return b.small && b.Stride() == b.k }

// PackLeftRow writes a row of a left side in the form that IntMatMul reads beside b.
func (b IntMatrix) PackLeftRow(dst, row []uint8) {
	assertLengths(len(dst) == b.Stride() && len(row) == b.k)
	if b.small {
		clear(dst[copy(dst, row):])
		return
	}
	n := vectorizedLen(len(row))
	if n > 0 {
		widenAVX(dst, row[:n])
	}
	clear(dst[2*n:])
	for i := n; i < len(row); i++ {
		dst[2*i] = row[i]
	}
}

// IntMatMul sets c to (a - zero) b, modulo 2³². a has m rows from PackLeftRow; those of c are ldc
// apart.
func IntMatMul(c []int32, ldc int, a []uint8, zero uint8, m int, b IntMatrix) {
	b.multiplyRows(asFloats(c), ldc, a, zero, m, Epilogue{})
}

// ScaledIntMatMul is IntMatMul followed by a conversion, a factor and a term for each column.
func ScaledIntMatMul(c []float32, ldc int, a []uint8, zero uint8, m int, b IntMatrix,
	scale, shift []float32) {
	assertLengths(len(scale) == b.n)
	b.multiplyRows(c, ldc, a, zero, m, Epilogue{Scale: scale, Shift: shift})
}

// asFloats returns the same memory, for code that only moves its elements.
func asFloats(x []int32) []float32 {
	return unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(x))), len(x))
}

// multiplyRows writes the bits of integers to c, unless f has a scale.
func (b IntMatrix) multiplyRows(c []float32, ldc int, a []uint8, zero uint8, m int, f Epilogue) {
	j := job{kind: words, lda: b.Stride(), steps: b.stepCount()}
	assertLengths(matrixFits(len(a), m, j.lda, j.lda) && matrixFits(len(c), m, b.n, ldc) &&
		f.hasColumns(b.n))
	if b.small {
		j.kind = bytes
	}
	for r := 0; r < m; r += RowBlock {
		j.rows = min(RowBlock, m-r)
		for col := 0; col < b.n; col += Panel {
			var bias [Panel]int32
			width, panel := min(Panel, b.n-col), b.data[col*j.steps:][:j.steps*Panel]
			for i, sum := range b.sums[col:][:width] {
				bias[i] = -int32(zero) * sum
			}
			epilogue := f.Columns(col, col+width)
			if fast && b.k > 0 {
				j.a, j.b = unsafe.Pointer(&a[r*j.lda]), unsafe.Pointer(&panel[0])
				epilogue.Bias = asFloats(bias[:])
				j.multiplyPanel(c[r*ldc+col:], ldc, width, epilogue)
				continue
			}
			for row := r; row < r+j.rows; row++ {
				sums, y := bias, c[row*ldc+col:][:width]
				b.accumulateRow(&sums, a[row*j.lda:], panel)
				if copy(y, asFloats(sums[:])); f.Scale != nil {
					Float(y, sums[:width])
					epilogue.applyToRow(y)
				}
			}
		}
	}
}

// accumulateRow adds the product of a row and a panel to sums, in plain Go.
func (b IntMatrix) accumulateRow(sums *[Panel]int32, a []uint8, panel []int32) {
	for ; len(panel) > 0; a, panel = a[4:], panel[Panel:] {
		a0, a1, a2, a3 := int32(a[0]), int32(a[1]), int32(a[2]), int32(a[3])
		for j, w := range panel[:Panel] {
			if b.small {
				sums[j] += a0*(w<<24>>24) + a1*(w<<16>>24) + a2*(w<<8>>24) + a3*(w>>24)
			} else {
				sums[j] += a0*(w<<16>>16) + a2*(w>>16)
			}
		}
	}
}
