package standard

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var reductionOperators = []op.Operator{
	reductionOperator("ReduceL1"), reductionOperator("ReduceL2"), reductionOperator("ReduceLogSum"),
	reductionOperator("ReduceLogSumExp"), reductionOperator("ReduceMax"),
	reductionOperator("ReduceMean"),
	reductionOperator("ReduceMin"), reductionOperator("ReduceProd"), reductionOperator("ReduceSum"),
	reductionOperator("ReduceSumSquare"),
	{Name: "LpNormalization", MinIn: 1, Attrs: "axis p", Build: buildByType(numericBuilder.buildLpNormalization)},
	{Name: "CumSum", MinIn: 2, Attrs: "exclusive reverse", Build: buildByType(numericBuilder.buildCumSum)},
}

func reductionOperator(name string) op.Operator {
	return op.Operator{
		Name: name, MinIn: 1, MaxIn: 2, Attrs: "axes keepdims noop_with_empty_axes",
		Build: func(n *op.Node) (op.Func, error) {
			if n.Type(0) == tensor.Bool && (name == "ReduceMax" || name == "ReduceMin") {
				return buildBoolReduce(n, name == "ReduceMax"), nil
			}
			return buildByType(numericBuilder.buildReduce)(n)
		},
	}
}

// reducer turns each group of elements into one. It applies before to all of them, where there is
// such a function. Both get a group's elements in row-major order; the axes' order does not count.
type reducer[T tensor.Element] struct {
	before func(dst, x []T)
	group  func(x []T) T
}

func buildBoolReduce(n *op.Node, sought bool) op.Func {
	group := func(x []bool) bool { return slices.Contains(x, sought) == sought }
	return reducer[bool]{group: group}.buildFunc(n)
}

func (typedBuilder[T]) buildReduce(n *op.Node) op.Func {
	if n.Op == "ReduceLogSumExp" {
		requireFloats(n)
	}
	return newReducer[T](n.Op).buildFunc(n)
}

func newReducer[T tensor.Number](name string) reducer[T] {
	if group := wideIntegerReduction[T](name); group != nil {
		return reducer[T]{group: group}
	}
	lo, hi := array.TypeBounds[T]()
	sum := firstOfType[func([]T) T](kernel.Sum, kernel.Sum64, sumAs[T, T])
	times := kernelOrGeneric(kernel.Mul, multiplyRows[T])
	square := func(dst, x []T) { times(dst, x, x) }
	r := reducer[T]{group: sum}
	switch name {
	case "ReduceMax":
		r.group = func(x []T) T { return extremeOrDefault(x, lo, slices.Max) }
	case "ReduceMin":
		r.group = func(x []T) T { return extremeOrDefault(x, hi, slices.Min) }
	case "ReduceProd":
		r.group = multiplyAll
	case "ReduceMean":
		r.group = func(x []T) T { return sum(x) / T(len(x)) }
	case "ReduceL1":
		r.before = abs
	case "ReduceSumSquare":
		r.before = square
	case "ReduceL2":
		r = reducer[T]{square, func(x []T) T { return T(math.Sqrt(float64(sum(x)))) }}
	case "ReduceLogSum":
		r.group = func(x []T) T { return T(kernel.Log64(float64(sum(x)))) }
	case "ReduceLogSumExp":
		r = reducer[T]{func(dst, x []T) { copy(dst, x) }, logSumExp(sum, lo, hi)}
	}
	return r
}

// wideIntegerReduction returns the reductions of integers whose result can fit the type when the
// sum does not. They add in a wider type. It returns nil for all others.
func wideIntegerReduction[T tensor.Number](name string) func(x []T) T {
	round := array.FromFloat[T]()
	switch lo, _ := array.TypeBounds[T](); {
	case tensor.TypeOf[T]().IsFloat():
	case name == "ReduceMean" && lo < 0:
		return integerMean[int64, T]
	case name == "ReduceMean":
		return integerMean[uint64, T]
	case name == "ReduceL2":
		return func(x []T) T { return round(math.Sqrt(sumOfSquares(x))) }
	case name == "ReduceLogSum":
		return func(x []T) T { return round(kernel.Log64(sumAs[float64](x))) }
	}
	return nil
}

func integerMean[W int64 | uint64, T tensor.Number](x []T) T {
	return T(sumAs[W](x) / W(max(len(x), 1)))
}

func sumAs[W, T tensor.Number](x []T) (sum W) {
	for _, v := range x {
		sum += W(v)
	}
	return sum
}

func sumOfSquares[T tensor.Number](x []T) (sum float64) {
	for _, v := range x {
		sum += float64(float64(v) * float64(v))
	}
	return sum
}

func multiplyAll[T tensor.Number](x []T) T {
	p := T(1)
	for _, v := range x {
		p *= v
	}
	return p
}

func extremeOrDefault[T tensor.Number](x []T, ofNone T, f func([]T) T) T {
	if len(x) == 0 {
		return ofNone
	}
	return f(x)
}

