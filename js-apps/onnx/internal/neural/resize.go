package neural

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// resizeOp works on one axis after the other. Positions and weights are float64.
type resizeOp struct {
	mode, transform, nearest, policy string
	axes                             []int
	antialias, excludeOutside        bool
	cubic                            float64
	outside                          float32
	scalesInput                      int
	snaps                            bool // see snapToHalf
}

const (
	crop       = "tf_crop_and_resize"
	oldNearest = "opset 10" // ceil for an axis that shrinks, else floor
)

func buildResize(n *op.Node) (op.Func, error) {
	r := resizeOp{
		mode: enumAttr(n, "mode", "nearest", "linear", "cubic"),
		transform: enumAttr(n, "coordinate_transformation_mode", "half_pixel",
			"half_pixel_symmetric",
			"pytorch_half_pixel", "tf_half_pixel_for_nn", "align_corners", "asymmetric", crop),
		nearest: enumAttr(n, "nearest_mode",
			"round_prefer_floor", "round_prefer_ceil", "floor", "ceil"),
		policy: enumAttr(n, "keep_aspect_ratio_policy", "stretch", "not_larger", "not_smaller"),
		axes:   n.Ints("axes"), cubic: float64(n.Float("cubic_coeff_a", -0.75)),
		antialias: n.Bool("antialias", false), excludeOutside: n.Bool("exclude_outside", false),
		outside: n.Float("extrapolation_value", 0), scalesInput: 2, snaps: n.V2(),
	}
	if n.Opset < 11 {
		r.transform, r.nearest, r.scalesInput = "asymmetric", oldNearest, 1
	}
	n.RequireType(0, tensor.Float32)
	n.RequireType(r.scalesInput, tensor.Float32)
	n.RequireType(3, tensor.Int64)
	if r.transform == crop {
		n.RequireType(1, tensor.Float32)
	}
	return r.run, nil
}

// An axisResize is the change of one axis.
type axisResize struct {
	axis, in, out int
	scale         float64
	exact         float64 // out, before it was rounded
	from, to      float64 // the region of interest, as fractions of the axis
	tolerance     float64 // the relative error of scale, if it is made up for
}

// The relative errors of a scale that the model has as float32, and of one that follows from sizes.
const (
	scaleTolerance = 0x1p-24
	sizeTolerance  = 0x1p-50
)

// snapToHalf returns the nearest multiple of 1/2 if only the rounding of the scale keeps x from it.
// 0.7 is a little less in float32, and 10 elements must still become 7.
func (s axisResize) snapToHalf(x float64) float64 {
	near := float64(math.RoundToEven(float64(2*x)) * 0.5)
	if math.Abs(x-near) <= float64(math.Abs(near)*s.tolerance) {
		return near
	}
	return x
}

func (r resizeOp) run(c *op.Call) error {
	resizes, err := r.planAxes(c)
	if err != nil {
		return err
	}
	shape, x := slices.Clone(c.Input(0).Shape()), floatInput(c, 0)
	result := slices.Clone(shape)
	for _, s := range resizes {
		result[s.axis] = s.out
	}
	out, err := op.MakeOutput[float32](c, 0, result)
	if err != nil || len(out) == 0 {
		return err
	}
	if len(x) == 0 {
		return errors.New("an empty tensor cannot be enlarged")
	}
	for _, s := range resizes {
		if s.scale == 1 && s.from == 0 && s.to == 1 {
			continue
		}
		shape[s.axis] = s.out
		y, err := op.Scratch[float32](c, shape...)
		if err == nil {
			err = r.resizeAxis(c, y, x, s, shape[s.axis+1:].Product())
		}
		if x = y; err != nil {
			return err
		}
	}
	copy(out, x)
	return nil
}

// planAxes checks the inputs, and returns the changes in the order of their axes.
func (r resizeOp) planAxes(c *op.Call) ([]axisResize, error) {
	all, err := r.selectAxes(c.Input(0).Shape())
	if err != nil {
		return nil, err
	}
	scales, sizes := floatInput(c, r.scalesInput), tensor.Data[int64](c.Input(3))
	roi := floatInput(c, 1)
	if len(scales)+len(sizes) != len(all) || len(scales) > 0 && len(sizes) > 0 ||
		r.transform == crop && len(roi) != 2*len(all) {
		return nil, fmt.Errorf("scales or sizes, and any region, must be for %d axes", len(all))
	}
	for i := range all {
		s := &all[i]
		if len(scales) > 0 {
			s.scale = float64(scales[i])
			s.exact, s.tolerance = float64(s.scale*float64(s.in)), scaleTolerance
		} else {
			s.exact, s.tolerance = float64(sizes[i]), sizeTolerance
			s.scale = s.exact / float64(max(s.in, 1))
		}
		if !r.snaps {
			s.tolerance = 0
		}
		if r.transform == crop {
			s.from, s.to = float64(roi[i]), float64(roi[len(all)+i])
		}
	}
	if err := r.roundSizes(all, len(sizes) > 0 && r.policy != "stretch"); err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b axisResize) int { return a.axis - b.axis })
	return all, nil
}

// selectAxes returns an axisResize for each of the node's axes.
func (r resizeOp) selectAxes(shape tensor.Shape) (all []axisResize, err error) {
	axes := r.axes
	for i := 0; len(r.axes) == 0 && i < len(shape); i++ {
		axes = append(slices.Clip(axes), i)
	}
	for _, axis := range axes {
		if axis, err = op.NormalizeAxis(axis, len(shape)); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all, func(s axisResize) bool { return s.axis == axis }) {
			return nil, fmt.Errorf("the axis %d is named twice", axis)
		}
		all = append(all, axisResize{axis: axis, in: shape[axis], to: 1})
	}
	return all, nil
}

