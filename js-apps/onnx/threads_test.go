package onnx

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

// Each piece is one task. The whole is cut into tasks that end in the middle of pieces.
func TestABatchOnThreadsGivesTheBitsOfItsPieces(t *testing.T) {
	const piece = 9 * 10
	random := rand.New(rand.NewPCG(1, 2))
	numbers := func(n int) (list []float32) {
		for range n {
			list = append(list, 4*random.Float32()-2)
		}
		return list
	}
	x, w := numbers(301*piece), tensors{
		"sizes": tensor.Vector[int64](-1, 9, 10), "one": tensor.Scalar[float32](1.5),
		"row": tensor.Vector(numbers(10)...), "column": matrix(1, numbers(9)...),
	}
	cube := node("Reshape", "x sizes", "c", nil)
	for name, list := range map[string]nodes{
		"long rows":  {node("Div", "one x", "y", nil)},
		"short rows": {cube, node("Sub", "column c", "d", nil), node("Mul", "d row", "y", nil)},
		"choice":     {cube, node("Less", "c row", "b", nil), node("Where", "b c column", "y", nil)},
		"transpose":  {cube, node("Transpose", "c", "y", attrs{"perm": []int{0, 2, 1}})},
		"copy":       {cube, node("Concat", "c c", "y", attrs{"axis": 2})},
		"trees":      {node(regressor, "x", "y", stumpAttrs(nil))},
	} {
		m := mustLoad(t, graph(w, list...))
		run := func(x []float32, threads int) []byte {
			outputs, err := m.Run(t.Context(), inputRows(x...), Options{Threads: threads})
			return fixture.Must(outputs, err)(t)["y"].Bytes()
		}
		var want []byte
		for part := range slices.Chunk(x, piece) {
			want = append(want, run(part, 1)...)
		}
		for _, threads := range []int{1, 2, 5} {
			fixture.Equal(t, bytes.Equal(run(x, threads), want), true, name, threads)
		}
	}
}