// logSumExp subtracts the largest element first. It overwrites the group.
func logSumExp[T tensor.Number](sum func([]T) T, lo, hi T) func([]T) T {
	exp := firstOfType[func(dst, x []T)](kernel.Exp, mapEach(kernel.Exp64))
	return func(x []T) T {
		top := extremeOrDefault(x, lo, slices.Max)
		if top == lo || top == hi {
			return top
		}
		for i := range x {
			x[i] -= top
		}
		exp(x, x)
		return T(kernel.Log64(float64(sum(x)))) + top
	}
}

func (r reducer[T]) buildFunc(n *op.Node) op.Func {
	given := attrOrInputList(n, "axes", 1)
	keep, noop := n.Bool("keepdims", true), n.Bool("noop_with_empty_axes", false)
	return func(c *op.Call) error {
		axes, err := given(c)
		if err != nil {
			return err
		}
		rank := c.Input(0).Rank()
		if len(axes) == 0 && !noop {
			axes = upTo(rank)
		}
		if axes, err = normalizeAxes(axes, rank); err != nil {
			return err
		}
		slices.Sort(axes)
		_, err = reduceAxes(c, 0, axes, keep, r.before, r.group)
		return err
	}
}

// reduceAxes makes output i with one element for each group along the sorted axes.
func reduceAxes[R, T tensor.Element](
	c *op.Call, i int, axes []int, keep bool, before func(dst, x []T), group func([]T) R,
) (*tensor.Tensor, error) {
	shape, size := reducedShape(c.Input(0).Shape(), axes, keep)
	out, err1 := c.NewOutput(i, tensor.TypeOf[R](), shape)
	x, err2 := groupByAxes(c, axes, before)
	err := cmp.Or(err1, err2)
	dst := tensor.Data[R](out)
	for k := 0; k < len(dst) && err == nil; k++ {
		dst[k] = group(x[k*size:][:size])
		err = c.CountWork(size)
	}
	return out, err
}

// reducedShape returns the shape that is left of an input, and the size of each group.
func reducedShape(in tensor.Shape, axes []int, keep bool) (shape tensor.Shape, groupSize int) {
	shape = array.Pick(in, otherAxes(axes, len(in)))
	if keep {
		shape = slices.Clone(in)
		for _, axis := range axes {
			shape[axis] = 1
		}
	}
	return shape, tensor.Shape(array.Pick(in, axes)).Product()
}

// groupByAxes returns the first input with the axes moved to the end, and with f applied, if any.
func groupByAxes[T tensor.Element](c *op.Call, axes []int, f func(dst, x []T)) (x []T, err error) {
	t := c.Input(0)
	if len(axes) > 0 && axes[0] != t.Rank()-len(axes) {
		order := append(otherAxes(axes, t.Rank()), axes...)
		if t, err = array.Transpose(c, -1, t, order); err != nil {
			return nil, err
		}
	}
	if x = tensor.Data[T](t); f == nil {
		return x, nil
	}
	dst := x
	if t == c.Input(0) {
		if dst, err = op.Scratch[T](c, len(x)); err != nil {
			return nil, err
		}
	}
	return dst, array.Map(c, dst, x, f)
}

// buildLpNormalization builds LpNormalization, which divides by the norm along an axis. Elements
// whose norm is zero stay.
func (typedBuilder[T]) buildLpNormalization(n *op.Node) op.Func {
	given, p := n.Int("axis", -1), n.Int("p", 2)
	if requireFloats(n); p != 1 && p != 2 {
		n.Fail(errors.New("p is not 1 or 2"))
	}
	r := newReducer[T]("ReduceL" + strconv.Itoa(p))
	return func(c *op.Call) error {
		axis, err := op.NormalizeAxis(given, c.Input(0).Rank())
		if err != nil {
			return err
		}
		norms, err := reduceAxes(c, -1, []int{axis}, true, r.before, func(x []T) T {
			return cmp.Or(r.group(x), 1)
		})
		if err != nil {
			return err
		}
		return divisionOp[T]().runWith(c, norms)
	}
}

func (typedBuilder[T]) buildCumSum(n *op.Node) op.Func {
	requireIndices(n, 1)
	exclusive, reverse := n.Bool("exclusive", false), n.Bool("reverse", false)
	return func(c *op.Call) error {
		shape := c.Input(0).Shape()
		given, err1 := scalarInput(c, 1, int64(0))
		axis, err2 := op.NormalizeAxis(int(given), len(shape))
		dst, err3 := op.MakeOutput[T](c, 0, shape)
		if err := cmp.Or(err1, err2, err3); err != nil || len(dst) == 0 {
			return err
		}
		x, size, inner := tensor.Data[T](c.Input(0)), shape[axis], shape[axis+1:].Product()
		for line := range len(dst) / size {
			at, step := line/inner*size*inner+line%inner, inner
			if reverse {
				at, step = at+(size-1)*inner, -inner
			}
			cumSumLine(dst, x, at, step, size, exclusive)
			if err := c.CountWork(size); err != nil {
				return err
			}
		}
		return nil
	}
}

func cumSumLine[T tensor.Number](dst, x []T, at, step, size int, exclusive bool) {
	var sum T
	for range size {
		dst[at] = sum
		if sum += x[at]; !exclusive {
			dst[at] = sum
		}
		at += step
	}
}
