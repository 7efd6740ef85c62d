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

var binaries = []op.Operator{
	{Name: "Add", MinIn: 2, Build: byType(numeric.binary)},
	{Name: "Sub", MinIn: 2, Build: byType(numeric.binary)},
	{Name: "Mul", MinIn: 2, Build: byType(numeric.binary)},
	{Name: "Div", MinIn: 2, Build: byType(numeric.binary)},
	{Name: "Mod", MinIn: 2, Attrs: "fmod", Build: byType(numeric.binary)},
	{Name: "Max", MinIn: 1, MaxIn: op.Many, Build: byType(numeric.binary)},
	{Name: "Min", MinIn: 1, MaxIn: op.Many, Build: byType(numeric.binary)},
	{Name: "Sum", MinIn: 1, MaxIn: op.Many, Build: byType(numeric.binary)},
	{Name: "Mean", MinIn: 1, MaxIn: op.Many, Build: byType(numeric.binary)},
	{Name: "Pow", MinIn: 2, Build: byType(numeric.pow)},
	{Name: "Equal", MinIn: 2, Results: bools, Build: equal},
	comparison("Less"), comparison("LessOrEqual"), comparison("Greater"),
	comparison("GreaterOrEqual"),
	logical("And", func(a, b bool) bool { return a && b }),
	logical("Or", func(a, b bool) bool { return a || b }),
	logical("Xor", func(a, b bool) bool { return a != b }),
	{Name: "Where", MinIn: 3, Results: likeInput(1), Build: anyType(where)},
}

// zip is an operation on pairs of elements. Its functions may be given one slice as dst and input.
type zip[R, T, U tensor.Element] struct {
	rows   func(dst []R, a []T, b []U)
	scalar func(dst []R, a []T, b U) // may be nil
}

func pairs[R, T, U tensor.Element](f func(T, U) R) zip[R, T, U] {
	return zip[R, T, U]{rows: func(dst []R, a []T, b []U) {
		for i := range dst {
			dst[i] = f(a[i], b[i])
		}
	}}
}

// run is the Func of an operator with two inputs.
func (z zip[R, T, U]) run(c *op.Call) error { return z.with(c, c.Input(1)) }

// with combines the first input with b, which is the second one or made from it.
func (z zip[R, T, U]) with(c *op.Call, b *tensor.Tensor) error {
	a := c.Input(0)
	shape, err := op.Broadcast(a.Shape(), b.Shape())
	if err != nil {
		return err
	}
	over := 0
	if !slices.Equal(a.Shape(), shape) {
		over = 1
	}
	dst, err := op.Overwrite[R](c, over, shape)
	if err != nil {
		return err
	}
	return z.into(c, dst, shape, a, b)
}

// into fills dst, to whose shape a and b broadcast.
func (z zip[R, T, U]) into(c *op.Call, dst []R, shape tensor.Shape, a, b *tensor.Tensor) error {
	x, y := tensor.Data[T](a), tensor.Data[U](b)
	if len(x) == len(dst) && len(y) == len(dst) && len(dst) <= array.Block {
		z.rows(dst, x, y)
		return nil
	}
	w := array.NewWalk(shape, array.Dense(shape),
		array.Stretched(a.Shape(), len(shape)), array.Stretched(b.Shape(), len(shape)))
	rooms := make([]struct {
		xs []T
		ys []U
	}, c.Threads)
	return w.Rows(c, func(worker int, at array.Places, n int) {
		to, left := dst[at[0]:][:n], row(&rooms[worker].xs, x[at[1]:], w.Step[1], n)
		if w.Step[2] == 0 && z.scalar != nil {
			z.scalar(to, left, y[at[2]])
		} else {
			z.rows(to, left, row(&rooms[worker].ys, y[at[2]:], w.Step[2], n))
		}
	})
}

// row returns n elements that are step apart, which is 0 or 1. n is at most array.Block.
func row[T any](buffer *[]T, data []T, step, n int) []T {
	if step == 1 {
		return data[:n]
	}
	*buffer = slices.Grow((*buffer)[:0], n)[:n]
	array.Fill(*buffer, data[0])
	return *buffer
}

func (numbers[T]) binary(n *op.Node) op.Func {
	wantOneType(n)
	switch n.Op {
	case "Sub":
		return arithmetic(subtract[T], kernel.Sub, kernel.SubScalar).run
	case "Mul":
		return arithmetic(multiply[T], kernel.Mul, kernel.MulScalar).run
	case "Div":
		return dividing(division[T]())
	case "Mod":
		return dividing(pairs(modulo[T](n.Bool("fmod", false))))
	case "Max":
		return folded(arithmetic(larger[T], kernel.Max, nil), false)
	case "Min":
		return folded(pairs(func(a, b T) T { return min(a, b) }), false)
	case "Mean":
		wantFloats(n)
	}
	return folded(arithmetic(add[T], kernel.Add, kernel.AddScalar), n.Op == "Mean")
}

