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

// A pool combines the elements of each window, in row-major order.
type pool struct {
	window
	shape        tensor.Shape // of the result
	starts, taps []int32
}

func readPooling(n *op.Node) sliding {
	s := readSliding(n)
	if len(s.kernel) == 0 {
		n.Fail(errors.New("the attribute kernel_shape is missing"))
	}
	return s
}

func (s sliding) pool(c *op.Call) (p pool, err error) {
	x := c.Input(0).Shape()
	if p.window, err = s.over(x, s.kernel); err != nil {
		return p, err
	}
	p.shape = slices.Concat(x[:2], p.out)
	p.starts, p.taps, err = p.offsets(c, 1)
	return p, err
}

// fold sets out to the elements of each window of x, combined by f. Padding has the value neutral.
func (p pool) fold(c *op.Call, out, x []float32, neutral float32,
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
	planes, errPlanes := newRooms[float32](c, size)
	lines, errLines := newRooms[float32](c, width)
	if err := cmp.Or(errPlanes, errLines); err != nil {
		return err
	}
	return each(c, len(out)/positions, size, func(worker, i int) {
		plane, line, result := planes.of(worker), lines.of(worker), row(out, i, positions)
		pad(plane, x[i*p.plane:][:p.plane], p.tracks, neutral)
		if dense {
			copy(line, plane)
		} else {
			pick(result, plane, p.starts)
		}
		for _, tap := range p.taps[1:] {
			if c.Err() != nil {
				return
			}
			if dense {
				f(line, line, plane[tap:][:width])
			} else {
				pick(line, plane[tap:], p.starts)
				f(result, result, line)
			}
		}
		if dense {
			pick(result, line, p.starts)
		}
	})
}

func pick(dst, x []float32, at []int32) {
	for i, j := range at {
		dst[i] = x[j]
	}
}

func buildAveragePool(n *op.Node) (op.Func, error) {
	n.Want(0, tensor.Float32)
	s, withPadding := readPooling(n), n.Bool("count_include_pad", false)
	return func(c *op.Call) error {
		p, err := s.pool(c)
		if err != nil {
			return err
		}
		out, errOut := op.Make[float32](c, 0, p.shape)
		counts, errCounts := op.Scratch[float32](c, len(p.starts))
		if err := cmp.Or(errOut, errCounts); err != nil || len(out) == 0 {
			return err
		}
		if err := p.fold(c, out, floats(c, 0), 0, kernel.Add); err != nil {
			return err
		}
		err = each(c, len(counts), 1, func(_, i int) {
			counts[i] = float32(p.count(i, withPadding))
		})
		for sums := range slices.Chunk(out, len(counts)) {
			kernel.Div(sums, sums, counts)
		}
		return err
	}, nil
}

// count returns how many elements of window i lie in the input, or in the input and its padding.
// With ceil_mode a window can reach beyond the padding. PyTorch does not count that part, and
// ONNX's own cases do for dilated windows, which PyTorch does not have.
func (p pool) count(i int, withPadding bool) int {
	if withPadding && slices.ContainsFunc(p.tracks, func(t track) bool { return t.dilation > 1 }) {
		return len(p.taps)
	}
	count := 1
	for _, t := range slices.Backward(p.tracks) {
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

func withIndices(n *op.Node) []tensor.Type { return []tensor.Type{n.Type(0), tensor.Int64} }

func buildMaxPool(n *op.Node) (op.Func, error) {
	n.Want(0, tensor.Float32, tensor.Uint8, tensor.Int8)
	s, columnMajor := readPooling(n), n.Bool("storage_order", false)
	return func(c *op.Call) error {
		p, err := s.pool(c)
		if err != nil {
			return err
		}
		switch c.Input(0).Type() {
		case tensor.Uint8:
			return maxOfBytes[uint8](c, p, 0, columnMajor)
		case tensor.Int8:
			return maxOfBytes[int8](c, p, math.MinInt8, columnMajor)
		}
		out, err := op.Make[float32](c, 0, p.shape)
		if err != nil {
			return err
		}
		return p.max(c, out, floats(c, 0), float32(math.Inf(-1)), columnMajor)
	}, nil
}

func maxOfBytes[T int8 | uint8](c *op.Call, p pool, least float32, columnMajor bool) error {
	out, errOut := op.Make[T](c, 0, p.shape)
	x, errX := op.Scratch[float32](c, c.Input(0).Len())
	maxima, errMaxima := op.Scratch[float32](c, p.shape...)
	if err := cmp.Or(errOut, errX, errMaxima); err != nil {
		return err
	}
	for i, v := range tensor.Data[T](c.Input(0)) {
		x[i] = float32(v)
	}
	err := p.max(c, maxima, x, least, columnMajor)
	for i, v := range maxima {
		out[i] = T(v)
	}
	return err
}

// max sets out to the greatest element of each window, and makes output 1 of the index of the
// first such element, or -1 for a window that has only padding.
func (p pool) max(c *op.Call, out, x []float32, least float32, columnMajor bool) error {
	if err := p.fold(c, out, x, least, kernel.Max); err != nil || !c.Needs(1) {
		return err
	}
	indices, errIndices := op.Make[int64](c, 1, p.shape)
	plain, errPlain := op.Scratch[int32](c, p.plane)
	if err := cmp.Or(errIndices, errPlain); err != nil || len(out) == 0 {
		return err
	}
	for i := range plain {
		plain[i] = int32(i)
	}
	origins, err := padAll(c, p.window, plain, 1, -1)
	if err != nil {
		return err
	}
	return each(c, len(out), len(p.taps), func(_, i int) {
		first, start := i/len(p.starts)*p.plane, cyclic(p.starts, i)
		indices[i] = -1
		for _, tap := range p.taps {
			if at := int(origins[start+tap]); at >= 0 && cmp.Compare(x[first+at], out[i]) == 0 {
				indices[i] = int64(first + p.index(at, columnMajor))
				return
			}
		}
	})
}

// index returns the index of element i of a plane in the wanted order.
func (p pool) index(i int, columnMajor bool) (index int) {
	if !columnMajor {
		return i
	}
	for _, t := range slices.Backward(p.tracks) {
		index, i = index*t.size+i%t.size, i/t.size
	}
	return index
}

// globalPool reduces each plane to one number.
func globalPool(reduce func([]float32) float32) op.Func {
	return func(c *op.Call) error {
		shape, x := slices.Clone(c.Input(0).Shape()), floats(c, 0)
		if len(shape) < 2 || shape[2:].Product() == 0 {
			return fmt.Errorf("the shape %s has no planes, or empty ones", shape)
		}
		size := shape[2:].Product()
		for i := 2; i < len(shape); i++ {
			shape[i] = 1
		}
		out, err := op.Make[float32](c, 0, shape)
		if err != nil {
			return err
		}
		return each(c, len(out), size, func(_, i int) { out[i] = reduce(x[i*size:][:size]) })
	}
}
