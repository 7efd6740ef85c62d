// Package kernel is the arithmetic of the executors (docs/spec/onnx.md) on plain slices.
//
// Each function gives the same bits on every processor. It runs in assembly where there is AVX2
// with FMA, and in plain Go elsewhere or with the build tag purego. Only the sign and the payload
// of a NaN may differ; CanonicalizeNaN removes that difference.
//
// Each function checks the lengths of its slices before assembly runs, and panics if they do not
// fit: callers check shapes first. An element-wise function may write to one of its inputs.
//
// Go may fuse a*b + c into one instruction, which rounds once. A conversion forbids that, so
// every product that is added to something is written as float32(a*b) or float64(a*b).
package kernel

//go:generate go run ./gen

// Fast reports whether the kernels run in assembly. Without it, products of matrices take about a
// hundred times as long.
func Fast() bool { return fast }

// assertLengths panics unless the arguments of a kernel fit each other.
func assertLengths(ok bool) {
	if !ok {
		panic("kernel: the lengths of the arguments do not fit")
	}
}

// matrixFits reports whether a slice of the given length has rows of cols elements, stride apart.
func matrixFits(length, rows, cols, stride int) bool {
	switch {
	case rows < 0 || cols < 0 || stride < 0:
		return false
	case rows == 0 || cols == 0:
		return true
	}
	return cols <= length && (stride == 0 || rows-1 <= (length-cols)/stride)
}
