package neural

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// A poolPlan combines the elements of each window, in row-major order.
type poolPlan struct {
	slidingWindow
	shape        tensor.Shape // of the result
	starts, taps []int32
}

func readPooling(n *op.Node) windowSpec {
	s := readWindowSpec(n)
	if len(s.kernel) == 0 {
		n.Fail(errors.New("the attribute kernel_shape is missing"))
	}
	return s
}

func (s windowSpec) planPool(c *op.Call) (p poolPlan, err error) {
	x := c.Input(0).Shape()
	if p.slidingWindow, err = s.placeWindow(x, s.kernel); err != nil {
		return p, err
	}
	p.shape = slices.Concat(x[:2], p.out)
	p.starts, p.taps, err = p.windowOffsets(c, 1)
	return p, err
}

// reduceWindows sets out to the elements of each window of x, combined by f. Padding has the value
// neutral.
func (p poolPlan) reduceWindows(c *op.Call, out, x []float32, neutral float32,
	f func(dst, a, b []float32)) error {
	if len(out) == 0 {
		return nil
	}
	size, positions := p.padded.Product(), len(p.starts)
	// Unless the strides are long, it is quicker to compute the windows between the wanted ones
	// too, from whole rows, than to pick the elements of each.
	width := int(p.starts[positions-1]) + 1
	dense := width <= 8*positions
	if !dense {
		width = positions
	}
	planes, errPlanes := newWorkerScratch[float32](c, size)
	lines, errLines := newWorkerScratch[float32](c, width)
	if err := cmp.Or(errPlanes, errLines); err != nil {
		return err
	}
	return parallelFor(c, len(out)/positions, size, func(worker, i int) {
		plane, line, result := planes.forWorker(worker), lines.forWorker(worker), cyclicRow(out, i,
			positions)
		padPlane(plane, x[i*p.plane:][:p.plane], p.axes, neutral)
		if dense {
			copy(line, plane)
		} else {
			gatherAt(result, plane, p.starts)
		}
		for _, tap := range p.taps[1:] {
			if c.Err() != nil {
				return
			}
			if dense {
				f(line, line, plane[tap:][:width])
			} else {
				gatherAt(line, plane[tap:], p.starts)
				f(result, result, line)
			}
		}
		if dense {
			gatherAt(result, line, p.starts)
		}
	})
}

func gatherAt(dst, x []float32, at []int32) {
	for i, j := range at {
		dst[i] = x[j]
	}
}

func buildAveragePool(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.Float32)
	s, withPadding := readPooling(n), n.Bool("count_include_pad", false)
	return func(c *op.Call) error {
		p, err := s.planPool(c)
		if err != nil {
			return err
		}
		out, errOut := op.MakeOutput[float32](c, 0, p.shape)
		counts, errCounts := op.Scratch[float32](c, len(p.starts))
		if err := cmp.Or(errOut, errCounts); err != nil || len(out) == 0 {
			return err
		}
		if err := p.reduceWindows(c, out, floatInput(c, 0), 0, kernel.Add); err != nil {
			return err
		}
		err = parallelFor(c, len(counts), 1, func(_, i int) {
			counts[i] = float32(p.countWindowElements(i, withPadding))
		})
		for sums := range slices.Chunk(out, len(counts)) {
			kernel.Div(sums, sums, counts)
		}
		return err
	}, nil
}

// countWindowElements returns how many elements of window i lie in the input, or in the input and
// its padding. With ceil_mode a window can reach beyond the padding. PyTorch does not count that
// part, and ONNX's own cases do for dilated windows, which PyTorch does not have.
func (p poolPlan) countWindowElements(i int, withPadding bool) int {
	if withPadding && slices.ContainsFunc(p.axes, func(t windowAxis) bool {
		return t.dilation > 1
	}) {
		return len(p.taps)
	}
	count := 1
	for _, t := range slices.Backward(p.axes) {
		from, to := t.before, t.before+t.size
		if withPadding {
			from, to = 0, to+t.after
		}
		below := func(limit int) int {
			return min(t.kernel, ceilDiv(max(0, limit-i%t.out*t.stride), t.dilation))
		}
		count *= below(to) - below(from)
		i /= t.out
	}
	return count
}

