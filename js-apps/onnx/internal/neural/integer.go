package neural

import (
	"cmp"
	"fmt"
	"math"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// quantizedOp has the positions of the inputs of a product of bytes. The left side is input 0.
type quantizedOp struct {
	aZero, b, bZero int
	scaled          bool // there are scales, and the result is bytes again
	toFloat         bool // Cast, Mul by input bScale and Add of input floatBias follow
}

var (
	integerOp = quantizedOp{aZero: 2, b: 1, bZero: 3}
	qLinearOp = quantizedOp{aZero: 2, b: 3, bZero: 5, scaled: true}
	dynamicOp = quantizedOp{aZero: 2, b: 1, bZero: 3, toFloat: true}
)

// The further inputs of QLinearMatMul and QLinearConv, and of the fused MatMulInteger.
const aScale, bScale, floatBias, yScale, yZero, convBias = 1, 4, 5, 6, 7, 8

func qLinearResultTypes(n *op.Node) []tensor.Type { return []tensor.Type{n.Type(yZero)} }

type intWeights = []kernel.IntMatrix

// loadWeights checks the types, and packs the right side if it and its zero points are constants.
func (q quantizedOp) loadWeights(n *op.Node,
	layoutOf func(tensor.Shape) (weightLayout, error)) (rightOperand[intWeights], error) {
	n.RequireType(0, tensor.Uint8, tensor.Int8)
	n.RequireType(q.b, tensor.Uint8, tensor.Int8)
	n.RequireType(q.aZero, n.Type(0))
	n.RequireType(q.bZero, n.Type(q.b))
	if q.scaled {
		for _, i := range []int{aScale, bScale, yScale} {
			n.RequireType(i, tensor.Float32)
		}
		n.RequireType(yZero, tensor.Uint8, tensor.Int8)
		n.RequireType(convBias, tensor.Int32)
	}
	r := rightOperand[intWeights]{input: q.b}
	if n.Constant(q.b) == nil || n.Input(q.bZero) != nil && n.Constant(q.bZero) == nil {
		return r, nil
	}
	b, zero := n.Tensor(q.b), n.Tensor(q.bZero)
	if n.Err() != nil {
		return r, n.Err()
	}
	l, err := layoutOf(b.Shape())
	if err = cmp.Or(err, l.checkPerColumn(zero)); err != nil {
		return r, err
	}
	packed, err := l.packInts(b, zero, n.Reserve, func(size int) ([]int32, error) {
		if err := n.Reserve(4 * int64(size)); err != nil {
			return nil, err
		}
		return make([]int32, size), nil
	})
	n.ConsumeInput(q.b)
	markDense(n, b.Shape())
	r.shape, r.packed = b.Shape(), &packed
	return r, err
}

// checkPerColumn checks that zero points or scales are one for all columns, or one for each.
func (l weightLayout) checkPerColumn(t *tensor.Tensor) error {
	if t == nil || t.Len() == 1 || t.Len() == l.count*l.n || t.Len() == l.n && !l.transposed {
		return nil
	}
	return fmt.Errorf("zero points or scales are %s, for %d columns", t, l.n)
}

// packedWeights returns the packed right side, and checks the scales.
func (q quantizedOp) packedWeights(c *op.Call, b rightOperand[intWeights],
	l weightLayout) (intWeights, error) {
	if q.scaled {
		err := cmp.Or(l.checkPerColumn(c.Input(bScale)), checkInputLen(c, yScale, 1),
			checkInputLen(c, yZero, 1))
		if err != nil {
			return nil, err
		}
	}
	return b.getOrPack(c, func(c *op.Call, input int) (intWeights, error) {
		if err := l.checkPerColumn(c.Input(q.bZero)); err != nil {
			return nil, err
		}
		return l.packInts(c.Input(input), c.Input(q.bZero), c.Reserve,
			func(size int) ([]int32, error) {
				buf, err := op.Scratch[int32](c, size)
				return buf, cmp.Or(err, c.Err())
			})
	})
}

// unsignedInput returns the bytes of input i, with 128 added if they are signed. That changes no
// difference between an element and its zero point, which is 0 if it is left out.
func unsignedInput(c *op.Call, i int) ([]uint8, error) {
	data := []uint8{0}
	if t := c.Input(i); t != nil {
		data = t.Bytes()
	}
	if c.Input(0).Type() == tensor.Uint8 {
		return data, nil
	}
	shifted, err := op.Scratch[uint8](c, len(data))
	for j := range shifted {
		shifted[j] = data[j] + 128
	}
	return shifted, err
}

// intOperands are what the tiles of a product of bytes share.
type intOperands struct {
	a, zeros []uint8
	sums     []int32 // the result, before any scaling
	// With toFloat, the result instead, and the factor and the term of each column.
	floats, scales, bias []float32
}

func (q quantizedOp) prepareOperands(c *op.Call, shape tensor.Shape) (o intOperands, err error) {
	if o.a, err = unsignedInput(c, 0); err != nil {
		return o, err
	}
	if o.zeros, err = unsignedInput(c, q.aZero); err != nil {
		return o, err
	}
	switch {
	case q.scaled:
		o.sums, err = op.Scratch[int32](c, shape...)
	case q.toFloat:
		o.bias = floatInput(c, floatBias)
		if o.floats, err = op.MakeOutput[float32](c, 0, shape); err == nil {
			o.scales, err = broadcastInput[float32](c, bScale, shape, shape[len(shape)-1])
		}
	default:
		o.sums, err = op.MakeOutput[int32](c, 0, shape)
	}
	return o, err
}

// packedRowSize bounds the bytes of a row of k elements after kernel.IntMatrix.PackLeftRow.
func packedRowSize(k int) int { return 2*k + 2 }

func (q quantizedOp) buildMatMul(n *op.Node) (op.Func, error) {
	b, err := q.loadWeights(n, matrixLayout)
	return func(c *op.Call) error {
		a := c.Input(0).Shape()
		p, l, err := planMatMul(a, b.operandShape(c))
		if err != nil {
			return err
		}
		perRow := []int{1, a[max(0, len(a)-2) : len(a)-1].Product(), a[:len(a)-1].Product()}
		if err = checkInputLen(c, q.aZero, perRow...); q.scaled {
			err = cmp.Or(err, checkInputLen(c, aScale, perRow...))
		}
		if err != nil {
			return err
		}
		w, err := q.packedWeights(c, b, l)
		if err != nil {
			return err
		}
		o, err := q.prepareOperands(c, p.shape)
		if err == nil {
			err = p.multiplyInts(c, o, w)
		}
		if err != nil || !q.scaled {
			return err
		}
		return requantize(c, o.sums, p.shape, p.n, func(line int) (row, col, step int) {
			row, right := p.operandIndices(tile{product: line / p.m, row: line % p.m})
			return row, right * p.n, 1
		})
	}, err
}

func (p matMulPlan) multiplyInts(c *op.Call, o intOperands, w intWeights) error {
	lefts, err := newWorkerScratch[uint8](c, p.tileHeight(), packedRowSize(p.k))
	if err != nil {
		return err
	}
	return p.forEachTile(c, func(worker int, t tile) {
		row, right := p.operandIndices(t)
		b, left := w[right].Columns(t.col, t.col+t.cols), o.a[row*p.k:]
		stride := b.Stride()
		if !b.IsLeftRowPacked() {
			for r := range t.rows {
				b.PackLeftRow(lefts.forWorker(worker)[r*stride:][:stride], left[r*p.k:][:p.k])
			}
			left = lefts.forWorker(worker)
		}
		step := t.rows
		if len(o.zeros) > 1 {
			step = 1
		}
		for r := 0; r < t.rows; r += step {
			at, a, zero := p.outputOffset(t)+r*p.n, left[r*stride:], cyclicAt(o.zeros, row+r)
			if o.floats == nil {
				kernel.IntMatMul(o.sums[at:], p.n, a, zero, step, b)
			} else {
				kernel.ScaledIntMatMul(o.floats[at:], p.n, a, zero, step, b,
					o.scales[t.col:][:t.cols], o.bias[t.col:][:t.cols])
			}
		}
	})
}

func (q quantizedOp) buildConv(n *op.Node) (op.Func, error) {
	v := convolution{}.readAttrs(n)
	filters, err := q.loadWeights(n, v.filterLayout)
	return func(c *op.Call) error {
		s, err := v.planConv(c, filters.operandShape(c))
		if err = cmp.Or(err, checkInputLen(c, q.aZero, 1)); err == nil && q.scaled {
			err = cmp.Or(checkInputLen(c, aScale, 1), checkInputLen(c, convBias, s.shape[1]))
		}
		if err != nil {
			return err
		}
		w, err := q.packedWeights(c, filters, s.layout)
		if err != nil {
			return err
		}
		o, err := q.prepareOperands(c, s.shape)
		if err == nil && len(o.sums) > 0 {
			err = s.convolveInts(c, o, w)
		}
		if err != nil || !q.scaled {
			return err
		}
		return requantize(c, o.sums, s.shape, s.m, func(line int) (row, col, step int) {
			return 0, line % s.shape[1], 0
		})
	}, err
}

func (s convPlan) convolveInts(c *op.Call, o intOperands, w intWeights) error {
	x, errX := padPlanes(c, s.slidingWindow, o.a, s.count*s.channels, o.zeros[0])
	lefts, errLefts := newWorkerScratch[uint8](c, s.tileHeight()+1, packedRowSize(s.k))
	tiles, errTiles := newWorkerScratch[int32](c, s.tileHeight(), s.n)
	if err := cmp.Or(errX, errLefts, errTiles); err != nil {
		return err
	}
	bias, input := tensor.Data[int32](c.Input(convBias)), len(x)/s.count
	// A task takes all filters, so that its windows are copied once.
	return tileGrid{s.count, s.m, s.k, 1}.forEachTile(c, func(worker int, t tile) {
		b, sums := w[t.product%len(w)], tiles.forWorker(worker)
		window, left, stride := lefts.forWorker(worker)[:s.k], lefts.forWorker(worker)[s.k:],
			b.Stride()
		for r, start := range s.starts[t.row:][:t.rows] {
			from := x[t.product*input+int(start):]
			for i, tap := range s.taps {
				window[i] = from[tap]
			}
			b.PackLeftRow(left[r*stride:][:stride], window)
		}
		for col := 0; col < s.n && c.Err() == nil; col += s.tileWidth() {
			kernel.IntMatMul(sums[col:], s.n, left, o.zeros[0], t.rows,
				b.Columns(col, min(s.n, col+s.tileWidth())))
		}
		for j := range s.n {
			line, add := o.sums[s.outputOffset(t)+j*s.m:][:t.rows], cyclicAt(bias,
				s.firstFilter(t)+j)
			for r := range line {
				line[r] = sums[r*s.n+j] + add
			}
		}
	})
}

// requantize makes output 0 of sums, in lines of some width. scales returns, for a line, the index
// of its left scale, that of its first right scale, and the step to the next one.
func requantize(c *op.Call, sums []int32, shape tensor.Shape, width int,
	scales func(line int) (row, col, step int)) error {
	typ := c.Input(yZero).Type()
	t, err := c.NewOutput(0, typ, shape)
	if err != nil || t.Len() == 0 {
		return err
	}
	out, a, b, y := t.Bytes(), floatInput(c, aScale), floatInput(c, bScale), floatInput(c,
		yScale)[0]
	zero, lo := int32(c.Input(yZero).Bytes()[0]), int32(0)
	if typ == tensor.Int8 {
		zero, lo = int32(int8(zero)), math.MinInt8
	}
	return parallelFor(c, len(out)/width, width, func(_, line int) {
		row, col, step := scales(line)
		var scale float32
		for j, sum := range sums[line*width:][:width] {
			if j == 0 || step > 0 && len(b) > 1 {
				scale = cyclicAt(a, row) * cyclicAt(b, col+j) / y
			}
			out[line*width+j] = uint8(kernel.Saturate(float32(sum)*scale, zero, lo, lo+255))
		}
	})
}
