package onnx

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

func loadWith(t *testing.T, executor string, file []byte) (*Model, error) {
	return Load(t.Context(), bytes.NewReader(file), int64(len(file)), Limits{Executor: executor})
}

// typedModel returns a model from x, which has any shape, to y.
func typedModel(typ tensor.Type, weights tensors, list ...onnxtest.Node) onnxtest.Model {
	m := graph(weights, list...)
	m.Inputs = []onnxtest.Port{{Name: "x", Type: typ}}
	return m
}

func runWithExecutor(t *testing.T, executor string, file []byte, inputs tensors) []float32 {
	t.Helper()
	m := fixture.Must(loadWith(t, executor, file))(t)
	return tensor.Data[float32](fixture.Must(m.Run(t.Context(), inputs, Options{}))(t)["y"])
}

func iotaTensor(n int) *tensor.Tensor {
	data := make([]float32, n)
	for i := range data {
		data[i] = float32(i)
	}
	return tensor.Vector(data...)
}

var floorAttrs = attrs{"coordinate_transformation_mode": "asymmetric", "nearest_mode": "floor"}

func TestTheFirstExecutorKeepsItsWrongResults(t *testing.T) {
	split := attrs{
		"nodes_treeids": []int{0, 0, 0}, "nodes_nodeids": []int{0, 1, 2},
		"nodes_featureids": []int{0, 0, 0}, "nodes_values": []float32{20240712, 0, 0},
		"nodes_modes":       []string{"BRANCH_LT", "LEAF", "LEAF"},
		"nodes_truenodeids": []int{1, 0, 0}, "nodes_falsenodeids": []int{2, 0, 0},
		"target_treeids": []int{0, 0}, "target_nodeids": []int{1, 2}, "target_ids": []int{0, 0},
		"target_weights": []float32{1, 2},
	}
	for name, c := range map[string]struct {
		x            *tensor.Tensor
		weights      tensors
		node         onnxtest.Node
		wrong, right []float32
	}{
		"a date in int64": {
			tensor.Vector[int64](20240711), nil, node(regressor, "x", "y", split),
			[]float32{1}, []float32{2},
		},
		"a date in int32": {
			tensor.Vector[int32](20240711), nil, node(regressor, "x", "y", split),
			[]float32{1}, []float32{2},
		},
		"a scale of 0.7": {
			iotaTensor(10), tensors{"s": tensor.Vector[float32](0.7)},
			node("Resize", "x - s", "y", floorAttrs),
			[]float32{0, 1, 2, 4, 5, 7}, []float32{0, 1, 2, 4, 5, 7, 8},
		},
		"a double beside a large offset": {
			tensor.Vector(1<<24 + 0.5), nil,
			node("ai.onnx.ml.Scaler", "x", "y", attrs{"offset": []float32{1 << 24}}),
			[]float32{0}, []float32{0.5},
		},
	} {
		file := typedModel(c.x.Type(), c.weights, c.node).Bytes()
		fixture.SlicesEqual(t, runWithExecutor(t, Version1, file, tensors{"x": c.x}), c.wrong, name)
		fixture.SlicesEqual(t, runWithExecutor(t, Version, file, tensors{"x": c.x}), c.right, name)
		m := fixture.Must(loadWith(t, Version1, file))(t)
		fixture.Equal(t, m.DependsOnExecutor(), true, name)
	}
	fixture.Equal(t, mustLoad(t, graph(nil, node(regressor, "x", "y", split))).DependsOnExecutor(),
		false, "a tree of floats")
}

func TestNearestPositionsMatchExactArithmetic(t *testing.T) {
	halves := attrs{"nearest_mode": "round_prefer_ceil"}
	for _, c := range []struct {
		attrs attrs
		place func(i, in, out int) int
	}{
		{floorAttrs, func(i, in, out int) int { return i * in / out }},
		{halves, func(i, in, out int) int { return (2*i + 1) * in / (2 * out) }},
	} {
		for inputs, typ := range map[string]tensor.Type{"x - - s": tensor.Int64, "x - s": tensor.Float32} {
			file := typedModel(tensor.Float32, nil, node("Resize", inputs, "y", c.attrs))
			file.Inputs = append(file.Inputs, onnxtest.Port{Name: "s", Type: typ})
			m := mustLoad(t, file)
			for pair := range 40 * 64 {
				in, out := 1+pair/64, 1+pair%64
				s := tensor.Vector(int64(out))
				if typ == tensor.Float32 {
					s = tensor.Vector(float32(out) / float32(in))
				}
				want := make([]float32, out)
				for i := range want {
					want[i] = float32(c.place(i, in, out))
				}
				got := fixture.Must(m.Run(t.Context(), tensors{"x": iotaTensor(in), "s": s}, Options{}))(t)
				fixture.SlicesEqual(t, tensor.Data[float32](got["y"]), want, inputs, in, out)
			}
		}
	}
}

func TestTheFirstExecutorRefusesWhatCameLater(t *testing.T) {
	half := typedModel(10, nil, node("Relu", "x", "y", nil))
	for _, m := range []onnxtest.Model{
		graph(nil, node("Elu", "x", "y", nil)), graph(nil, node("Cast", "x", "y", attrs{"to": 10})), half,
	} {
		fixture.Equal(t, mustLoad(t, m).DependsOnExecutor(), true)
		_, err := loadWith(t, Version1, m.Bytes())
		fixture.Fails(t, err, ErrModel)
	}
	_, err := loadWith(t, "concordat-onnx/3", half.Bytes())
	fixture.Fails(t, err, "no executor")
}

