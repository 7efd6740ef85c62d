package standard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// moves are the operators that copy elements to places which follow from shapes alone.
var moves = []op.Operator{
	{Name: "Transpose", MinIn: 1, Attrs: "perm", Build: anyType(transpose)},
	{Name: "Expand", MinIn: 2, Build: anyType(expand)},
	{Name: "Tile", MinIn: 2, Build: anyType(tile)},
	{Name: "Concat", MinIn: 1, MaxIn: op.Many, Attrs: "axis", Build: anyType(concat)},
	{
		Name: "Split", MinIn: 1, MaxIn: 2, MaxOut: op.Many, Attrs: "axis split num_outputs",
		Build: anyType(split),
	},
	{Name: "Slice", MinIn: 1, MaxIn: 5, Attrs: "starts ends axes", Build: anyType(slice)},
	{Name: "Pad", MinIn: 1, MaxIn: 4, Attrs: "mode pads value", Build: anyType(pad)},
	{Name: "Trilu", MinIn: 1, MaxIn: 2, Attrs: "upper", Build: anyType(trilu)},
}

// extract makes output i of the elements that a layout places in src.
func extract(
	c *op.Call, i int, shape tensor.Shape, src *tensor.Tensor, from array.Layout,
) (*tensor.Tensor, error) {
	dst, err := c.Output(i, src.Type(), shape)
	if err != nil {
		return nil, err
	}
	return dst, array.Copy(c, shape, dst, array.Dense(shape), src, from)
}

// along returns the row-major layout of a shape, from an index of one axis on.
func along(shape tensor.Shape, axis, index int) array.Layout {
	l := array.Dense(shape)
	l.Start = index * l.Strides[axis]
	return l
}

func transpose(n *op.Node) op.Func {
	given := listOf(n, "perm", 1)
	return func(c *op.Call) error {
		x := c.Input(0)
		perm, err1 := given(c)
		order, err2 := axesOrAll(perm, x.Rank())
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		if perm == nil {
			slices.Reverse(order)
		}
		if len(order) != x.Rank() {
			return fmt.Errorf("%d axes do not fit %s", len(order), x)
		}
		_, err := array.Transposed(c, 0, x, order)
		return err
	}
}

func expand(n *op.Node) op.Func {
	wantIndices(n, 1)
	return func(c *op.Call) error {
		x := c.Input(0)
		sizes, err1 := c.Ints(1)
		shape, err2 := op.Broadcast(x.Shape(), sizes)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		dst, err := c.Output(0, x.Type(), shape)
		if err != nil {
			return err
		}
		return array.Expand(c, dst, x)
	}
}

// tile copies with twice the dimensions: before each one is another, which repeats it.
func tile(n *op.Node) op.Func {
	wantIndices(n, 1)
	return func(c *op.Call) error {
		x := c.Input(0)
		repeats, err1 := c.Ints(1)
		_, err2 := tensor.Shape(repeats).Len()
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		if len(repeats) != x.Rank() {
			return fmt.Errorf("%d repeats do not fit %s", len(repeats), x)
		}
		var shape, twice tensor.Shape
		var from array.Layout
		for i, stride := range array.Dense(x.Shape()).Strides {
			shape = append(shape, repeats[i]*x.Shape()[i])
			twice = append(twice, repeats[i], x.Shape()[i])
			from.Strides = append(from.Strides, 0, stride)
		}
		dst, err := c.Output(0, x.Type(), shape)
		if err != nil {
			return err
		}
		return array.Copy(c, twice, dst, array.Dense(twice), x, from)
	}
}

func concat(n *op.Node) op.Func {
	wantOneType(n)
	given := n.Int("axis", 1)
	return func(c *op.Call) error {
		first := c.Input(0)
		axis, err := op.Axis(given, first.Rank())
		if err != nil {
			return err
		}
		shape := with(first.Shape(), axis, 0)
		for i := range c.Inputs() {
			part := c.Input(i).Shape()
			if len(part) != len(shape) || !slices.Equal(part[:axis], shape[:axis]) ||
				!slices.Equal(part[axis+1:], shape[axis+1:]) {
				return fmt.Errorf("%s and %s cannot be joined at axis %d", first.Shape(), part,
					axis)
			}
			shape[axis] += part[axis]
		}
		dst, err := c.Output(0, first.Type(), shape)
		for i, at := 0, 0; i < c.Inputs() && err == nil; i++ {
			part := c.Input(i).Shape()
			err = array.Copy(c, part, dst, along(shape, axis, at), c.Input(i), array.Dense(part))
			at += part[axis]
		}
		return err
	}
}