// roundSizes sets the new sizes. To keep the aspect ratio, it gives all axes one scale first.
func (r resizeOp) roundSizes(all []axisResize, keepRatio bool) error {
	var common float64
	for i, s := range all {
		if i == 0 || (s.scale < common) == (r.policy == "not_larger") {
			common = s.scale
		}
	}
	for i := range all {
		s := &all[i]
		s.exact = s.snapToHalf(s.exact)
		size := s.exact
		if keepRatio {
			s.scale, s.exact = common, s.snapToHalf(float64(common*float64(s.in)))
			size = s.exact + 0.5
		}
		if !(s.scale >= 0 && size <= tensor.MaxLen) {
			return errors.New("a scale or a size is negative or too large")
		}
		s.out = int(size)
	}
	return nil
}

// sourcePosition returns where in the input index i of the output lies.
func (r resizeOp) sourcePosition(s axisResize, i int) float64 {
	x, last := float64(i), float64(s.in-1)
	switch r.transform {
	case "asymmetric":
		return s.snapToHalf(x / s.scale)
	case "tf_half_pixel_for_nn":
		return s.snapToHalf((x + 0.5) / s.scale)
	case "half_pixel_symmetric":
		offset := float64(float64(s.in) / 2 * (1 - float64(s.out)/s.exact))
		return s.snapToHalf(offset+(x+0.5)/s.scale) - 0.5
	case "align_corners", crop:
		if s.out > 1 {
			return x*(s.to-s.from)*last/float64(s.out-1) + float64(s.from*last)
		}
		if r.transform == crop {
			return float64((s.from + s.to) * last / 2)
		}
		return 0
	case "pytorch_half_pixel":
		if s.out == 1 {
			return 0
		}
	}
	return s.snapToHalf((x+0.5)/s.scale) - 0.5
}

// resizeAxis computes y from x, whose elements along the axis are inner apart.
func (r resizeOp) resizeAxis(c *op.Call, y, x []float32, s axisResize, inner int) error {
	if r.nearest == oldNearest {
		if r.nearest = "floor"; s.scale < 1 {
			r.nearest = "ceil"
		}
	}
	zoom := 1.0
	if r.antialias {
		zoom = min(s.scale, 1)
	}
	reach := map[string]int{"linear": 1, "cubic": 2}[r.mode]
	reach = int(math.Ceil(float64(reach) / zoom))
	scratch, err := newWorkerScratch[float64](c, 2, reach)
	if err != nil {
		return err
	}
	return parallelFor(c, s.out, len(y)/s.out*(1+2*reach), func(worker, i int) {
		at, weights := r.sourcePosition(s, i), scratch.forWorker(worker)
		outside := r.transform == crop && !(at >= 0 && at <= float64(s.in-1))
		first := 0
		if !outside {
			first = r.interpolationWeights(weights, at, zoom, s.in)
		}
		for outer := range len(y) / s.out / inner {
			line := y[(outer*s.out+i)*inner:][:inner]
			input := func(j int) []float32 {
				return x[(outer*s.in+min(max(first+j, 0), s.in-1))*inner:][:inner]
			}
			switch {
			case outside:
				array.Fill(line, r.outside)
			case reach == 0:
				copy(line, input(0))
			default:
				weightedSum(line, weights, input)
			}
		}
	})
}

// weightedSum sets line to the sum of the inputs that have a weight, each times its weight.
func weightedSum(line []float32, weights []float64, input func(j int) []float32) {
	clear(line)
	for j, w := range weights {
		if w == 0 {
			continue
		}
		for k, v := range input(j) {
			line[k] += float32(float32(w) * v)
		}
	}
}

// interpolationWeights sets the weights of the elements around a position, and returns the index of
// the first. Without weights it returns the index of the nearest element.
func (r resizeOp) interpolationWeights(weights []float64, at, zoom float64, size int) (first int) {
	if len(weights) == 0 {
		return r.nearestIndex(at)
	}
	first = int(math.Floor(at)) + 1 - len(weights)/2
	var sum float64
	for j := range weights {
		weights[j] = r.filterWeight(math.Abs(float64((float64(first+j) - at) * zoom)))
		if r.excludeOutside && (first+j < 0 || first+j >= size) {
			weights[j] = 0
		}
		sum += weights[j]
	}
	for j := 0; j < len(weights) && (r.antialias || r.excludeOutside); j++ {
		weights[j] /= sum
	}
	return first
}

func (r resizeOp) nearestIndex(at float64) int {
	switch r.nearest {
	case "floor":
		return int(math.Floor(at))
	case "ceil":
		return int(math.Ceil(at))
	case "round_prefer_ceil":
		return int(math.Floor(at + 0.5))
	}
	return int(math.Ceil(at - 0.5))
}

// filterWeight returns the weight of an element at the distance d.
func (r resizeOp) filterWeight(d float64) float64 {
	switch a := r.cubic; {
	case r.mode == "linear":
		return max(0, 1-d)
	case d < 1:
		return float64((float64((a+2)*d)-(a+3))*d*d) + 1
	case d < 2:
		return float64((float64((float64((d-5)*d)+8)*d) - 4) * a)
	}
	return 0
}
