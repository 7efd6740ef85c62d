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
	windowSpec
	groups int
	norm   *channelAffine // a batch normalisation that follows, or nil
	relu   bool           // Relu follows that
}

func (v convolution) readAttrs(n *op.Node) convolution {
	v.windowSpec, v.groups, n.NeedsFastKernels = readWindowSpec(n), n.Int("group", 1), true
	return v
}

func (v convolution) filterLayout(filters tensor.Shape) (weightLayout, error) {
	if len(filters) < 3 || filters.Product() == 0 {
		return weightLayout{}, fmt.Errorf("the shape %s is not that of filters", filters)
	}
	if v.groups < 1 || filters[0]%v.groups != 0 {
		return weightLayout{}, errors.New("the groups do not divide the filters")
	}
	return weightLayout{v.groups, filters[1:].Product(), filters[0] / v.groups, true}, nil
}

// A convPlan is a convolution of an input of some shape.
type convPlan struct {
	tileGrid
	slidingWindow
	layout       weightLayout
	shape        tensor.Shape // of the result
	channels     int          // of a group's input
	starts, taps []int32
}

func (v convolution) planConv(c *op.Call, filters tensor.Shape) (s convPlan, err error) {
	x := c.Input(0).Shape()
	if s.layout, err = v.filterLayout(filters); err != nil {
		return s, err
	}
	if s.slidingWindow, err = v.placeWindow(x, filters[2:]); err != nil {
		return s, err
	}
	if s.channels = filters[1]; x[1] != s.channels*v.groups {
		return s, fmt.Errorf("the shape %s must have %d channels", x, s.channels*v.groups)
	}
	s.shape = slices.Concat(tensor.Shape{x[0], filters[0]}, s.out)
	s.tileGrid = tileGrid{x[0] * v.groups, s.out.Product(), s.layout.k, s.layout.n}
	s.starts, s.taps, err = s.windowOffsets(c, s.channels)
	return s, err
}

// firstFilter returns the number of a tile's first filter.
func (s convPlan) firstFilter(t tile) int { return t.product%s.layout.count*s.n + t.col }

// outputOffset returns the index of a tile's first element in the result, where it lies transposed.
func (s convPlan) outputOffset(t tile) int { return (t.product*s.n+t.col)*s.m + t.row }

func (v convolution) buildConv(n *op.Node) (op.Func, error) {
	requireInputType(n, tensor.Float32)
	v = v.readAttrs(n)
	filters, err := loadRightOperand(n, v.filterLayout)
	return func(c *op.Call) error {
		s, err := v.planConv(c, filters.operandShape(c))
		if err == nil {
			err = checkInputLen(c, 2, s.shape[1])
		}
		if err != nil {
			return err
		}
		w, err := filters.getOrPack(c, s.layout.packInput)
		if err != nil {
			return err
		}
		return v.convolveFloats(c, s, w)
	}, err
}

func (v convolution) convolveFloats(c *op.Call, s convPlan, w packedMatrices) error {
	out, err := op.MakeOutput[float32](c, 0, s.shape)
	if err != nil || len(out) == 0 {
		return err
	}
	x, err := padPlanes(c, s.slidingWindow, floatInput(c, 0), s.count*s.channels, 0)
	if err != nil {
		return err
	}
	tiles, err := newWorkerScratch[float32](c, s.tileHeight(), s.tileWidth())
	if err != nil {
		return err
	}
	taps, input := kernel.NewTaps(s.taps), len(x)/s.count
	epilogue := kernel.Epilogue{Bias: floatInput(c, 2), Relu: v.relu}
	if v.norm != nil {
		epilogue.Scale, epilogue.Shift = v.norm.factor, v.norm.term
	}
	return s.forEachTile(c, func(worker int, t tile) {
		sums, filter := tiles.forWorker(worker), s.firstFilter(t)
		kernel.MatMulAt(sums, t.cols, x[t.product*input:][:input], s.starts[t.row:][:t.rows], taps,
			w.matrixAt(t.product%w.count).Columns(t.col, t.col+t.cols),
			epilogue.Columns(filter, filter+t.cols))
		kernel.Transpose(out[s.outputOffset(t):], s.m, sums, t.cols, t.rows, t.cols)
	})
}
