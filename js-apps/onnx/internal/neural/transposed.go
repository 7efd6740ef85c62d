package neural

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// convTranspose multiplies the channels of each pixel by the filters, and adds the products to a
// window of the result. It is a convolution backwards: in its tracks, size is that of the result
// and out that of the input.
type convTranspose struct {
	sliding
	groups                     int
	outputPadding, outputShape []int
	filters                    right[weights]
}

func buildConvTranspose(n *op.Node) (_ op.Func, err error) {
	wantAll(n, tensor.Float32)
	v := convTranspose{
		sliding: readSliding(n), groups: n.Int("group", 1),
		outputPadding: sizes(n, "output_padding", 0), outputShape: sizes(n, "output_shape", 1),
	}
	v.filters, err = loadRight(n, v.layout)
	n.Dense = true
	return v.run, err
}

func (v convTranspose) layout(filters tensor.Shape) (layout, error) {
	if len(filters) < 3 || filters.Product() == 0 {
		return layout{}, fmt.Errorf("the shape %s is not that of filters", filters)
	}
	if v.groups < 1 || filters[0]%v.groups != 0 {
		return layout{}, errors.New("the groups do not divide the channels")
	}
	return layout{count: v.groups, k: filters[0] / v.groups, n: filters[1:].Product()}, nil
}

// window returns the planes of the result, which are cut out of padded ones.
func (v convTranspose) window(x, filters tensor.Shape) (w window, err error) {
	rank := len(filters) - 2
	if len(v.outputShape) == rank+2 {
		v.outputShape = v.outputShape[2:]
	}
	fits := func(list []int) bool { return len(list) == 0 || len(list) == rank }
	if !v.fits(x, filters[2:]) || !fits(v.outputPadding) || !fits(v.outputShape) ||
		x[1] != filters[0] || x[2:].Product() == 0 {
		return w, fmt.Errorf("the shape %s does not fit the filters %s or the attributes", x, filters)
	}
	for i := range rank {
		t := v.track(i, rank, filters[2+i])
		t.out = x[2+i]
		if t = v.crop(t, i); t.size < 1 {
			return w, errors.New("the padding leaves no result")
		}
		w.tracks, w.out = append(w.tracks, t), append(w.out, t.size)
		w.padded = append(w.padded, t.padded())
	}
	if _, err := w.padded.Len(); err != nil {
		return w, fmt.Errorf("the padded result is %w: %w", op.ErrLimit, err)
	}
	return w, nil
}

// crop sets the size of the result along an axis, and the padding that is cut off before it.
func (v convTranspose) crop(t track, axis int) track {
	full := (t.out-1)*t.stride + t.span() + cyclic(v.outputPadding, axis)
	switch {
	case len(v.outputShape) > 0:
		t.size = v.outputShape[axis]
	case v.autoPad == "SAME_UPPER" || v.autoPad == "SAME_LOWER":
		t.size = t.out * t.stride
	case v.autoPad == "VALID":
		t.size, t.before, t.after = full, 0, 0
		return t
	default:
		t.size = full - t.before - t.after
		return t
	}
	total := max(full-t.size, 0)
	if t.before = total - total/2; v.autoPad == "SAME_UPPER" {
		t.before = total / 2
	}
	t.after = total - t.before
	return t
}

func (v convTranspose) run(c *op.Call) error {
	shape, filters := c.Input(0).Shape(), v.filters.shapeIn(c)
	l, err := v.layout(filters)
	if err != nil {
		return err
	}
	w, err := v.window(shape, filters)
	if err = cmp.Or(err, wantLen(c, 2, v.groups*filters[1])); err != nil {
		return err
	}
	out, err := op.Make[float32](c, 0,
		slices.Concat(tensor.Shape{shape[0], v.groups * filters[1]}, w.out))
	if err != nil || len(out) == 0 {
		return err
	}
	pixels := shape[2:].Product()
	packed, err1 := v.filters.get(c, l.pack)
	s, err2 := newScatter(c, w)
	rows, err3 := op.Scratch[float32](c, pixels, l.k)
	products, err4 := op.Scratch[float32](c, pixels, l.n)
	err = cmp.Or(err1, err2, err3, err4)
	for i := 0; i < shape[0]*v.groups && err == nil; i++ {
		kernel.Transpose(rows, l.k, row(floats(c, 0), i, len(rows)), pixels, l.k, pixels)
		if err = packed.only(i%v.groups).apply(c, products, rows, pixels, nil); err != nil {
			break
		}
		err = each(c, filters[1], len(products)/filters[1], func(worker, j int) {
			filter := i*filters[1] + j
			s.plane(worker, row(out, filter, len(s.kept)), products[j*len(s.taps):], l.n,
				cyclic(floats(c, 2), filter))
		})
	}
	return err
}

// scatter adds windows to a padded plane.
type scatter struct {
	starts, taps []int32
	kept         []int32 // where the elements of the result lie, from corner on
	corner       int
	planes       rooms[float32]
}

func newScatter(c *op.Call, w window) (s scatter, err error) {
	var err1, err2, err3 error
	s.starts, s.taps, err1 = w.offsets(c, 1)
	s.kept, err2 = w.lattice(c, 1, func(t track) (int, int) { return t.size, 1 })
	s.planes, err3 = newRooms[float32](c, w.padded...)
	for i, t := range w.tracks {
		s.corner = s.corner*w.padded[i] + t.before
	}
	return s, cmp.Or(err1, err2, err3)
}

// plane computes the result of one filter. The products of two pixels are stride apart.
func (s scatter) plane(worker int, out, products []float32, stride int, bias float32) {
	sums := s.planes.of(worker)
	clear(sums)
	for pixel, start := range s.starts {
		for j, v := range products[pixel*stride:][:len(s.taps)] {
			sums[start+s.taps[j]] += v
		}
	}
	for i, at := range s.kept {
		out[i] = sums[s.corner+int(at)] + bias
	}
}
