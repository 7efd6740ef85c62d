package kernel

import "math"

// lanes is the number of elements in a vector register, and of partial sums in Sum.
const lanes = 8

// vectorizedLen returns how many of n elements the assembly takes. Plain Go does the rest.
func vectorizedLen(n int) int {
	if !fast {
		return 0
	}
	return n &^ (lanes - 1)
}

// unaryHead runs the assembly f on whole registers, and returns the index of the first element
// left.
func unaryHead[D, X any](f func(dst []D, x []X), dst []D, x []X) int {
	assertLengths(len(x) == len(dst))
	n := vectorizedLen(len(dst))
	if n > 0 {
		f(dst[:n], x)
	}
	return n
}

// binaryHead is unaryHead for two inputs.
func binaryHead(f func(dst, a, b []float32), dst, a, b []float32) int {
	assertLengths(len(a) == len(dst) && len(b) == len(dst))
	n := vectorizedLen(len(dst))
	if n > 0 {
		f(dst[:n], a, b)
	}
	return n
}

// scalarHead is unaryHead for an input and a number.
func scalarHead(f func(dst, x []float32, s float32), dst, x []float32, s float32) int {
	assertLengths(len(x) == len(dst))
	n := vectorizedLen(len(dst))
	if n > 0 {
		f(dst[:n], x, s)
	}
	return n
}

// Add sets dst to a + b.
func Add(dst, a, b []float32) {
	for i := binaryHead(addAVX, dst, a, b); i < len(dst); i++ {
		dst[i] = a[i] + b[i]
	}
}

// AddScalar sets dst to x + s.
func AddScalar(dst, x []float32, s float32) {
	for i := scalarHead(addScalarAVX, dst, x, s); i < len(dst); i++ {
		dst[i] = x[i] + s
	}
}

// Sub sets dst to a - b.
func Sub(dst, a, b []float32) {
	for i := binaryHead(subAVX, dst, a, b); i < len(dst); i++ {
		dst[i] = a[i] - b[i]
	}
}

// SubScalar sets dst to x - s.
func SubScalar(dst, x []float32, s float32) {
	for i := scalarHead(subScalarAVX, dst, x, s); i < len(dst); i++ {
		dst[i] = x[i] - s
	}
}

// Mul sets dst to a * b.
func Mul(dst, a, b []float32) {
	for i := binaryHead(mulAVX, dst, a, b); i < len(dst); i++ {
		dst[i] = a[i] * b[i]
	}
}

// MulScalar sets dst to x * s.
func MulScalar(dst, x []float32, s float32) {
	for i := scalarHead(mulScalarAVX, dst, x, s); i < len(dst); i++ {
		dst[i] = x[i] * s
	}
}

// Div sets dst to a / b.
func Div(dst, a, b []float32) {
	for i := binaryHead(divAVX, dst, a, b); i < len(dst); i++ {
		dst[i] = a[i] / b[i]
	}
}

// DivScalar sets dst to x / s.
func DivScalar(dst, x []float32, s float32) {
	for i := scalarHead(divScalarAVX, dst, x, s); i < len(dst); i++ {
		dst[i] = x[i] / s
	}
}

// Max sets dst to the larger of a and b. NaN wins, and +0 is larger than -0.
func Max(dst, a, b []float32) {
	for i := binaryHead(maxAVX, dst, a, b); i < len(dst); i++ {
		dst[i] = max(a[i], b[i])
	}
}

// Relu sets dst to the larger of x and +0.
func Relu(dst, x []float32) {
	for i := unaryHead(reluAVX, dst, x); i < len(dst); i++ {
		dst[i] = max(x[i], 0)
	}
}

// Sqrt sets dst to the square root of x.
func Sqrt(dst, x []float32) {
	for i := unaryHead(sqrtAVX, dst, x); i < len(dst); i++ {
		dst[i] = float32(math.Sqrt(float64(x[i])))
	}
}

// Float sets dst to the numbers nearest to x.
func Float(dst []float32, x []int32) {
	for i := unaryHead(floatAVX, dst, x); i < len(dst); i++ {
		dst[i] = float32(x[i])
	}
}

