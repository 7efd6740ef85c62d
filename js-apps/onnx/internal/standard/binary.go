package standard

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var binaryOperators = []op.Operator{
	{Name: "Add", MinIn: 2, Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Sub", MinIn: 2, Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Mul", MinIn: 2, Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Div", MinIn: 2, Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Mod", MinIn: 2, Attrs: "fmod", Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Max", MinIn: 1, MaxIn: op.Variadic, Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Min", MinIn: 1, MaxIn: op.Variadic, Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Sum", MinIn: 1, MaxIn: op.Variadic, Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Mean", MinIn: 1, MaxIn: op.Variadic, Build: buildByType(numericBuilder.buildBinary)},
	{Name: "Pow", MinIn: 2, Build: buildByType(numericBuilder.buildPow)},
	{Name: "Equal", MinIn: 2, Results: boolResults, Build: buildEqual},
	comparisonOperator("Less"), comparisonOperator("LessOrEqual"), comparisonOperator("Greater"),
	comparisonOperator("GreaterOrEqual"),
	logicalOperator("And", func(a, b bool) bool { return a && b }),
	logicalOperator("Or", func(a, b bool) bool { return a || b }),
	logicalOperator("Xor", func(a, b bool) bool { return a != b }),
	{Name: "Where", MinIn: 3, Results: resultsLikeInput(1), Build: buildAnyType(buildWhere)},
}

// binaryOp is an operation on pairs of elements. Its functions may be given one slice as dst and
// input.
type binaryOp[R, T, U tensor.Element] struct {
	rows   func(dst []R, a []T, b []U)
	scalar func(dst []R, a []T, b U) // may be nil
}

func newBinaryOp[R, T, U tensor.Element](f func(T, U) R) binaryOp[R, T, U] {
	return binaryOp[R, T, U]{rows: func(dst []R, a []T, b []U) {
		for i := range dst {
			dst[i] = f(a[i], b[i])
		}
	}}
}

// run is the Func of an operator with two inputs.
func (z binaryOp[R, T, U]) run(c *op.Call) error { return z.runWith(c, c.Input(1)) }

// runWith combines the first input with b, which is the second one or made from it.
func (z binaryOp[R, T, U]) runWith(c *op.Call, b *tensor.Tensor) error {
	a := c.Input(0)
	shape, err := op.Broadcast(a.Shape(), b.Shape())
	if err != nil {
		return err
	}
	over := 0
	if !slices.Equal(a.Shape(), shape) {
		over = 1
	}
	dst, err := op.MakeOutputInPlace[R](c, over, shape)
	if err != nil {
		return err
	}
	return z.computeInto(c, dst, shape, a, b)
}

// computeInto fills dst, to whose shape a and b broadcast.
func (z binaryOp[R, T, U]) computeInto(c *op.Call, dst []R, shape tensor.Shape,
	a, b *tensor.Tensor) error {
	x, y := tensor.Data[T](a), tensor.Data[U](b)
	if len(x) == len(dst) && len(y) == len(dst) && len(dst) <= array.BlockSize {
		z.rows(dst, x, y)
		return nil
	}
	w := broadcastWalk(shape, a.Shape(), b.Shape())
	scratch := make([]struct {
		xs []T
		ys []U
	}, c.Threads)
	return w.ForEachRow(c, func(worker int, at array.Offsets, n int) {
		to, left := dst[at[0]:][:n], broadcastRow(&scratch[worker].xs, x[at[1]:], w.Step[1], n)
		if w.Step[2] == 0 && z.scalar != nil {
			z.scalar(to, left, y[at[2]])
		} else {
			z.rows(to, left, broadcastRow(&scratch[worker].ys, y[at[2]:], w.Step[2], n))
		}
	})
}

// broadcastWalk returns a walk over an output and two inputs that broadcast to its shape.
func broadcastWalk(shape, a, b tensor.Shape) array.Walk {
	return array.NewWalk(shape, array.DenseLayout(shape),
		array.BroadcastLayout(a, len(shape)), array.BroadcastLayout(b, len(shape)))
}