func maxPoolResultTypes(n *op.Node) []tensor.Type { return []tensor.Type{n.Type(0), tensor.Int64} }

func buildMaxPool(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.Float32, tensor.Uint8, tensor.Int8)
	s, columnMajor := readPooling(n), n.Bool("storage_order", false)
	return func(c *op.Call) error {
		p, err := s.planPool(c)
		if err != nil {
			return err
		}
		switch c.Input(0).Type() {
		case tensor.Uint8:
			return maxPoolBytes[uint8](c, p, 0, columnMajor)
		case tensor.Int8:
			return maxPoolBytes[int8](c, p, math.MinInt8, columnMajor)
		}
		out, err := op.MakeOutput[float32](c, 0, p.shape)
		if err != nil {
			return err
		}
		return p.maxPool(c, out, floatInput(c, 0), float32(math.Inf(-1)), columnMajor)
	}, nil
}

func maxPoolBytes[T int8 | uint8](c *op.Call, p poolPlan, least float32, columnMajor bool) error {
	out, errOut := op.MakeOutput[T](c, 0, p.shape)
	x, errX := op.Scratch[float32](c, c.Input(0).Len())
	maxima, errMaxima := op.Scratch[float32](c, p.shape...)
	if err := cmp.Or(errOut, errX, errMaxima); err != nil {
		return err
	}
	for i, v := range tensor.Data[T](c.Input(0)) {
		x[i] = float32(v)
	}
	err := p.maxPool(c, maxima, x, least, columnMajor)
	for i, v := range maxima {
		out[i] = T(v)
	}
	return err
}

// maxPool sets out to the greatest element of each window, and makes output 1 of the index of the
// first such element, or -1 for a window that has only padding.
func (p poolPlan) maxPool(c *op.Call, out, x []float32, least float32, columnMajor bool) error {
	if err := p.reduceWindows(c, out, x, least, kernel.Max); err != nil || !c.NeedsOutput(1) {
		return err
	}
	indices, errIndices := op.MakeOutput[int64](c, 1, p.shape)
	plain, errPlain := op.Scratch[int32](c, p.plane)
	if err := cmp.Or(errIndices, errPlain); err != nil || len(out) == 0 {
		return err
	}
	for i := range plain {
		plain[i] = int32(i)
	}
	origins, err := padPlanes(c, p.slidingWindow, plain, 1, -1)
	if err != nil {
		return err
	}
	return parallelFor(c, len(out), len(p.taps), func(_, i int) {
		first, start := i/len(p.starts)*p.plane, cyclicAt(p.starts, i)
		indices[i] = -1
		for _, tap := range p.taps {
			if at := int(origins[start+tap]); at >= 0 && cmp.Compare(x[first+at], out[i]) == 0 {
				indices[i] = int64(first + p.planeIndex(at, columnMajor))
				return
			}
		}
	})
}

// planeIndex returns the index of element i of a plane in the wanted order.
func (p poolPlan) planeIndex(i int, columnMajor bool) (index int) {
	if !columnMajor {
		return i
	}
	for _, t := range slices.Backward(p.axes) {
		index, i = index*t.size+i%t.size, i/t.size
	}
	return index
}

// globalPool reduces each plane to one number.
func globalPool(reduce func([]float32) float32) op.Func {
	return func(c *op.Call) error {
		shape, x := slices.Clone(c.Input(0).Shape()), floatInput(c, 0)
		if len(shape) < 2 || shape[2:].Product() == 0 {
			return fmt.Errorf("the shape %s has no planes, or empty ones", shape)
		}
		size := shape[2:].Product()
		for i := 2; i < len(shape); i++ {
			shape[i] = 1
		}
		out, err := op.MakeOutput[float32](c, 0, shape)
		if err != nil {
			return err
		}
		return parallelFor(c, len(out), size, func(_, i int) { out[i] = reduce(x[i*size:][:size]) })
	}
}
