package neural

import (
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// A convolution is a product for each image and group of channels. The rows of its left side are
// the windows, and the columns of its right side the filters.
type convolution struct {
	sliding
	groups int
	norm   *affine // a batch normalisation that follows, or nil
	relu   bool    // Relu follows that
}

func (v convolution) read(n *op.Node) convolution {
	v.sliding, v.groups, n.Dense = readSliding(n), n.Int("group", 1), true
	return v
}

func (v convolution) layout(filters tensor.Shape) (layout, error) {
	if len(filters) < 3 || filters.Product() == 0 {
		return layout{}, fmt.Errorf("the shape %s is not that of filters", filters)
	}
	if v.groups < 1 || filters[0]%v.groups != 0 {
		return layout{}, errors.New("the groups do not divide the filters")
	}
	return layout{v.groups, filters[1:].Product(), filters[0] / v.groups, true}, nil
}

// A sweep is a convolution of an input of some shape.
type sweep struct {
	grid
	window
	layout       layout
	shape        tensor.Shape // of the result
	channels     int          // of a group's input
	starts, taps []int32
}

func (v convolution) sweep(c *op.Call, filters tensor.Shape) (s sweep, err error) {
	x := c.Input(0).Shape()
	if s.layout, err = v.layout(filters); err != nil {
		return s, err
	}
	if s.window, err = v.over(x, filters[2:]); err != nil {
		return s, err
	}
	if s.channels = filters[1]; x[1] != s.channels*v.groups {
		return s, fmt.Errorf("the shape %s must have %d channels", x, s.channels*v.groups)
	}
	s.shape = slices.Concat(tensor.Shape{x[0], filters[0]}, s.out)
	s.grid = grid{x[0] * v.groups, s.out.Product(), s.layout.k, s.layout.n}
	s.starts, s.taps, err = s.offsets(c, s.channels)
	return s, err
}

// filter returns the number of a tile's first filter.
func (s sweep) filter(t tile) int { return t.product%s.layout.count*s.n + t.col }

// corner returns the index of a tile's first element in the result, where it lies transposed.
func (s sweep) corner(t tile) int { return (t.product*s.n+t.col)*s.m + t.row }

func (v convolution) build(n *op.Node) (op.Func, error) {
	wantAll(n, tensor.Float32)
	v = v.read(n)
	filters, err := loadRight(n, v.layout)
	return func(c *op.Call) error {
		s, err := v.sweep(c, filters.shapeIn(c))
		if err == nil {
			err = wantLen(c, 2, s.shape[1])
		}
		if err != nil {
			return err
		}
		w, err := filters.get(c, s.layout.pack)
		if err != nil {
			return err
		}
		return v.convolve(c, s, w)
	}, err
}

func (v convolution) convolve(c *op.Call, s sweep, w weights) error {
	out, err := op.Make[float32](c, 0, s.shape)
	if err != nil || len(out) == 0 {
		return err
	}
	x, err := padAll(c, s.window, floats(c, 0), s.count*s.channels, 0)
	if err != nil {
		return err
	}
	tiles, err := newRooms[float32](c, s.height(), s.width())
	if err != nil {
		return err
	}
	taps, input := kernel.NewTaps(s.taps), len(x)/s.count
	finish := kernel.Finish{Bias: floats(c, 2), Relu: v.relu}
	if v.norm != nil {
		finish.Scale, finish.Shift = v.norm.factor, v.norm.term
	}
	return s.run(c, func(worker int, t tile) {
		sums, filter := tiles.of(worker), s.filter(t)
		kernel.MatMulAt(sums, t.cols, x[t.product*input:][:input], s.starts[t.row:][:t.rows], taps,
			w.matrix(t.product%w.count).Columns(t.col, t.col+t.cols),
			finish.Columns(filter, filter+t.cols))
		kernel.Transpose(out[s.corner(t):], s.m, sums, t.cols, t.rows, t.cols)
	})
}