func split(n *op.Node) op.Func {
	given, lengths, count := n.Int("axis", 0), listOf(n, "split", 1), len(n.Outputs)
	if n.Int("num_outputs", count) != count {
		n.Fail(errors.New("num_outputs is not the number of its outputs"))
	}
	return func(c *op.Call) error {
		x := c.Input(0)
		axis, err1 := op.Axis(given, x.Rank())
		parts, err2 := lengths(c)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		parts, err := partition(parts, count, x.Shape()[axis])
		for i, at := 0, 0; i < count && err == nil; i++ {
			_, err = extract(c, i, with(x.Shape(), axis, parts[i]), x, along(x.Shape(), axis, at))
			at += parts[i]
		}
		return err
	}
}

// partition checks the lengths of parts. Without any, the parts are equal but for the last.
func partition(parts []int, count, size int) ([]int, error) {
	if len(parts) == 0 {
		parts = slices.Repeat([]int{(size + count - 1) / count}, count)
		parts[count-1] = size - parts[0]*(count-1)
	}
	left := size
	for _, part := range parts {
		if left -= part; part < 0 || left < 0 {
			left = -1
			break
		}
	}
	if left != 0 || len(parts) != count {
		return nil, fmt.Errorf("a size of %d cannot be split into these %d parts", size, count)
	}
	return parts, nil
}

func slice(n *op.Node) op.Func {
	lists := []list{
		listOf(n, "starts", 1), listOf(n, "ends", 2), listOf(n, "axes", 3), listOf(n, "steps", 4),
	}
	return func(c *op.Call) error {
		starts, err1 := lists[0](c)
		ends, err2 := lists[1](c)
		axes, err3 := lists[2](c)
		steps, err4 := lists[3](c)
		if axes == nil {
			axes = upTo(len(starts))
		}
		if steps == nil {
			steps = slices.Repeat([]int{1}, len(starts))
		}
		x := c.Input(0)
		axes, err5 := axesOf(axes, x.Rank())
		if err := cmp.Or(err1, err2, err3, err4, err5); err != nil {
			return err
		}
		if len(ends) != len(starts) || len(axes) != len(starts) || len(steps) != len(starts) ||
			slices.Contains(steps, 0) {
			return errors.New("starts, ends, axes and steps differ in length, or a step is 0")
		}
		shape, from := slices.Clone(x.Shape()), array.Dense(x.Shape())
		for i, axis := range axes {
			step := clamp(steps[i], -tensor.MaxLen, tensor.MaxLen)
			start, count := span(starts[i], ends[i], step, shape[axis])
			from.Start += start * from.Strides[axis]
			shape[axis], from.Strides[axis] = count, step*from.Strides[axis]
		}
		_, err := extract(c, 0, shape, x, from)
		return err
	}
}

// span returns the first index and the number of indices that a slice takes of an axis.
func span(start, end, step, size int) (first, count int) {
	if step > 0 {
		first = position(start, size, 0, size)
		return first, (position(end, size, first, size) - first + step - 1) / step
	}
	first = position(start, size, 0, size-1)
	return first, (first - position(end, size, -1, first) - step - 1) / -step
}

// edges give the index of the element that stands at a place outside of an axis, by mode.
var edges = map[string]func(at, size int) int{
	"constant": nil,
	"edge":     func(at, size int) int { return clamp(at, 0, size-1) },
	"wrap":     func(at, size int) int { return (at%size + size) % size },
	"reflect": func(at, size int) int {
		period := max(2*size-2, 1)
		at = (at%period + period) % period
		return min(at, period-at)
	},
}

