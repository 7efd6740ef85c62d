package neural_test

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
)

func TestFusionsChangeNoBit(t *testing.T) {
	r, last := rand.New(rand.NewPCG(4, 4)), attrs{"axes": []int{-1}}
	in := tensors{
		"x": floatInput(r, 2, 19, 13, 19), "matrix": floatInput(r, 19, 19), "filters": floatInput(r, 19, 19, 3, 3),
		"u": floatInput(r, 19), "v": floatInput(r, 19), "variance": floatInput(r, 19),
		"bytes": random(r, tensor.Int8, 19, 19),
		"root":  tensor.Scalar[float32](math.Sqrt2), "one": tensor.Scalar[float32](1),
		"half": tensor.Scalar[float32](0.5), "two": tensor.Scalar[float32](2),
	}
	for fused, chain := range map[string]nodes{
		"MatMul with Add": {{Op: "MatMul", In: "x matrix", Out: "a"}, {Op: "Add", In: "u a", Out: "y"}},
		"MatMulInteger with Add": {
			{Op: "DynamicQuantizeLinear", In: "x", Out: "q scale zero"},
			{Op: "MatMulInteger", In: "q bytes zero", Out: "a"}, {Op: "Mul", In: "scale v", Out: "b"},
			{Op: "Cast", In: "a", Out: "c", Attrs: attrs{"to": 1}}, {Op: "Mul", In: "c b", Out: "d"},
			{Op: "Add", In: "u d", Out: "y"},
		},
		"Gelu": {
			{Op: "Div", In: "x root", Out: "a"}, {Op: "Erf", In: "a", Out: "b"},
			{Op: "Add", In: "b one", Out: "c"}, {Op: "Mul", In: "x c", Out: "d"},
			{Op: "Mul", In: "d half", Out: "y"},
		},
		"LayerNormalization": {
			{Op: "ReduceMean", In: "x", Out: "a", Attrs: last}, {Op: "Sub", In: "x a", Out: "b"},
			{Op: "Pow", In: "b two", Out: "c"}, {Op: "ReduceMean", In: "c", Out: "d", Attrs: last},
			{Op: "Add", In: "d half", Out: "e"}, {Op: "Sqrt", In: "e", Out: "f"},
			{Op: "Div", In: "b f", Out: "y"},
		},
		"Conv with BatchNormalization": {
			{Op: "Conv", In: "x filters u", Out: "a", Attrs: attrs{"strides": []int{1, 2}}},
			{Op: "BatchNormalization", In: "a u v u variance", Out: "y", Attrs: attrs{"epsilon": 2.0}},
		},
		"Conv with Relu": {
			{Op: "Conv", In: "x filters", Out: "a"},
			{Op: "BatchNormalization", In: "a u v u variance", Out: "b"}, {Op: "Relu", In: "b", Out: "y"},
		},
	} {
		g := graph{nodes: chain, tensors: in, outputs: "y"}
		// The error of a run with little memory names its first step that has a large result.
		if _, err := g.run(t.Context(), onnx.Options{Memory: 10000}); err == nil ||
			!strings.HasPrefix(err.Error(), fused+":") {
			t.Errorf("%s is not fused: %v", fused, err)
		}
		got := g.result(t)
		for _, n := range chain[:len(chain)-1] {
			g.outputs += " " + n.Out // what is an output cannot be fused away
		}
		if !got.Equal(g.result(t)) {
			t.Errorf("%s changes bits", fused)
		}
	}
}