func TestWeightsOfFloat16AreWidened(t *testing.T) {
	bits := []uint16{0x3c00, 0xc100, 0x0001, 0x7bff, 0x0400, 0xfc00}
	want := []float32{1, -2.5, 0x1p-24, 65504, 0x1p-14, float32(math.Inf(-1))}
	head := func() onnxtest.Message {
		return onnxtest.Message{}.Int(1, 1).Int(1, 6).Int(2, 10).Bytes(8, []byte("w"))
	}
	listed := head()
	for _, b := range bits {
		listed = listed.Int(5, int64(b))
	}
	raw := head().Bytes(9, fixture.Must(binary.Append(nil, binary.LittleEndian, bits))(t))
	for _, weights := range []onnxtest.Message{listed, raw} {
		for _, operator := range []string{"Mul", "MatMul"} {
			m := typedModel(tensor.Float32, nil, node(operator, "x w", "y", nil))
			got := runWithExecutor(t, Version, m.File(m.Graph().Bytes(5, weights)),
				tensors{"x": tensor.Vector[float32](1)})
			fixture.SlicesEqual(t, got, want, operator)
		}
	}
	cast := typedModel(tensor.Float32, nil, node("Cast", "x", "y", attrs{"to": 10})).Bytes()
	x := tensor.Vector[float32](2049, 2051, 65519, -65520, 0x1p-25, 0x3p-25)
	fixture.SlicesEqual(t, runWithExecutor(t, Version, cast, tensors{"x": x}),
		[]float32{2048, 2052, 65504, float32(math.Inf(-1)), 0, 0x1p-23})
}

func TestAnUnknownCategoryNamesItsInput(t *testing.T) {
	strict := attrs{"cats_strings": []string{"known"}, "zeros": 0}
	file := graph(tensors{"i": tensor.Vector[int64](1), "j": tensor.Scalar[int64](2)},
		node("Concat", "home job pair", "all", attrs{"axis": 1}),
		node("ai.onnx.ml.ArrayFeatureExtractor", "all i", "a", nil),
		node("ai.onnx.ml.OneHotEncoder", "a", "y", strict),
		node("Gather", "all j", "b", attrs{"axis": 1}),
		node("ai.onnx.ml.OneHotEncoder", "b", "z", strict))
	file.Outputs, file.Inputs = namedPorts("y", "z"), []onnxtest.Port{
		{Name: "home", Type: tensor.String, Shape: shape{-1, 1}},
		{Name: "job", Type: tensor.String, Shape: shape{-1, 1}},
		{Name: "pair", Type: tensor.String, Shape: shape{-1, 2}},
	}
	m := mustLoad(t, file)
	for job, want := range map[string]string{
		"secret": `a category is unknown in the input "job"`,
		"known":  `a category is unknown in the input "pair" (column 0)`,
	} {
		_, err := m.Run(t.Context(),
			tensors{"home": matrix(1, ""), "job": matrix(1, job), "pair": matrix(2, "", "")}, Options{})
		fixture.Fails(t, err, want)
	}
	fixture.Equal(t, len(m.Examples()), 2)
	fixture.Equal(t, m.Examples()[0].Input, "job")
	requireSameTensor(t, m.Examples()[0].Value, tensor.Scalar("known"))
}

// tokenizerFile returns a file that cuts x into the matches of an expression.
func tokenizerFile(expression string) []byte {
	m := typedModel(tensor.String, nil, node("com.microsoft.Tokenizer", "x", "y",
		attrs{"tokenexp": expression, "pad_value": "#"}))
	return m.Bytes()
}

func TestATokenizerSeesWhatPrecedesAMatch(t *testing.T) {
	m := fixture.Must(loadWith(t, Version, tokenizerFile(`\b\w\w`)))(t)
	got := fixture.Must(m.Run(t.Context(), tensors{"x": tensor.Vector("abcd é ef", "")}, Options{}))(t)
	requireSameTensor(t, got["y"], matrix(2, "ab", "ef", "#", "#"))
	_, err := loadWith(t, Version, tokenizerFile(`(abc){1000}`))
	fixture.Fails(t, err, "too large")
}

// expiringContext is a context that ends after some calls of Err.
type expiringContext struct {
	context.Context
	left int
}

func (e *expiringContext) Err() error {
	if e.left--; e.left < 0 {
		return context.Canceled
	}
	return nil
}

func TestATokenizerStopsWithinOneSearch(t *testing.T) {
	m := fixture.Must(loadWith(t, Version, tokenizerFile(`a*b`)))(t)
	x := tensor.Vector(strings.Repeat("a", 1<<20))
	_, err := m.Run(&expiringContext{t.Context(), 10}, tensors{"x": x}, Options{})
	fixture.Fails(t, err, context.Canceled)
}

// Unicode 16.0 has added the capital letter U+A7CB. If it counted as a letter, the bits of
// concordat-onnx/2 would change.
func TestATokenizerFollowsTheSpecifiedUnicode(t *testing.T) {
	m := fixture.Must(loadWith(t, Version, tokenizerFile(`\pL+`)))(t)
	out := fixture.Must(m.Run(t.Context(), tensors{"x": tensor.Vector("a\ua7cbb")}, Options{}))(t)
	fixture.SlicesEqual(t, tensor.Data[string](out["y"]), []string{"a", "b"})
}
