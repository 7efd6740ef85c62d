package neural

import (
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// windowSpec has the attributes that convolution and pooling share. Lists may be empty.
type windowSpec struct {
	autoPad                          string
	kernel, strides, dilations, pads []int
	ceil                             bool
}

// sizesAttr returns a list attribute whose values are from least to tensor.MaxLen.
func sizesAttr(n *op.Node, name string, least int) []int {
	values := n.Ints(name)
	if len(values) > 0 && (slices.Min(values) < least || slices.Max(values) > tensor.MaxLen) {
		n.Fail(fmt.Errorf("the attribute %s has a value that is too small or too large", name))
	}
	return values
}

func readWindowSpec(n *op.Node) windowSpec {
	list := func(name string, least int) []int { return sizesAttr(n, name, least) }
	return windowSpec{
		autoPad: enumAttr(n, "auto_pad", "NOTSET", "VALID", "SAME_UPPER", "SAME_LOWER", ""),
		kernel:  list("kernel_shape", 1), strides: list("strides", 1),
		dilations: list("dilations", 1), pads: list("pads", 0), ceil: n.Bool("ceil_mode", false),
	}
}

// A windowAxis is how a window moves along one axis.
type windowAxis struct {
	size, kernel, stride, dilation int
	before, after                  int // padding
	out                            int // the number of positions
}

func (t windowAxis) dilatedSize() int { return (t.kernel-1)*t.dilation + 1 }

// paddedSize returns the size with padding, and with what the last position needs beyond that.
func (t windowAxis) paddedSize() int {
	return max(t.before+t.size+t.after, (t.out-1)*t.stride+t.dilatedSize())
}

// resolvePadding sets the padding and the number of positions.
func (s windowSpec) resolvePadding(t windowAxis) (windowAxis, error) {
	if t.kernel < 1 || t.dilatedSize() > tensor.MaxLen {
		return t, errors.New("the window is empty or too large")
	}
	switch s.autoPad {
	case "SAME_UPPER", "SAME_LOWER":
		t.out = ceilDiv(t.size, t.stride)
		total := max(0, (t.out-1)*t.stride+t.dilatedSize()-t.size)
		if t.before = total / 2; s.autoPad == "SAME_LOWER" {
			t.before = total - t.before
		}
		t.after = total - t.before
		return t, nil
	case "VALID":
		t.before, t.after, s.ceil = 0, 0, false
	}
	slack := t.before + t.size + t.after - t.dilatedSize()
	if s.ceil {
		slack += t.stride - 1
	}
	if slack < 0 {
		return t, fmt.Errorf("a window of %d does not fit a size of %d", t.dilatedSize(), t.size)
	}
	if t.out = slack/t.stride + 1; s.ceil && (t.out-1)*t.stride >= t.before+t.size {
		t.out-- // the last position would begin after the input
	}
	return t, nil
}

// A slidingWindow slides over the planes of a tensor: its dimensions after the first two.
type slidingWindow struct {
	axes        []windowAxis
	out, padded tensor.Shape
	plane       int // the elements of a plane without padding
}

// matchesAxes reports whether a tensor, the size of a window and the attributes have the same axes.
func (s windowSpec) matchesAxes(x, size tensor.Shape) bool {
	rank := len(size)
	has := func(list []int, n int) bool { return len(list) == 0 || len(list) == n }
	return rank > 0 && len(x) == rank+2 && (len(s.kernel) == 0 || slices.Equal(s.kernel, size)) &&
		has(s.strides, rank) && has(s.dilations, rank) && has(s.pads, 2*rank)
}

// specForAxis returns what the attributes say about axis i.
func (s windowSpec) specForAxis(i, rank, kernel int) windowAxis {
	return windowAxis{
		kernel: kernel, before: cyclicAt(s.pads, i), after: cyclicAt(s.pads, rank+i),
		stride: max(1, cyclicAt(s.strides, i)), dilation: max(1, cyclicAt(s.dilations, i)),
	}
}

// placeWindow places a window of the given size on a tensor.
func (s windowSpec) placeWindow(x, size tensor.Shape) (w slidingWindow, err error) {
	if !s.matchesAxes(x, size) {
		return w, fmt.Errorf("the shape %s does not fit the window %s or its attributes", x, size)
	}
	for i := range size {
		t := s.specForAxis(i, len(size), size[i])
		t.size = x[2+i]
		if t, err = s.resolvePadding(t); err != nil {
			return w, err
		}
		w.axes, w.out = append(w.axes, t), append(w.out, t.out)
		w.padded = append(w.padded, t.paddedSize())
	}
	if _, err := slices.Concat(x[:2], w.padded).Len(); err != nil {
		return w, fmt.Errorf("the padded input is %w: %w", op.ErrLimit, err)
	}
	w.plane = x[2:].Product()
	return w, nil
}

// windowOffsets returns where the windows start in a padded plane, and where the elements of a
// window lie from there, in each of some planes. Both are in row-major order.
func (w slidingWindow) windowOffsets(c *op.Call, planes int) (starts, taps []int32, err error) {
	starts, err = w.latticeOffsets(c, 1, func(t windowAxis) (int, int) { return t.out, t.stride })
	if err == nil {
		taps, err = w.latticeOffsets(c, planes, func(t windowAxis) (int, int) {
			return t.kernel, t.dilation
		})
	}
	return starts, taps, err
}

// latticeOffsets returns the offsets of points in padded planes, with some number and step on each
// axis.
func (w slidingWindow) latticeOffsets(c *op.Call, planes int,
	along func(windowAxis) (n, step int)) ([]int32, error) {
	sizes := []int{planes}
	for _, t := range w.axes {
		n, _ := along(t)
		sizes = append(sizes, n)
	}
	points, err := op.Scratch[int32](c, sizes...)
	if err != nil || len(points) == 0 {
		return nil, err
	}
	points[0] = 0
	done, unit := 1, 1
	repeat := func(n, step int) {
		for i := done; i < done*n; i++ {
			points[i] = points[i-done] + int32(step*unit)
		}
		done *= n
	}
	for i, t := range slices.Backward(w.axes) {
		repeat(along(t))
		unit *= w.padded[i]
	}
	repeat(planes, 1)
	return points, nil
}

// padPlane copies a plane into the middle of dst, and fills the rest with edge.
func padPlane[T any](dst, src []T, axes []windowAxis, edge T) {
	t := axes[0]
	wide, narrow := len(dst)/t.paddedSize(), len(src)/max(t.size, 1)
	array.Fill(dst[:t.before*wide], edge)
	array.Fill(dst[(t.before+t.size)*wide:], edge)
	if dst = dst[t.before*wide:]; wide == narrow {
		copy(dst, src)
		return
	}
	for i := range t.size {
		to, from := dst[i*wide:][:wide], src[i*narrow:][:narrow]
		if before := axes[1].before; len(axes) == 2 { // a call for each row would take longer
			array.Fill(to[:before], edge)
			array.Fill(to[before+copy(to[before:], from):], edge)
		} else {
			padPlane(to, from, axes[1:], edge)
		}
	}
}

// padPlanes returns all planes of x with padding.
func padPlanes[T tensor.Element](c *op.Call, w slidingWindow, x []T, planes int,
	edge T) ([]T, error) {
	size := w.padded.Product()
	if size == w.plane {
		return x, nil
	}
	all, err := op.Scratch[T](c, planes, size)
	if err != nil {
		return nil, err
	}
	return all, parallelFor(c, planes, size, func(_, i int) {
		padPlane(all[i*size:][:size], x[i*w.plane:][:w.plane], w.axes, edge)
	})
}