// arithmetic returns an operation that uses the vector kernels if T is float32.
func arithmetic[T tensor.Number](
	generic func(dst, a, b []T),
	rows func(dst, a, b []float32), scalar func(dst, a []float32, b float32),
) zip[T, T, T] {
	return zip[T, T, T]{faster(rows, generic), pick[func(dst, a []T, b T)](scalar)}
}

func division[T tensor.Number]() zip[T, T, T] {
	return arithmetic(divide[T], kernel.Div, kernel.DivScalar)
}

func add[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = a[i] + b[i]
	}
}

func subtract[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = a[i] - b[i]
	}
}

func multiply[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = a[i] * b[i]
	}
}

func divide[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = a[i] / b[i]
	}
}

func larger[T tensor.Number](dst, a, b []T) {
	for i := range dst {
		dst[i] = max(a[i], b[i])
	}
}

// modulo returns the remainder with the sign of the divisor, or with fmod that of the dividend.
func modulo[T tensor.Number](fmod bool) func(a, b T) T {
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

func dividing[T tensor.Number](z zip[T, T, T]) op.Func {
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

// folded applies an operation to any number of inputs, from the first to the last.
func folded[T tensor.Number](z zip[T, T, T], mean bool) op.Func {
	return func(c *op.Call) error {
		if c.Inputs() == 2 && !mean {
			return z.run(c)
		}
		dst, err := broadcastOutput(c, tensor.TypeOf[T]())
		if err != nil {
			return err
		}
		err = array.Expand(c, dst, c.Input(0))
		for i := 1; i < c.Inputs() && err == nil; i++ {
			err = cmp.Or(z.into(c, tensor.Data[T](dst), dst.Shape(), dst, c.Input(i)), c.Err())
		}
		if err != nil || !mean {
			return err
		}
		count := tensor.Scalar(T(c.Inputs()))
		return division[T]().into(c, tensor.Data[T](dst), dst.Shape(), dst, count)
	}
}

// broadcastOutput makes an output of the shape to which all inputs broadcast.
func broadcastOutput(c *op.Call, typ tensor.Type) (_ *tensor.Tensor, err error) {
	var shape tensor.Shape
	for i := range c.Inputs() {
		if shape, err = op.Broadcast(shape, c.Input(i).Shape()); err != nil {
			return nil, err
		}
	}
	return c.Output(0, typ, shape)
}

func (numbers[T]) pow(n *op.Node) op.Func {
	switch exponent := n.Type(1); {
	case numerics[exponent] == nil:
		n.Fail(fmt.Errorf("the exponent is %s", exponent))
	case n.Type(0) == tensor.Float32 && exponent == tensor.Float32:
		z := pairs(kernel.Pow)
		z.scalar = power
		return z.run
	case !n.Type(0).IsFloat() && !exponent.IsFloat():
		return converting(pairs(integerPower[T]))
	}
	round := array.FromFloat[T]()
	return converting(pairs(func(a T, b float64) T { return round(kernel.Pow64(float64(a), b)) }))
}

// converting returns a Func that converts the second input first.
func converting[T, U tensor.Number](z zip[T, T, U]) op.Func {
	return func(c *op.Call) error {
		b, err := array.Converted(c, c.Input(1), tensor.TypeOf[U]())
		if err != nil {
			return err
		}
		return z.with(c, b)
	}
}

func power(dst, x []float32, exponent float32) {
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

func comparison(name string) op.Operator {
	return op.Operator{Name: name, MinIn: 2, Results: bools, Build: byType(numeric.compare)}
}

func (numbers[T]) compare(n *op.Node) op.Func {
	wantOneType(n)
	switch n.Op {
	case "Less":
		return pairs(func(a, b T) bool { return a < b }).run
	case "LessOrEqual":
		return pairs(func(a, b T) bool { return a <= b }).run
	case "Greater":
		return pairs(func(a, b T) bool { return a > b }).run
	case "GreaterOrEqual":
		return pairs(func(a, b T) bool { return a >= b }).run
	}
	return pairs(func(a, b T) bool { return a == b }).run
}

func equal(n *op.Node) (op.Func, error) {
	switch wantOneType(n); n.Type(0) {
	case tensor.Bool:
		return pairs(func(a, b bool) bool { return a == b }).run, nil
	case tensor.String:
		return equalTexts, nil
	}
	return byType(numeric.compare)(n)
}

// equalTexts looks at the context for each pair, since strings can be long.
func equalTexts(c *op.Call) error {
	return cmp.Or(pairs(func(a, b string) bool { return c.Err() == nil && a == b }).run(c), c.Err())
}

func logical(name string, f func(a, b bool) bool) op.Operator {
	return op.Operator{Name: name, MinIn: 2, Build: anyType(func(n *op.Node) op.Func {
		n.Want(0, tensor.Bool)
		n.Want(1, tensor.Bool)
		return pairs(f).run
	})}
}

func where(n *op.Node) op.Func {
	n.Want(0, tensor.Bool)
	n.Want(2, n.Type(1))
	return func(c *op.Call) error {
		dst, err := broadcastOutput(c, c.Input(1).Type())
		if err != nil {
			return err
		}
		return array.Choose(c, dst, c.Input(0), c.Input(1), c.Input(2))
	}
}