// broadcastRow returns n elements that are step apart, which is 0 or 1. n is at most
// array.BlockSize.
func broadcastRow[T any](buffer *[]T, data []T, step, n int) []T {
	if step == 1 {
		return data[:n]
	}
	*buffer = slices.Grow((*buffer)[:0], n)[:n]
	array.Fill(*buffer, data[0])
	return *buffer
}

func (typedBuilder[T]) buildBinary(n *op.Node) op.Func {
	requireSameType(n)
	switch n.Op {
	case "Sub":
		return vectorizedOp(subtractRows[T], kernel.Sub, kernel.SubScalar).run
	case "Mul":
		return vectorizedOp(multiplyRows[T], kernel.Mul, kernel.MulScalar).run
	case "Div":
		return withZeroDivisorCheck(divisionOp[T]())
	case "Mod":
		return withZeroDivisorCheck(newBinaryOp(moduloFunc[T](n.Bool("fmod", false))))
	case "Max":
		return foldInputs(vectorizedOp(maxRows[T], kernel.Max, nil), false)
	case "Min":
		return foldInputs(newBinaryOp(func(a, b T) T { return min(a, b) }), false)
	case "Mean":
		requireFloats(n)
	}
	return foldInputs(vectorizedOp(addRows[T], kernel.Add, kernel.AddScalar), n.Op == "Mean")
}

// vectorizedOp returns an operation that uses the vector kernels if T is float32.
func vectorizedOp[T tensor.Number](
	generic func(dst, a, b []T),
	rows func(dst, a, b []float32), scalar func(dst, a []float32, b float32),
) binaryOp[T, T, T] {
	return binaryOp[T, T, T]{kernelOrGeneric(rows, generic), firstOfType[func(dst, a []T,
		b T)](scalar)}
}

func divisionOp[T tensor.Number]() binaryOp[T, T, T] {
	return vectorizedOp(divideRows[T], kernel.Div, kernel.DivScalar)
}

func addRows[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = a[i] + b[i]
	}
}

func subtractRows[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = a[i] - b[i]
	}
}

func multiplyRows[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = a[i] * b[i]
	}
}

func divideRows[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = a[i] / b[i]
	}
}

func maxRows[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = max(a[i], b[i])
	}
}

// moduloFunc returns the remainder with the sign of the divisor, or with fmod that of the dividend.
func moduloFunc[T tensor.Number](fmod bool) func(a, b T) T {
	float := tensor.TypeOf[T]().IsFloat()
	return func(a, b T) (r T) {
		if float {
			r = T(math.Mod(float64(a), float64(b)))
		} else {
			r = a - T(a/b*b)
		}
		switch {
		case fmod:
		case r == 0 && float:
			r = T(math.Copysign(0, float64(b)))
		case r != 0 && r < 0 != (b < 0):
			r += b
		}
		return r
	}
}

func withZeroDivisorCheck[T tensor.Number](z binaryOp[T, T, T]) op.Func {
	if tensor.TypeOf[T]().IsFloat() {
		return z.run
	}
	return func(c *op.Call) error {
		if slices.Contains(tensor.Data[T](c.Input(1)), 0) {
			return errors.New("an integer is divided by zero")
		}
		return z.run(c)
	}
}

// foldInputs applies an operation to any number of inputs, from the first to the last.
func foldInputs[T tensor.Number](z binaryOp[T, T, T], mean bool) op.Func {
	return func(c *op.Call) error {
		if c.InputCount() == 2 && !mean {
			return z.run(c)
		}
		dst, err := broadcastOutput(c, tensor.TypeOf[T]())
		if err != nil {
			return err
		}
		err = array.Expand(c, dst, c.Input(0))
		for i := 1; i < c.InputCount() && err == nil; i++ {
			err = cmp.Or(z.computeInto(c, tensor.Data[T](dst), dst.Shape(), dst, c.Input(i)),
				c.Err())
		}
		if err != nil || !mean {
			return err
		}
		count := tensor.Scalar(T(c.InputCount()))
		return divisionOp[T]().computeInto(c, tensor.Data[T](dst), dst.Shape(), dst, count)
	}
}

