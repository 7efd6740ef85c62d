package neural

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// quantGranularity says which elements share a scale and a zero point: all, those at one index of
// an axis, or a block of neighbours along the axis.
type quantGranularity struct{ axis, block int }

func readGranularity(n *op.Node) quantGranularity {
	n.RequireType(1, tensor.Float32)
	g := quantGranularity{n.Int("axis", 1), n.Int("block_size", 0)}
	if g.block < 0 || g.block > tensor.MaxLen {
		n.Fail(errors.New("the attribute block_size is too small or too large"))
	}
	return g
}

// forEachScaleRange calls f for ranges of the elements of input 0, with the index of the scale that
// they share.
func (g quantGranularity) forEachScaleRange(c *op.Call, f func(from, to, scale int)) error {
	x, scales := c.Input(0), c.Input(1)
	if err := checkInputLen(c, 2, scales.Len()); err != nil {
		return err
	}
	if scales.Len() == 1 {
		return c.ParallelRanges(x.Len(), 1, func(_, from, to int) { f(from, to, 0) })
	}
	axis, err := op.NormalizeAxis(g.axis, x.Rank())
	if err != nil {
		return err
	}
	size, inner := x.Shape()[axis], x.Shape()[axis+1:].Product()
	want := tensor.Shape{size}
	if g.block > 0 {
		want = slices.Clone(x.Shape())
		want[axis] = ceilDiv(size, g.block)
	}
	if !slices.Equal(scales.Shape(), want) {
		return fmt.Errorf("the scales have the shape %s, not %s", scales.Shape(), want)
	}
	if g.block == 0 {
		return parallelFor(c, x.Len()/max(inner, 1), inner, func(_, i int) {
			f(i*inner, (i+1)*inner, i%size)
		})
	}
	return parallelFor(c, x.Len(), 1, func(_, i int) {
		line := i / inner
		f(i, i+1, (line/size*want[axis]+line%size/g.block)*inner+i%inner)
	})
}

func quantizedType(n *op.Node) []tensor.Type {
	if n.Input(2) != nil {
		return []tensor.Type{n.Type(2)}
	}
	if typ := n.Int("output_dtype", 0); typ != 0 {
		return []tensor.Type{tensor.Type(min(uint(typ), math.MaxUint8))}
	}
	return []tensor.Type{tensor.Uint8}
}

// requireFloat32Attr refuses a node if an attribute names another type than float32.
func requireFloat32Attr(n *op.Node, name string) {
	if typ := n.Int(name, 0); typ != 0 && typ != int(tensor.Float32) {
		n.Fail(fmt.Errorf("the attribute %s must name float32", name))
	}
}

func buildQuantize(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.Float32)
	requireFloat32Attr(n, "precision")
	g := readGranularity(n)
	switch typ := quantizedType(n)[0]; typ {
	case tensor.Uint8:
		return quantizeFunc(g, kernel.Quantize), nil
	case tensor.Int8:
		return quantizeFunc(g, saturatingQuantizer[int8](math.MinInt8, math.MaxInt8)), nil
	case tensor.Uint16:
		return quantizeFunc(g, saturatingQuantizer[uint16](0, math.MaxUint16)), nil
	case tensor.Int16:
		return quantizeFunc(g, saturatingQuantizer[int16](math.MinInt16, math.MaxInt16)), nil
	default:
		return nil, fmt.Errorf("the result is %s: supported are integers of 8 and 16 bits", typ)
	}
}

// saturatingQuantizer returns the like of kernel.Quantize for another type.
func saturatingQuantizer[T tensor.Integer](lo, hi int32) func([]T, []float32, float32, T) {
	return func(dst []T, x []float32, scale float32, zero T) {
		for i, v := range x {
			dst[i] = T(kernel.Saturate(v/scale, int32(zero), lo, hi))
		}
	}
}

func quantizeFunc[T tensor.Integer](g quantGranularity, f func([]T, []float32, float32,
	T)) op.Func {
	return func(c *op.Call) error {
		out, err := op.MakeOutput[T](c, 0, c.Input(0).Shape())
		if err != nil {
			return err
		}
		x, scales, zeros := floatInput(c, 0), floatInput(c, 1), tensor.Data[T](c.Input(2))
		return g.forEachScaleRange(c, func(from, to, i int) {
			f(out[from:to], x[from:to], scales[i], cyclicAt(zeros, i))
		})
	}
}

func buildDequantize(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.Uint8, tensor.Int8, tensor.Uint16, tensor.Int16, tensor.Int32)
	n.RequireType(2, n.Type(0))
	requireFloat32Attr(n, "output_dtype")
	g := readGranularity(n)
	return map[tensor.Type]op.Func{
		tensor.Uint8: dequantizeFunc[uint8](g), tensor.Int8: dequantizeFunc[int8](g),
		tensor.Uint16: dequantizeFunc[uint16](g), tensor.Int16: dequantizeFunc[int16](g),
		tensor.Int32: dequantizeFunc[int32](g),
	}[n.Type(0)], nil
}

func dequantizeFunc[T tensor.Integer](g quantGranularity) op.Func {
	return func(c *op.Call) error {
		out, err := op.MakeOutput[float32](c, 0, c.Input(0).Shape())
		if err != nil {
			return err
		}
		x, scales, zeros := tensor.Data[T](c.Input(0)), floatInput(c, 1), tensor.Data[T](c.Input(2))
		return g.forEachScaleRange(c, func(from, to, i int) {
			scale, zero := scales[i], int32(cyclicAt(zeros, i))
			for j := from; j < to; j++ {
				out[j] = float32(int32(x[j])-zero) * scale
			}
		})
	}
}

// runDynamicQuantize chooses the scale and the zero point that fit the elements and 0 into a byte.
func runDynamicQuantize(c *op.Call) error {
	x := floatInput(c, 0)
	out, errOut := op.MakeOutput[uint8](c, 0, c.Input(0).Shape())
	scale, errScale := op.MakeOutput[float32](c, 1, nil)
	zero, errZero := op.MakeOutput[uint8](c, 2, nil)
	lo, hi, err := rangeWithZero(c, x)
	if err = cmp.Or(errOut, errScale, errZero, err); err != nil {
		return err
	}
	if scale[0] = (hi - lo) / math.MaxUint8; hi == lo {
		scale[0] = 1
	}
	zero[0] = uint8(kernel.Saturate(-lo/scale[0], 0, 0, math.MaxUint8))
	return c.ParallelRanges(len(x), 1, func(_, from, to int) {
		kernel.Quantize(out[from:to], x[from:to], scale[0], zero[0])
	})
}

// rangeWithZero returns the least and the greatest of 0 and the numbers in x.
func rangeWithZero(c *op.Call, x []float32) (lo, hi float32, err error) {
	var mu sync.Mutex // guards lo and hi
	err = c.ParallelRanges(len(x), 1, func(_, from, to int) {
		least, greatest := kernel.MinMax(x[from:to])
		mu.Lock()
		defer mu.Unlock()
		lo, hi = min(lo, least), max(hi, greatest)
	})
	return lo, hi, err
}
