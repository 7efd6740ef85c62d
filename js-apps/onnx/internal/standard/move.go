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

// moveOperators are the operators that copy elements to places which follow from shapes alone.
var moveOperators = []op.Operator{
	{Name: "Transpose", MinIn: 1, Attrs: "perm", Build: buildAnyType(buildTranspose)},
	{Name: "Expand", MinIn: 2, Build: buildAnyType(buildExpand)},
	{Name: "Tile", MinIn: 2, Build: buildAnyType(buildTile)},
	{Name: "Concat", MinIn: 1, MaxIn: op.Variadic, Attrs: "axis", Build: buildAnyType(buildConcat)},
	{
		Name: "Split", MinIn: 1, MaxIn: 2, MaxOut: op.Variadic, Attrs: "axis split num_outputs",
		Build: buildAnyType(buildSplit),
	},
	{Name: "Slice", MinIn: 1, MaxIn: 5, Attrs: "starts ends axes", Build: buildAnyType(buildSlice)},
	{Name: "Pad", MinIn: 1, MaxIn: 4, Attrs: "mode pads value", Build: buildAnyType(buildPad)},
	{Name: "Trilu", MinIn: 1, MaxIn: 2, Attrs: "upper", Build: buildAnyType(buildTrilu)},
}

// copyToOutput makes output i of the elements that a layout places in src.
func copyToOutput(
	c *op.Call, i int, shape tensor.Shape, src *tensor.Tensor, from array.Layout,
) (*tensor.Tensor, error) {
	dst, err := c.NewOutput(i, src.Type(), shape)
	if err != nil {
		return nil, err
	}
	return dst, array.Copy(c, shape, dst, array.DenseLayout(shape), src, from)
}

// layoutFromIndex returns the row-major layout of a shape, from an index of one axis on.
func layoutFromIndex(shape tensor.Shape, axis, index int) array.Layout {
	l := array.DenseLayout(shape)
	l.Start = index * l.Strides[axis]
	return l
}

func buildTranspose(n *op.Node) op.Func {
	given := attrOrInputList(n, "perm", 1)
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
		_, err := array.Transpose(c, 0, x, order)
		return err
	}
}

func buildExpand(n *op.Node) op.Func {
	requireIndices(n, 1)
	return func(c *op.Call) error {
		x := c.Input(0)
		sizes, err1 := c.Ints(1)
		shape, err2 := op.Broadcast(x.Shape(), sizes)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		dst, err := c.NewOutput(0, x.Type(), shape)
		if err != nil {
			return err
		}
		return array.Expand(c, dst, x)
	}
}

// buildTile builds Tile, which copies with twice the dimensions: before each one is another, which
// repeats it.
func buildTile(n *op.Node) op.Func {
	requireIndices(n, 1)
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
		for i, stride := range array.DenseLayout(x.Shape()).Strides {
			shape = append(shape, repeats[i]*x.Shape()[i])
			twice = append(twice, repeats[i], x.Shape()[i])
			from.Strides = append(from.Strides, 0, stride)
		}
		dst, err := c.NewOutput(0, x.Type(), shape)
		if err != nil {
			return err
		}
		return array.Copy(c, twice, dst, array.DenseLayout(twice), x, from)
	}
}

func buildConcat(n *op.Node) op.Func {
	requireSameType(n)
	given := n.Int("axis", 1)
	return func(c *op.Call) error {
		first := c.Input(0)
		axis, err := op.NormalizeAxis(given, first.Rank())
		if err != nil {
			return err
		}
		shape := withAxisSize(first.Shape(), axis, 0)
		for i := range c.InputCount() {
			part := c.Input(i).Shape()
			if len(part) != len(shape) || !slices.Equal(part[:axis], shape[:axis]) ||
				!slices.Equal(part[axis+1:], shape[axis+1:]) {
				return fmt.Errorf("%s and %s cannot be joined at axis %d", first.Shape(), part,
					axis)
			}
			shape[axis] += part[axis]
		}
		dst, err := c.NewOutput(0, first.Type(), shape)
		for i, at := 0, 0; i < c.InputCount() && err == nil; i++ {
			part := c.Input(i).Shape()
			err = array.Copy(c, part, dst, layoutFromIndex(shape, axis, at), c.Input(i),
				array.DenseLayout(part))
			at += part[axis]
		}
		return err
	}
}

func buildSplit(n *op.Node) op.Func {
	given, lengths, count := n.Int("axis", 0), attrOrInputList(n, "split", 1), len(n.Outputs)
	if n.Int("num_outputs", count) != count {
		n.Fail(errors.New("num_outputs is not the number of its outputs"))
	}
	return func(c *op.Call) error {
		x := c.Input(0)
		axis, err1 := op.NormalizeAxis(given, x.Rank())
		parts, err2 := lengths(c)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		parts, err := splitLengths(parts, count, x.Shape()[axis])
		for i, at := 0, 0; i < count && err == nil; i++ {
			_, err = copyToOutput(c, i, withAxisSize(x.Shape(), axis, parts[i]), x,
				layoutFromIndex(x.Shape(), axis, at))
			at += parts[i]
		}
		return err
	}
}