func pad(n *op.Node) op.Func {
	n.Want(2, n.Type(0))
	given, givenAxes, value := listOf(n, "pads", 1), listOf(n, "axes", 3), n.Float("value", 0)
	edge, ok := edges[n.Text("mode", "constant")]
	if !ok {
		n.Fail(errors.New("the mode is not constant, edge, reflect or wrap"))
	}
	filler, _ := tensor.Zeros(n.Type(0), nil)
	if n.Has("value") {
		wantFloats(n)
		filler = tensor.Scalar(value)
	}
	return func(c *op.Call) error {
		x := c.Input(0)
		pads, err1 := given(c)
		axes, err2 := givenAxes(c)
		axes, err3 := axesOrAll(axes, x.Rank())
		if err := cmp.Or(err1, err2, err3); err != nil {
			return err
		}
		p, err := newPadding(x.Shape(), axes, pads)
		if err != nil {
			return err
		}
		if edge != nil {
			return p.repeat(c, edge)
		}
		return p.fill(c, cmp.Or(c.Input(2), filler))
	}
}

// padding has, by axis, what is cut off the start, what stays, what is put before it, and the size
// of the result.
type padding struct{ cut, kept, before, shape tensor.Shape }

func newPadding(in tensor.Shape, axes, pads []int) (padding, error) {
	p := padding{make([]int, len(in)), slices.Clone(in), make([]int, len(in)), slices.Clone(in)}
	if len(pads) != 2*len(axes) {
		return p, fmt.Errorf("%d pads do not fit %d axes", len(pads), len(axes))
	}
	for i, axis := range axes {
		before, after := pads[i], pads[len(axes)+i]
		p.cut[axis], p.before[axis] = -min(before, 0), max(before, 0)
		p.kept[axis] = max(in[axis]+min(before, 0)+min(after, 0), 0)
		p.shape[axis] += before + after
		if min(before, after) < -tensor.MaxLen || max(before, after) > tensor.MaxLen ||
			p.shape[axis] < 0 {
			return p, fmt.Errorf("the pads do not fit axis %d of %s", axis, in)
		}
	}
	return p, nil
}

func corner(shape, index tensor.Shape) array.Layout {
	l := array.Dense(shape)
	for axis, stride := range l.Strides {
		l.Start += index[axis] * stride
	}
	return l
}

func (p padding) fill(c *op.Call, value *tensor.Tensor) error {
	x := c.Input(0)
	if value.Len() != 1 {
		return fmt.Errorf("the value is %s, not one value", value)
	}
	value, err := array.Converted(c, value, x.Type())
	if err != nil {
		return err
	}
	dst, err := extract(c, 0, p.shape, value, array.Stretched(nil, len(p.shape)))
	if err != nil {
		return err
	}
	return array.Copy(c, p.kept, dst, corner(p.shape, p.before), x, corner(x.Shape(), p.cut))
}

// repeat pads one axis after the other. Each result replaces the output.
func (p padding) repeat(c *op.Call, edge func(at, size int) int) error {
	x, err := extract(c, 0, p.kept, c.Input(0), corner(c.Input(0).Shape(), p.cut))
	for axis, size := range p.kept {
		if err != nil || size == p.shape[axis] {
			continue
		}
		if size == 0 {
			return errors.New("an empty axis has nothing to repeat")
		}
		var indices []int64
		indices, err = op.Scratch[int64](c, p.shape[axis])
		for i := range indices {
			indices[i] = int64(edge(i-p.before[axis], size))
		}
		if err == nil {
			x, err = take(c, with(x.Shape(), axis, len(indices)), x, indices, axis)
		}
	}
	return err
}

func trilu(n *op.Node) op.Func {
	wantIndices(n, 1)
	upper := n.Bool("upper", true)
	if n.Type(0) == tensor.String {
		n.Fail(errors.New("it does not take strings"))
	}
	return func(c *op.Call) error {
		x := c.Input(0)
		if x.Rank() < 2 {
			return fmt.Errorf("%s is no matrix", x)
		}
		given, err1 := scalar(c, 1, int64(0))
		dst, err2 := extract(c, 0, x.Shape(), x, array.Dense(x.Shape()))
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		rows, columns, size := x.Shape()[x.Rank()-2], x.Shape()[x.Rank()-1], x.Type().Size()
		k := clamp(int(given), -rows, columns)
		for i, rest := 0, dst.Bytes(); len(rest) > 0; i, rest = (i+1)%rows, rest[columns*size:] {
			if upper {
				clear(rest[:clamp(i+k, 0, columns)*size])
			} else {
				clear(rest[clamp(i+k+1, 0, columns)*size : columns*size])
			}
		}
		return nil
	}
}
