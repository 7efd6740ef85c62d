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

const defaultEpsilon = 1e-5

func mean(x []float32) float32 { return kernel.Sum(x) / float32(len(x)) }

func sqrt(x float32) float32 { return float32(math.Sqrt(float64(x))) }

// subtractMean sets dst to x less its mean, and returns the mean and the variance. It overwrites
// squares.
func subtractMean(dst, x, squares []float32) (average, variance float32) {
	average = mean(x)
	kernel.SubScalar(dst, x, average)
	kernel.Mul(squares, dst, dst)
	return average, mean(squares)
}

// channelAffine is a batch normalisation as a factor and a term for each channel.
type channelAffine struct{ factor, term []float32 }

// newChannelAffine computes a channelAffine in buf, which has two elements for each channel.
func newChannelAffine(buf, scale, bias, average, variance []float32,
	epsilon float32) *channelAffine {
	a := &channelAffine{buf[:len(scale)], buf[len(scale):]}
	for i := range scale {
		a.factor[i] = scale[i] / sqrt(variance[i]+epsilon)
		a.term[i] = bias[i] - float32(average[i]*a.factor[i])
	}
	return a
}

type batchNorm struct {
	epsilon, momentum float32
	training          bool
}

func readBatchNorm(n *op.Node) batchNorm {
	requireInputType(n, tensor.Float32)
	b := batchNorm{
		n.Float("epsilon", defaultEpsilon), n.Float("momentum", 0.9),
		n.Bool("training_mode", false),
	}
	if !n.Bool("spatial", true) || len(n.Outputs) > 1 && !b.training {
		n.Fail(errors.New("spatial must be 1, and further outputs need training_mode"))
	}
	return b
}

func buildBatchNorm(n *op.Node) (op.Func, error) { return readBatchNorm(n).run, nil }

func (b batchNorm) run(c *op.Call) error {
	shape, x := c.Input(0).Shape(), floatInput(c, 0)
	channels, size := 1, 1
	if len(shape) > 1 {
		channels, size = shape[1], shape[2:].Product()
	}
	buf, err := op.Scratch[float32](c, 2, channels)
	for i := 1; i <= 4; i++ {
		err = cmp.Or(err, checkInputLen(c, i, channels))
	}
	average, variance := floatInput(c, 3), floatInput(c, 4)
	if err == nil && b.training {
		average, variance, err = b.computeBatchStats(c, channels, size)
	}
	if err != nil {
		return err
	}
	a := newChannelAffine(buf, floatInput(c, 1), floatInput(c, 2), average, variance, b.epsilon)
	out, err := op.MakeOutputInPlace[float32](c, 0, shape)
	if err != nil {
		return err
	}
	return parallelFor(c, len(x)/max(size, 1), size, func(_, i int) {
		y := cyclicRow(out, i, size)
		kernel.MulScalar(y, cyclicRow(x, i, size), a.factor[i%channels])
		kernel.AddScalar(y, y, a.term[i%channels])
	})
}

// computeBatchStats returns the statistics of the batch, and makes outputs 1 and 2 of the running
// ones.
func (b batchNorm) computeBatchStats(c *op.Call,
	channels, size int) (average, variance []float32, err error) {
	x := floatInput(c, 0)
	found, errFound := op.Scratch[float32](c, 2, channels)
	values, errValues := newWorkerScratch[float32](c, len(x)/max(channels, 1))
	if err := cmp.Or(errFound, errValues); err != nil {
		return nil, nil, err
	}
	average, variance = found[:channels], found[channels:]
	err = parallelFor(c, channels, values.size, func(worker, i int) {
		v := values.forWorker(worker)
		for j := 0; j < len(v); j += size {
			copy(v[j:], x[j*channels+i*size:][:size])
		}
		average[i], variance[i] = subtractMean(v, v, v)
	})
	for i, batch := range [][]float32{average, variance} {
		running, errRunning := op.MakeOutput[float32](c, 1+i, tensor.Shape{channels})
		err = cmp.Or(err, errRunning)
		for j := range running {
			running[j] = float32(floatInput(c, 3+i)[j]*b.momentum) +
				float32(batch[j]*(1-b.momentum))
		}
	}
	return average, variance, err
}

