package onnx

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
)

// edgeCase is one node whose shapes fit each other, with sizes that may be empty or huge. Shapes
// that are wholly random seldom pass the checks of such operators, and so never reach their
// kernels.
type edgeCase struct {
	*fuzzSource
	model onnxtest.Model
	in    string
}

func (e *edgeCase) pickSize() int { return choose(e.fuzzSource, 1, 2, 3, 17, 1, 2, 0, 1<<15) }

func (e *edgeCase) pickList(n int, options ...int) []int {
	list := make([]int, n)
	for i := range list {
		list[i] = choose(e.fuzzSource, options...)
	}
	return list
}

// addOperand adds an input of the node, which may be a constant.
func (e *edgeCase) addOperand(typ tensor.Type, sizes ...int) {
	name, s := strconv.Itoa(len(e.in)), append(shape{}, sizes...)
	if t := e.tensor(typ, s); t != nil && e.in != "" && choose(e.fuzzSource, true, false) {
		e.model.Weights[name] = t
	} else {
		e.model.Inputs = append(e.model.Inputs, onnxtest.Port{Name: name, Type: typ, Shape: s})
	}
	e.in += name + " "
}

func (e *edgeCase) windowAttrs(rank int) attrs {
	return attrs{
		"kernel_shape": e.pickList(rank, 1, 1, 2, 3), "pads": e.pickList(2*rank, 0, 0, 1, 4, 20),
		"strides":   e.pickList(rank, 1, 2, 9, math.MaxInt32),
		"dilations": e.pickList(rank, 1, 1, 1, 2, math.MaxInt32),
		"auto_pad":  choose(e.fuzzSource, "NOTSET", "NOTSET", "SAME_UPPER", "VALID"),
	}
}

func (e *edgeCase) addImage(typ tensor.Type, channels, rank int) {
	e.addOperand(typ, append([]int{e.pickSize(), channels}, e.pickList(rank, 1, 2, 5, 9, 0)...)...)
}

// addProductOperands adds the two sides of a product, with the scales and zero points that its
// operator has.
func (e *edgeCase) addProductOperands(op string, left, right func(tensor.Type), columns int) {
	typ := choose(e.fuzzSource, tensor.Uint8, tensor.Int8)
	switch op {
	case "Conv", "MatMul":
		left(tensor.Float32)
		right(tensor.Float32)
	case "ConvInteger", "MatMulInteger":
		left(typ)
		right(tensor.Int8)
		e.addOperand(typ)
		e.addOperand(tensor.Int8, columns)
	default:
		left(typ)
		e.addOperand(tensor.Float32)
		e.addOperand(typ)
		right(tensor.Int8)
		e.addOperand(tensor.Float32, columns)
		e.addOperand(tensor.Int8, columns)
		e.addOperand(tensor.Float32)
		e.addOperand(typ)
	}
}

func (e *edgeCase) buildNode(op string) onnxtest.Node {
	rank, a, out := choose(e.fuzzSource, 1, 2, 3), attrs{}, "y"
	m, k, n := e.pickSize(), e.pickSize(), e.pickSize()
	switch op {
	case "Conv", "ConvInteger", "QLinearConv":
		groups := choose(e.fuzzSource, 1, 2)
		a = e.windowAttrs(rank)
		a["group"] = groups
		filters := append([]int{n * groups, k}, a["kernel_shape"].([]int)...)
		e.addProductOperands(op, func(t tensor.Type) { e.addImage(t, k*groups, rank) },
			func(t tensor.Type) { e.addOperand(t, filters...) }, n*groups)
	case "MatMul", "MatMulInteger", "QLinearMatMul":
		e.addProductOperands(op, func(t tensor.Type) { e.addOperand(t, e.pickSize(), m, k) },
			func(t tensor.Type) { e.addOperand(t, e.pickSize(), 1, k, n) }, n)
	case "Gemm":
		a["transA"], a["transB"] = 1, 1
		e.addOperand(tensor.Float32, k, m)
		e.addOperand(tensor.Float32, n, k)
		e.addOperand(tensor.Float32, choose(e.fuzzSource, m, 1), choose(e.fuzzSource, n, 1))
	default:
		a = e.windowAttrs(rank)
		a["ceil_mode"] = choose(e.fuzzSource, 0, 1)
		if e.addImage(tensor.Float32, k, rank); op == "MaxPool" {
			out = choose(e.fuzzSource, "y", "- y")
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
			d := make(fuzzSource, 256)
			random.Read(d)
			e := edgeCase{fuzzSource: &d, model: onnxtest.Model{
				Outputs: namedPorts("y"), Weights: tensors{},
			}}
			only := e.buildNode(op)
			if e.model.Nodes = (nodes{only}); loadAndRunTwice(t, e.model.Bytes(), &d) {
				answers++
			}
		}
		if answers < tries/10 {
			t.Errorf("only %d models with %s have answered: the others test little", answers, op)
		}
	}
}