// Sum adds element i to lane i mod 8, and then the lanes to each other.
func Sum(x []float32) float32 {
	var lane [lanes]float32
	n := vectorizedLen(len(x))
	if n > 0 {
		sumAVX(&lane, x[:n])
	}
	return finishSum(&lane, x[n:])
}

// Sum64 is Sum in float64.
func Sum64(x []float64) float64 { return finishSum(new([lanes]float64), x) }

func finishSum[T float32 | float64](l *[lanes]T, rest []T) T {
	for i, v := range rest {
		l[i%lanes] += v
	}
	return ((l[0] + l[4]) + (l[2] + l[6])) + ((l[1] + l[5]) + (l[3] + l[7]))
}

// MinMax returns the least and the greatest element that is not NaN, or +Inf and -Inf if there is
// none. A zero is returned as +0.
func MinMax(x []float32) (lo, hi float32) {
	lo, hi = float32(math.Inf(1)), float32(math.Inf(-1))
	n := vectorizedLen(len(x))
	if n > 0 {
		lo, hi = rangeAVX(x[:n], lo, hi)
	}
	for _, v := range x[n:] {
		if v < lo {
			lo = v
		}
		if v > hi {
			hi = v
		}
	}
	return positiveZero(lo), positiveZero(hi)
}

func positiveZero(x float32) float32 {
	if x == 0 {
		return 0
	}
	return x
}

// Softmax sets dst to exp(x - max x), divided by its sum.
func Softmax(dst, x []float32) {
	_, hi := MinMax(x)
	SubScalar(dst, x, hi)
	Exp(dst, dst)
	DivScalar(dst, dst, Sum(dst))
}

// Quantize sets dst to x / scale, rounded to the nearest integer with ties to even, plus zero, and
// limited to 0..255. NaN becomes 0.
func Quantize(dst []uint8, x []float32, scale float32, zero uint8) {
	assertLengths(len(x) == len(dst))
	n := vectorizedLen(len(dst))
	if n > 0 {
		quantizeAVX(dst[:n], x, scale, float32(zero))
	}
	for i := n; i < len(dst); i++ {
		dst[i] = uint8(Saturate(x[i]/scale, int32(zero), 0, math.MaxUint8))
	}
}

// Saturate rounds x to the nearest integer with ties to even, adds zero, and limits the sum to
// lo..hi. NaN becomes lo.
func Saturate(x float32, zero, lo, hi int32) int32 {
	v := math.RoundToEven(float64(x)) + float64(zero)
	if v > float64(lo) {
		return int32(min(v, float64(hi)))
	}
	return lo
}

// Transpose writes the columns of src, which has rows of cols elements lds apart, as rows to dst,
// ldd apart. The two must not overlap.
func Transpose(dst []float32, ldd int, src []float32, lds, rows, cols int) {
	assertLengths(matrixFits(len(src), rows, cols, lds) && matrixFits(len(dst), cols, rows, ldd))
	r, c := vectorizedLen(rows), vectorizedLen(cols)
	for j := 0; j < c && r > 0; j += lanes {
		transposeAVX(dst[j*ldd:], ldd, src[j:], lds, r)
	}
	for j := range cols {
		first := 0
		if j < c {
			first = r
		}
		for i := first; i < rows; i++ {
			dst[j*ldd+i] = src[i*lds+j]
		}
	}
}

// CanonicalizeNaN replaces each NaN by the one with the bits 7fc00000. Processors differ in the NaN
// that they make, and in the one that they pass on. It writes nothing else.
func CanonicalizeNaN(x []float32) {
	const nan = 0x7fc00000
	for i, v := range x {
		if v != v && math.Float32bits(v) != nan {
			x[i] = math.Float32frombits(nan)
		}
	}
}

// CanonicalizeNaN64 is CanonicalizeNaN in float64, with the bits 7ff8000000000000.
func CanonicalizeNaN64(x []float64) {
	const nan = 0x7ff8 << 48
	for i, v := range x {
		if v != v && math.Float64bits(v) != nan {
			x[i] = math.Float64frombits(nan)
		}
	}
}