// layerNorm takes the steps that exporters write for a layer normalisation, so that fusing them
// changes no bit.
type layerNorm struct {
	axis    int
	epsilon float32
}

func buildLayerNorm(n *op.Node) (op.Func, error) {
	requireInputType(n, tensor.Float32)
	requireFloat32Attr(n, "stash_type")
	return layerNorm{n.Int("axis", -1), n.Float("epsilon", defaultEpsilon)}.run, nil
}

func (l layerNorm) run(c *op.Call) error {
	shape, x := c.Input(0).Shape(), floatInput(c, 0)
	axis, err := op.NormalizeAxis(l.axis, len(shape))
	if err != nil {
		return err
	}
	width := shape[axis:].Product()
	reduced := slices.Concat(shape[:axis], slices.Repeat([]int{1}, len(shape)-axis))
	scale, errScale := broadcastInput[float32](c, 1, shape, width)
	bias, errBias := broadcastInput[float32](c, 2, shape, width)
	squares, errSquares := newWorkerScratch[float32](c, width)
	out, errOut := op.MakeOutputInPlace[float32](c, 0, shape)
	means, errMeans := op.MakeOutput[float32](c, 1, reduced)
	inverses, errInverses := op.MakeOutput[float32](c, 2, reduced)
	if err := cmp.Or(errScale, errBias, errSquares, errOut, errMeans, errInverses); err != nil {
		return err
	}
	return parallelFor(c, len(means), width, func(worker, i int) {
		y := out[i*width:][:width]
		average, variance := subtractMean(y, x[i*width:][:width], squares.forWorker(worker))
		deviation := sqrt(variance + l.epsilon)
		means[i], inverses[i] = average, 1/deviation
		kernel.DivScalar(y, y, deviation)
		if len(scale) > 0 {
			kernel.Mul(y, y, cyclicRow(scale, i, width))
		}
		if len(bias) > 0 {
			kernel.Add(y, y, cyclicRow(bias, i, width))
		}
	})
}

// groupNorm normalises groups of channels. InstanceNormalization has a group for each channel.
type groupNorm struct {
	groups   int  // 0 for as many as there are channels
	perGroup bool // scale and bias have an element for each group, not for each channel
	epsilon  float32
}

func buildGroupNorm(n *op.Node) (op.Func, error) {
	requireInputType(n, tensor.Float32)
	requireFloat32Attr(n, "stash_type")
	g := groupNorm{groups: n.Int("num_groups", 0), epsilon: n.Float("epsilon", defaultEpsilon)}
	if n.Op == "GroupNormalization" {
		if g.perGroup = n.Opset < 21; g.groups < 1 {
			return nil, errors.New("num_groups must be positive")
		}
	}
	return g.run, nil
}

func (g groupNorm) run(c *op.Call) error {
	shape, x := c.Input(0).Shape(), floatInput(c, 0)
	if len(shape) < 2 || shape[1] == 0 || shape[1]%cmp.Or(g.groups, 1) != 0 {
		return fmt.Errorf("the shape %s has no channels that the groups divide", shape)
	}
	groups, factors := cmp.Or(g.groups, shape[1]), shape[1]
	if g.perGroup {
		factors = groups
	}
	width, span := shape[1:].Product()/groups, shape[1:].Product()/factors
	squares, errSquares := newWorkerScratch[float32](c, width)
	out, errOut := op.MakeOutputInPlace[float32](c, 0, shape)
	err := cmp.Or(checkInputLen(c, 1, factors), checkInputLen(c, 2, factors), errSquares, errOut)
	if err != nil || len(out) == 0 {
		return err
	}
	scale, bias := floatInput(c, 1), floatInput(c, 2)
	return parallelFor(c, len(x)/width, width, func(worker, i int) {
		y := cyclicRow(out, i, width)
		_, variance := subtractMean(y, cyclicRow(x, i, width), squares.forWorker(worker))
		kernel.DivScalar(y, y, sqrt(variance+g.epsilon))
		for j := i * width / span; j < (i+1)*width/span; j++ {
			y = cyclicRow(out, j, span)
			kernel.MulScalar(y, y, scale[j%factors])
			kernel.AddScalar(y, y, bias[j%factors])
		}
	})
}
