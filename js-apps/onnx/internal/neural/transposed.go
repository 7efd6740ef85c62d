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
// window of the result. It is a convolution backwards: in its axes, size is that of the result
// and out that of the input.
type convTranspose struct {
	windowSpec
	groups                     int
	outputPadding, outputShape []int
	filters                    rightOperand[packedMatrices]
}

func buildConvTranspose(n *op.Node) (_ op.Func, err error) {
	requireInputType(n, tensor.Float32)
	v := convTranspose{
		windowSpec: readWindowSpec(n), groups: n.Int("group", 1),
		outputPadding: sizesAttr(n, "output_padding", 0), outputShape: sizesAttr(n, "output_shape",
			1),
	}
	v.filters, err = loadRightOperand(n, v.filterLayout)
	n.NeedsFastKernels = true
	return v.run, err
}

func (v convTranspose) filterLayout(filters tensor.Shape) (weightLayout, error) {
	if len(filters) < 3 || filters.Product() == 0 {
		return weightLayout{}, fmt.Errorf("the shape %s is not that of filters", filters)
	}
	if v.groups < 1 || filters[0]%v.groups != 0 {
		return weightLayout{}, errors.New("the groups do not divide the channels")
	}
	return weightLayout{count: v.groups, k: filters[0] / v.groups, n: filters[1:].Product()}, nil
}

// outputWindow returns the planes of the result, which are cut out of padded ones.
func (v convTranspose) outputWindow(x, filters tensor.Shape) (w slidingWindow, err error) {
	rank := len(filters) - 2
	if len(v.outputShape) == rank+2 {
		v.outputShape = v.outputShape[2:]
	}
	fits := func(list []int) bool { return len(list) == 0 || len(list) == rank }
	if !v.matchesAxes(x, filters[2:]) || !fits(v.outputPadding) || !fits(v.outputShape) ||
		x[1] != filters[0] || x[2:].Product() == 0 {
		return w, fmt.Errorf("the shape %s does not fit the filters %s or the attributes", x, filters)
	}
	for i := range rank {
		t := v.specForAxis(i, rank, filters[2+i])
		t.out = x[2+i]
		if t = v.cropAxis(t, i); t.size < 1 {
			return w, errors.New("the padding leaves no result")
		}
		w.axes, w.out = append(w.axes, t), append(w.out, t.size)
		w.padded = append(w.padded, t.paddedSize())
	}
	if _, err := w.padded.Len(); err != nil {
		return w, fmt.Errorf("the padded result is %w: %w", op.ErrLimit, err)
	}
	return w, nil
}

// cropAxis sets the size of the result along an axis, and the padding that is cut off before it.
func (v convTranspose) cropAxis(t windowAxis, axis int) windowAxis {
	full := (t.out-1)*t.stride + t.dilatedSize() + cyclicAt(v.outputPadding, axis)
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
	shape, filters := c.Input(0).Shape(), v.filters.operandShape(c)
	l, err := v.filterLayout(filters)
	if err != nil {
		return err
	}
	w, err := v.outputWindow(shape, filters)
	if err = cmp.Or(err, checkInputLen(c, 2, v.groups*filters[1])); err != nil {
		return err
	}
	out, err := op.MakeOutput[float32](c, 0,
		slices.Concat(tensor.Shape{shape[0], v.groups * filters[1]}, w.out))
	if err != nil || len(out) == 0 {
		return err
	}
	pixels := shape[2:].Product()
	packed, err1 := v.filters.getOrPack(c, l.packInput)
	s, err2 := newScatterPlan(c, w)
	rows, err3 := op.Scratch[float32](c, pixels, l.k)
	products, err4 := op.Scratch[float32](c, pixels, l.n)
	err = cmp.Or(err1, err2, err3, err4)
	for i := 0; i < shape[0]*v.groups && err == nil; i++ {
		kernel.Transpose(rows, l.k, cyclicRow(floatInput(c, 0), i, len(rows)), pixels, l.k, pixels)
		if err = packed.selectMatrix(i%v.groups).multiplyRows(c, products, rows, pixels,
			nil); err != nil {
			break
		}
		err = parallelFor(c, filters[1], len(products)/filters[1], func(worker, j int) {
			filter := i*filters[1] + j
			s.scatterPlane(worker, cyclicRow(out, filter, len(s.outputOffsets)),
				products[j*len(s.taps):], l.n,
				cyclicAt(floatInput(c, 2), filter))
		})
	}
	return err
}

// scatterPlan adds windows to a padded plane.
type scatterPlan struct {
	starts, taps  []int32
	outputOffsets []int32 // where the elements of the result lie, from corner on
	corner        int
	planes        workerScratch[float32]
}

func newScatterPlan(c *op.Call, w slidingWindow) (s scatterPlan, err error) {
	var err1, err2, err3 error
	s.starts, s.taps, err1 = w.windowOffsets(c, 1)
	s.outputOffsets, err2 = w.latticeOffsets(c, 1, func(t windowAxis) (int, int) {
		return t.size, 1
	})
	s.planes, err3 = newWorkerScratch[float32](c, w.padded...)
	for i, t := range w.axes {
		s.corner = s.corner*w.padded[i] + t.before
	}
	return s, cmp.Or(err1, err2, err3)
}

// scatterPlane computes the result of one filter. The products of two pixels are stride apart.
func (s scatterPlan) scatterPlane(worker int, out, products []float32, stride int, bias float32) {
	sums := s.planes.forWorker(worker)
	clear(sums)
	for pixel, start := range s.starts {
		for j, v := range products[pixel*stride:][:len(s.taps)] {
			sums[start+s.taps[j]] += v
		}
	}
	for i, at := range s.outputOffsets {
		out[i] = sums[s.corner+int(at)] + bias
	}
}
