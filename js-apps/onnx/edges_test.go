package onnx

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
)

// edge is one node whose shapes fit each other, with sizes that may be empty or huge. Shapes that
// are wholly random seldom pass the checks of such operators, and so never reach their kernels.
type edge struct {
	*dice
	model onnxtest.Model
	in    string
}

func (e *edge) size() int { return choose(e.dice, 1, 2, 3, 17, 1, 2, 0, 1<<15) }

func (e *edge) list(n int, options ...int) []int {
	list := make([]int, n)
	for i := range list {
		list[i] = choose(e.dice, options...)
	}
	return list
}

// operand adds an input of the node, which may be a constant.
func (e *edge) operand(typ tensor.Type, sizes ...int) {
	name, s := strconv.Itoa(len(e.in)), append(shape{}, sizes...)
	if t := e.tensor(typ, s); t != nil && e.in != "" && choose(e.dice, true, false) {
		e.model.Weights[name] = t
	} else {
		e.model.Inputs = append(e.model.Inputs, onnxtest.Port{Name: name, Type: typ, Shape: s})
	}
	e.in += name + " "
}

func (e *edge) window(rank int) attrs {
	return attrs{
		"kernel_shape": e.list(rank, 1, 1, 2, 3), "pads": e.list(2*rank, 0, 0, 1, 4, 20),
		"strides":   e.list(rank, 1, 2, 9, math.MaxInt32),
		"dilations": e.list(rank, 1, 1, 1, 2, math.MaxInt32),
		"auto_pad":  choose(e.dice, "NOTSET", "NOTSET", "SAME_UPPER", "VALID"),
	}
}

func (e *edge) image(typ tensor.Type, channels, rank int) {
	e.operand(typ, append([]int{e.size(), channels}, e.list(rank, 1, 2, 5, 9, 0)...)...)
}

// sides adds the two sides of a product, with the scales and zero points that its operator has.
func (e *edge) sides(op string, left, right func(tensor.Type), columns int) {
	typ := choose(e.dice, tensor.Uint8, tensor.Int8)
	switch op {
	case "Conv", "MatMul":
		left(tensor.Float32)
		right(tensor.Float32)
	case "ConvInteger", "MatMulInteger":
		left(typ)
		right(tensor.Int8)
		e.operand(typ)
		e.operand(tensor.Int8, columns)
	default:
		left(typ)
		e.operand(tensor.Float32)
		e.operand(typ)
		right(tensor.Int8)
		e.operand(tensor.Float32, columns)
		e.operand(tensor.Int8, columns)
		e.operand(tensor.Float32)
		e.operand(typ)
	}
}

func (e *edge) node(op string) onnxtest.Node {
	rank, a, out := choose(e.dice, 1, 2, 3), attrs{}, "y"
	m, k, n := e.size(), e.size(), e.size()
	switch op {
	case "Conv", "ConvInteger", "QLinearConv":
		groups := choose(e.dice, 1, 2)
		a = e.window(rank)
		a["group"] = groups
		filters := append([]int{n * groups, k}, a["kernel_shape"].([]int)...)
		e.sides(op, func(t tensor.Type) { e.image(t, k*groups, rank) },
			func(t tensor.Type) { e.operand(t, filters...) }, n*groups)
	case "MatMul", "MatMulInteger", "QLinearMatMul":
		e.sides(op, func(t tensor.Type) { e.operand(t, e.size(), m, k) },
			func(t tensor.Type) { e.operand(t, e.size(), 1, k, n) }, n)
	case "Gemm":
		a["transA"], a["transB"] = 1, 1
		e.operand(tensor.Float32, k, m)
		e.operand(tensor.Float32, n, k)
		e.operand(tensor.Float32, choose(e.dice, m, 1), choose(e.dice, n, 1))
	default:
		a = e.window(rank)
		a["ceil_mode"] = choose(e.dice, 0, 1)
		if e.image(tensor.Float32, k, rank); op == "MaxPool" {
			out = choose(e.dice, "y", "- y")
		}
	}
	return node(op, e.in, out, a)
}

func TestProductsAndWindowsAtTheirEdges(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	const tries = 200
	for _, op := range []string{
		"Conv", "ConvInteger", "QLinearConv", "MatMul", "MatMulInteger", "QLinearMatMul", "Gemm",
		"MaxPool", "AveragePool",
	} {
		answers := 0
		for range tries {
			d := make(dice, 256)
			random.Read(d)
			e := edge{dice: &d, model: onnxtest.Model{Outputs: named("y"), Weights: tensors{}}}
			only := e.node(op)
			if e.model.Nodes = (nodes{only}); exercise(t, e.model.Bytes(), &d) {
				answers++
			}
		}
		if answers < tries/10 {
			t.Errorf("only %d models with %s have answered: the others test little", answers, op)
		}
	}
}