// splitLengths checks the lengths of parts. Without any, the parts are equal but for the last.
func splitLengths(parts []int, count, size int) ([]int, error) {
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

func buildSlice(n *op.Node) op.Func {
	lists := []intListSource{
		attrOrInputList(n, "starts", 1), attrOrInputList(n, "ends", 2),
		attrOrInputList(n, "axes", 3), attrOrInputList(n, "steps", 4),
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
		axes, err5 := normalizeAxes(axes, x.Rank())
		if err := cmp.Or(err1, err2, err3, err4, err5); err != nil {
			return err
		}
		if len(ends) != len(starts) || len(axes) != len(starts) || len(steps) != len(starts) ||
			slices.Contains(steps, 0) {
			return errors.New("starts, ends, axes and steps differ in length, or a step is 0")
		}
		shape, from := slices.Clone(x.Shape()), array.DenseLayout(x.Shape())
		for i, axis := range axes {
			step := clamp(steps[i], -tensor.MaxLen, tensor.MaxLen)
			start, count := sliceRange(starts[i], ends[i], step, shape[axis])
			from.Start += start * from.Strides[axis]
			shape[axis], from.Strides[axis] = count, step*from.Strides[axis]
		}
		_, err := copyToOutput(c, 0, shape, x, from)
		return err
	}
}

// sliceRange returns the first index and the number of indices that a slice takes of an axis.
func sliceRange(start, end, step, size int) (first, count int) {
	if step > 0 {
		first = clampIndex(start, size, 0, size)
		return first, (clampIndex(end, size, first, size) - first + step - 1) / step
	}
	first = clampIndex(start, size, 0, size-1)
	return first, (first - clampIndex(end, size, -1, first) - step - 1) / -step
}

// edgeIndexByMode gives the index of the element that stands at a place outside of an axis, by
// mode.
var edgeIndexByMode = map[string]func(at, size int) int{
	"constant": nil,
	"edge":     func(at, size int) int { return clamp(at, 0, size-1) },
	"wrap":     func(at, size int) int { return (at%size + size) % size },
	"reflect": func(at, size int) int {
		period := max(2*size-2, 1)
		at = (at%period + period) % period
		return min(at, period-at)
	},
}

func buildPad(n *op.Node) op.Func {
	n.RequireType(2, n.Type(0))
	given, givenAxes, value := attrOrInputList(n, "pads", 1), attrOrInputList(n, "axes",
		3), n.Float("value", 0)
	edge, ok := edgeIndexByMode[n.Text("mode", "constant")]
	if !ok {
		n.Fail(errors.New("the mode is not constant, edge, reflect or wrap"))
	}
	filler, _ := tensor.Zeros(n.Type(0), nil)
	if n.HasAttr("value") {
		requireFloats(n)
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
		p, err := newPadPlan(x.Shape(), axes, pads)
		if err != nil {
			return err
		}
		if edge != nil {
			return p.padFromEdges(c, edge)
		}
		return p.padWithConstant(c, cmp.Or(c.Input(2), filler))
	}
}

// padPlan has, by axis, what is cut off the start, what stays, what is put before it, and the size
// of the result.
type padPlan struct{ cut, kept, before, shape tensor.Shape }

func newPadPlan(in tensor.Shape, axes, pads []int) (padPlan, error) {
	p := padPlan{make([]int, len(in)), slices.Clone(in), make([]int, len(in)), slices.Clone(in)}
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

func layoutFromCorner(shape, index tensor.Shape) array.Layout {
	l := array.DenseLayout(shape)
	for axis, stride := range l.Strides {
		l.Start += index[axis] * stride
	}
	return l
}

func (p padPlan) padWithConstant(c *op.Call, value *tensor.Tensor) error {
	x := c.Input(0)
	if value.Len() != 1 {
		return fmt.Errorf("the value is %s, not one value", value)
	}
	value, err := array.AsType(c, value, x.Type())
	if err != nil {
		return err
	}
	dst, err := copyToOutput(c, 0, p.shape, value, array.BroadcastLayout(nil, len(p.shape)))
	if err != nil {
		return err
	}
	return array.Copy(c, p.kept, dst, layoutFromCorner(p.shape, p.before), x,
		layoutFromCorner(x.Shape(), p.cut))
}

// padFromEdges pads one axis after the other. Each result replaces the output.
func (p padPlan) padFromEdges(c *op.Call, edge func(at, size int) int) error {
	x, err := copyToOutput(c, 0, p.kept, c.Input(0), layoutFromCorner(c.Input(0).Shape(), p.cut))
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
			x, err = gatherOutput(c, withAxisSize(x.Shape(), axis, len(indices)), x, indices, axis)
		}
	}
	return err
}

func buildTrilu(n *op.Node) op.Func {
	requireIndices(n, 1)
	upper := n.Bool("upper", true)
	if n.Type(0) == tensor.String {
		n.Fail(errors.New("it does not take strings"))
	}
	return func(c *op.Call) error {
		x := c.Input(0)
		if x.Rank() < 2 {
			return fmt.Errorf("%s is no matrix", x)
		}
		given, err1 := scalarInput(c, 1, int64(0))
		dst, err2 := copyToOutput(c, 0, x.Shape(), x, array.DenseLayout(x.Shape()))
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