// broadcastOutput makes an output of the shape to which all inputs broadcast.
func broadcastOutput(c *op.Call, typ tensor.Type) (_ *tensor.Tensor, err error) {
	var shape tensor.Shape
	for i := range c.InputCount() {
		if shape, err = op.Broadcast(shape, c.Input(i).Shape()); err != nil {
			return nil, err
		}
	}
	return c.NewOutput(0, typ, shape)
}

func (typedBuilder[T]) buildPow(n *op.Node) op.Func {
	switch exponent := n.Type(1); {
	case builderByType[exponent] == nil:
		n.Fail(fmt.Errorf("the exponent is %s", exponent))
	case n.Type(0) == tensor.Float32 && exponent == tensor.Float32:
		z := newBinaryOp(kernel.Pow)
		z.scalar = powScalar
		return z.run
	case !n.Type(0).IsFloat() && !exponent.IsFloat():
		return withConvertedOperand(newBinaryOp(integerPower[T]))
	}
	round := array.FromFloat[T]()
	return withConvertedOperand(newBinaryOp(func(a T, b float64) T {
		return round(kernel.Pow64(float64(a), b))
	}))
}

// withConvertedOperand returns a Func that converts the second input first.
func withConvertedOperand[T, U tensor.Number](z binaryOp[T, T, U]) op.Func {
	return func(c *op.Call) error {
		b, err := array.AsType(c, c.Input(1), tensor.TypeOf[U]())
		if err != nil {
			return err
		}
		return z.runWith(c, b)
	}
}

func powScalar(dst, x []float32, exponent float32) {
	if exponent == 2 {
		kernel.Mul(dst, x, x)
		return
	}
	for i, v := range x {
		dst[i] = kernel.Pow(v, exponent)
	}
}

// integerPower wraps around. A negative exponent gives 0, unless the base is 1 or -1.
func integerPower[T tensor.Number](base T, exponent int64) T {
	if exponent < 0 && base != 1 && (base > 0 || base+1 != 0) {
		return 0
	}
	result := T(1)
	for e := uint64(exponent); e > 0; e >>= 1 {
		if e&1 == 1 {
			result *= base
		}
		base *= base
	}
	return result
}

func comparisonOperator(name string) op.Operator {
	return op.Operator{
		Name: name, MinIn: 2, Results: boolResults,
		Build: buildByType(numericBuilder.buildComparison),
	}
}

func (typedBuilder[T]) buildComparison(n *op.Node) op.Func {
	requireSameType(n)
	switch n.Op {
	case "Less":
		return newBinaryOp(func(a, b T) bool { return a < b }).run
	case "LessOrEqual":
		return newBinaryOp(func(a, b T) bool { return a <= b }).run
	case "Greater":
		return newBinaryOp(func(a, b T) bool { return a > b }).run
	case "GreaterOrEqual":
		return newBinaryOp(func(a, b T) bool { return a >= b }).run
	}
	return newBinaryOp(func(a, b T) bool { return a == b }).run
}

func buildEqual(n *op.Node) (op.Func, error) {
	switch requireSameType(n); n.Type(0) {
	case tensor.Bool:
		return newBinaryOp(func(a, b bool) bool { return a == b }).run, nil
	case tensor.String:
		return runEqualStrings, nil
	}
	return buildByType(numericBuilder.buildComparison)(n)
}

// runEqualStrings checks the context for each pair, since strings can be long.
func runEqualStrings(c *op.Call) error {
	return cmp.Or(newBinaryOp(func(a, b string) bool { return c.Err() == nil && a == b }).run(c),
		c.Err())
}

func logicalOperator(name string, f func(a, b bool) bool) op.Operator {
	return op.Operator{Name: name, MinIn: 2, Build: buildAnyType(func(n *op.Node) op.Func {
		n.RequireType(0, tensor.Bool)
		n.RequireType(1, tensor.Bool)
		return newBinaryOp(f).run
	})}
}

func buildWhere(n *op.Node) op.Func {
	n.RequireType(0, tensor.Bool)
	n.RequireType(2, n.Type(1))
	return func(c *op.Call) error {
		dst, err := broadcastOutput(c, c.Input(1).Type())
		if err != nil {
			return err
		}
		return array.Where(c, dst, c.Input(0), c.Input(1), c.Input(2))
	}
}
