package onnx

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

type (
	attrs   = map[string]any
	tensors = map[string]*tensor.Tensor
	nodes   = []onnxtest.Node
	shape   = tensor.Shape
)

func node(op, in, out string, a attrs) onnxtest.Node {
	return onnxtest.Node{Op: op, In: in, Out: out, Attrs: a}
}

func namedPorts(names ...string) (list []onnxtest.Port) {
	for _, name := range names {
		list = append(list, onnxtest.Port{Name: name})
	}
	return list
}

// graph returns a model from x, which has rows of two numbers, to y.
func graph(weights tensors, list ...onnxtest.Node) onnxtest.Model {
	return onnxtest.Model{
		Inputs:  []onnxtest.Port{{Name: "x", Type: tensor.Float32, Shape: shape{-1, 2}}},
		Outputs: namedPorts("y"), Weights: weights, Nodes: list,
	}
}

func loadFile(t testing.TB, file []byte, memory int64) (*Model, error) {
	return Load(t.Context(), bytes.NewReader(file), int64(len(file)), Limits{Memory: memory})
}

func mustLoad(t testing.TB, m onnxtest.Model) *Model {
	t.Helper()
	return fixture.Must(loadFile(t, m.Bytes(), 0))(t)
}

func matrix[T tensor.Element](columns int, data ...T) *tensor.Tensor {
	t, err := tensor.New(shape{len(data) / columns, columns}, data)
	if err != nil {
		panic(err)
	}
	return t
}

func inputRows(data ...float32) tensors { return tensors{"x": matrix(2, data...)} }

func requireSameTensor(t *testing.T, got, want *tensor.Tensor) {
	t.Helper()
	if !got.Equal(want) {
		t.Errorf("got %s %x %q, want %s %x %q", got, got.Bytes(), tensor.Data[string](got),
			want, want.Bytes(), tensor.Data[string](want))
	}
}

// stumpAttrs returns the attributes of one tree with two leaves, with some changed.
func stumpAttrs(changed attrs) attrs {
	a := attrs{
		"nodes_treeids": []int{0, 0, 0}, "nodes_nodeids": []int{0, 1, 2},
		"nodes_modes": []string{"BRANCH_LEQ", "LEAF", "LEAF"}, "nodes_values": []float32{0, 0, 0},
		"nodes_featureids": []int{1, 0, 0}, "nodes_truenodeids": []int{1, 0, 0},
		"nodes_falsenodeids": []int{2, 0, 0}, "target_treeids": []int{0, 0},
		"target_nodeids": []int{1, 2}, "target_ids": []int{0, 0}, "target_weights": []float32{3, 4},
	}
	for name, value := range changed {
		a[name] = value
	}
	return a
}

const regressor = "ai.onnx.ml.TreeEnsembleRegressor"

func TestLoadRefusesBadGraphs(t *testing.T) {
	w := tensors{"i": tensor.Vector[int64](1), "huge": tensor.Vector[int64](1<<40, 1<<40)}
	tree := func(name string, list ...int) nodes {
		return nodes{node(regressor, "x", "y", stumpAttrs(attrs{name: list}))}
	}
	const classifier = "ai.onnx.ml.TreeEnsembleClassifier"
	twoBases := attrs{"classlabels_int64s": []int{0, 1}, "base_values": []float32{1, 2}}
	for name, value := range stumpAttrs(nil) {
		twoBases[strings.Replace(name, "target", "class", 1)] = value
	}
	for says, list := range map[string]nodes{
		`not supported: "Loop", "com.microsoft.Attention"`: {
			node("Loop", "x", "a", nil), node("com.microsoft.Attention", "a", "y", nil),
		},
		`not supported: "\x1b[2J"`: {node("\x1b[2J", "x", "y", nil)},
		`Relu: it reads "a", which depends on a`: {
			node("Add", "x y", "a", nil), node("Relu", "a", "y", nil),
		},
		`Add: it reads "z", which nothing`: {
			node("Add", "x z", "a", nil), node("Relu", "a", "y", nil),
		},
		`"y" is defined twice`: {
			node("Abs", "x", "y", nil), node("Neg", "x", "y", nil),
		},
		`nothing defines the output "y"`:        {node("Abs", "x", "a", nil)},
		`Add: it needs 2 inputs`:                {node("Add", "- x", "y", nil)},
		`Concat: it needs 3 inputs`:             {node("Concat", "x - x", "y", nil)},
		`Abs: it has 2 inputs`:                  {node("Abs", "x x", "y", nil)},
		`Abs: it has 2 outputs`:                 {node("Abs", "x", "y z", nil)},
		`Add: the attribute "broadcast"`:        {node("Add", "x x", "y", attrs{"broadcast": 1})},
		`Flatten: the attribute axis has the`:   {node("Flatten", "x", "y", attrs{"axis": "1"})},
		`Add: input 1 is int64`:                 {node("Add", "x i", "y", nil)},
		`Cast: elements of bfloat16`:            {node("Cast", "x", "y", attrs{"to": 16})},
		`ConstantOfShape: a tensor is over the`: {node("ConstantOfShape", "huge", "y", nil)},
		`Gather: an index is out of range`:      {node("Gather", "i i", "y", nil)},
		`Scan: it needs a body`:                 {node("Scan", "x", "y", nil)},
		`Regressor: a tree has a cycle`:         tree("nodes_truenodeids", 0, 0, 0),
		`Regressor: a tree refers to a node`:    tree("nodes_truenodeids", 7, 0, 0),
		`Regressor: a tree tests a feature`:     tree("nodes_featureids", -1, 0, 0),
		`Regressor: a leaf votes for a target`:  tree("target_ids", 0, 1),
		`Regressor: the lengths`:                tree("target_ids", 0),
		`Regressor: the attribute base_values has the wrong`: {
			node(regressor, "x", "y", stumpAttrs(attrs{"base_values": 0.5})),
		},
		`Classifier: its trees give one score`: {node(classifier, "x", "y", twoBases)},
	} {
		_, err := loadFile(t, graph(w, list...).Bytes(), 0)
		fixture.Fails(t, err, ErrModel, says)
		fixture.Fails(t, err, says)
	}
}

func TestLoadRefusesBadFiles(t *testing.T) {
	type message = onnxtest.Message
	good := graph(nil, node("Abs", "x", "y", nil))
	changed := func(change func(*onnxtest.Model)) []byte {
		m := graph(nil, good.Nodes...)
		change(&m)
		return m.Bytes()
	}
	weights := func(m message) []byte {
		return good.File(good.Graph().Bytes(5, m.Bytes(8, []byte("w"))))
	}
	nested := good
	for range 5 {
		nested = graph(nil, node("Scan", "x", "y", attrs{"body": nested}))
	}
	for says, file := range map[string][]byte{
		"not a whole ONNX model":   good.Bytes()[:20],
		"two graphs":               append(good.Bytes(), good.Bytes()...),
		"nested more than":         nested.Bytes(),
		"external data":            weights(message{}.Int(2, 1).Int(14, 1)),
		"does not have 3 bytes":    weights(message{}.Int(2, 1).Bytes(9, []byte{1, 2, 3})),
		"takes 32 bytes, not 8":    weights(message{}.Int(1, 4).Int(2, 7).Int(7, 5)),
		"negative size":            weights(message{}.Int(1, -1).Int(2, 1)),
		"the elements are not int": weights(message{}.Int(2, 7).Int(5, 5)),
		"[0,4294967296] is too":    weights(message{}.Int(1, 0).Int(1, 1<<32).Int(2, 1)),
		"opset 99 of ai.onnx":      changed(func(m *onnxtest.Model) { m.Opset = 99 }),
		"it has no output":         changed(func(m *onnxtest.Model) { m.Outputs = nil }),
		"not unique": changed(func(m *onnxtest.Model) {
			m.Outputs = append(m.Outputs, m.Outputs[0])
		}),
		"declared as int8": changed(func(m *onnxtest.Model) {
			m.Outputs[0].Type = tensor.Int8
		}),
		`"x" has no type`: changed(func(m *onnxtest.Model) { m.Inputs[0].Type = 0 }),
		"is too large": changed(func(m *onnxtest.Model) {
			m.Inputs[0].Shape = shape{1 << 20, -1, 1 << 20}
		}),
	} {
		_, err := loadFile(t, file, 0)
		fixture.Fails(t, err, ErrModel, says)
		fixture.Fails(t, err, says)
	}
}

func TestMemoryOfAModel(t *testing.T) {
	const size = 1 << 20
	w := tensors{"w": matrix(2, make([]float32, size/4)...),
		"unread": matrix(2, make([]float32, size)...)}
	file := graph(w, node("Add", "x w", "a", nil), node("Mul", "a w", "y", nil)).Bytes()
	m := fixture.Must(loadFile(t, file, size+size/16))(t)
	fixture.Equal(t, m.Memory()/(size/16), 16, "sixteenths of the weights")
	_, err := loadFile(t, file, size)
	fixture.Fails(t, err, ErrLimit)

	// Small files that would take much memory: by folding, and by their many parts.
	folded := graph(tensors{"s": tensor.Vector[int64](size)},
		node("ConstantOfShape", "s", "y", nil))
	parts := folded.File(bytes.Repeat(onnxtest.Message{}.Bytes(1, nil), size/100))
	for _, file := range [][]byte{folded.Bytes(), parts} {
		_, err = loadFile(t, file, size)
		fixture.Fails(t, err, ErrLimit)
	}
}

// failingReader is a file of which only the first reads succeed.
type failingReader struct {
	io.ReaderAt
	left int
}

var errDisk = errors.New("the disk is gone")

func (f *failingReader) ReadAt(p []byte, at int64) (int, error) {
	if f.left--; f.left < 0 {
		return 0, errDisk
	}
	return f.ReaderAt.ReadAt(p, at)
}

func TestAReadersErrorIsNotTheModels(t *testing.T) {
	w := tensors{"w": matrix(2, make([]float32, 1<<16)...)}
	file := graph(w, node("Add", "x w", "y", nil)).Bytes()
	for reads := range 3 { // the start, the end, the weights
		_, err := Load(t.Context(), &failingReader{bytes.NewReader(file), reads}, int64(len(file)),
			Limits{})
		fixture.Fails(t, err, errDisk, reads)
		fixture.Equal(t, errors.Is(err, ErrModel), false)
	}
}

func TestAModelDescribesItself(t *testing.T) {
	m := mustLoad(t, graph(nil, // not in order
		node("Identity", "map", "y", nil),
		node("ai.onnx.ml.ZipMap", "x", "map", attrs{"classlabels_strings": []string{"no", "yes"}})))
	fixture.Equal(t, slices.Equal(m.Operators(), []string{"Identity", "ZipMap"}), true)
	fixture.Equal(t, m.Inputs()[0].formatType(), "float32 [-1,2]")
	fixture.Equal(t, m.Outputs()[0].formatType(), "float32 [-1,2]")
	fixture.Equal(t, m.Opsets()[""], 21)
	requireSameTensor(t, m.Outputs()[0].Labels, tensor.Vector("no", "yes"))
}

func TestRunErrorsNameTheExpectedInput(t *testing.T) {
	m := mustLoad(t, graph(tensors{"w": matrix[float32](2, 1, 2, 3, 4)},
		node("Add", "x w", "y", nil)))
	for says, inputs := range map[string]tensors{
		`"x" is missing: expected float32 [-1,2]`: nil,
		`there is no input "X": expected "x"`:     {"X": matrix[float32](2, 1, 2)},
		`there is no input "w": expected "x"`: {
			"x": matrix[float32](2, 1, 2), "w": tensor.Scalar(true),
		},
		`"x" is int64 [1,2]: expected float32 [-1,2]`:      {"x": matrix[int64](2, 1, 2)},
		`"x" is float32 [2]: expected float32 [-1,2]`:      {"x": tensor.Vector[float32](1, 2)},
		`"x" is float32 [2,1]: expected float32 [-1,2]`:    {"x": matrix[float32](1, 1, 2)},
		`Add: the shapes [3,2] and [2,2] do not broadcast`: inputRows(1, 2, 3, 4, 5, 6),
	} {
		_, err := m.Run(t.Context(), inputs, Options{})
		fixture.Fails(t, err, ErrInput, says)
		fixture.Fails(t, err, says)
	}
	_, err := m.Run(t.Context(), inputRows(1, 2), Options{Outputs: []string{"z"}})
	fixture.Fails(t, err, `there is no output "z": expected "y"`)
}

func TestOutputsAreChosenAndTheCallersOwn(t *testing.T) {
	g := graph(tensors{"w": tensor.Vector[float32](7)}, node("Identity", "x", "y", nil))
	g.Outputs = append(g.Outputs, onnxtest.Port{Name: "w"})
	m, in := mustLoad(t, g), inputRows(1, 2)
	for _, out := range fixture.Must(m.Run(t.Context(), in, Options{}))(t) {
		clear(out.Bytes())
	}
	requireSameTensor(t, in["x"], matrix[float32](2, 1, 2))
	out := fixture.Must(m.Run(t.Context(), in, Options{Outputs: []string{"w"}}))(t)
	fixture.Equal(t, len(out), 1)
	requireSameTensor(t, out["w"], tensor.Vector[float32](7))
}

func TestMemoryOfARun(t *testing.T) {
	const size = 1 << 16
	list := nodes{node("Neg", "x", "a", nil)}
	for name := "a"; len(name) < 20; name += "a" {
		list = append(list, node("Add", name+" "+name, name+"a", nil))
	}
	m := mustLoad(t, graph(nil, append(list, node("Identity", list[19].Out, "y", nil))...))
	in := inputRows(make([]float32, size/4)...)
	for range 2 { // what earlier runs have left makes no difference
		_, err := m.Run(t.Context(), in, Options{Memory: 2*size - 1})
		fixture.Fails(t, err, ErrLimit)
		fixture.Equal(t, errors.Is(err, ErrInput), false)
		fixture.Must(m.Run(t.Context(), in, Options{Memory: 2 * size}))(t)
	}
}

func TestRepeatedTextsCountAsOutput(t *testing.T) {
	g := graph(tensors{"s": tensor.Vector[int64](1000)}, node("Expand", "x s", "y", nil))
	g.Inputs[0] = onnxtest.Port{Name: "x", Type: tensor.String}
	in := tensors{"x": tensor.Scalar(string(make([]byte, 2000)))}
	_, err := mustLoad(t, g).Run(t.Context(), in, Options{Memory: 1 << 20})
	fixture.Fails(t, err, ErrLimit)
}

// countdownContext is a context that ends after some calls of Err.
type countdownContext struct {
	context.Context
	left int
}

func (c *countdownContext) Err() error {
	if c.left--; c.left < 0 {
		return context.DeadlineExceeded
	}
	return nil
}

func TestLongOperatorsStop(t *testing.T) {
	body := onnxtest.Model{Inputs: namedPorts("row"), Outputs: namedPorts("row")}
	w := tensors{"k": tensor.Vector[int64](1 << 17), "zero": tensor.Scalar[int64](0)}
	for _, n := range (nodes{
		node("Sin", "x", "y", nil), node("Pow", "x x", "y", nil), node("Transpose", "x", "y", nil),
		node("TopK", "x k", "y", attrs{"axis": 0}), node("ArgMax", "x", "y", attrs{"axis": 1}),
		node("Cast", "x", "y", attrs{"to": 8}), node(regressor, "x", "y", stumpAttrs(nil)),
		node("Scan", "x", "y", attrs{"body": body, "num_scan_inputs": 1}),
	}) {
		in := inputRows(make([]float32, 1<<18)...)
		_, err := mustLoad(t, graph(w, n)).Run(&countdownContext{t.Context(), 5}, in, Options{})
		fixture.Equal(t, err, context.DeadlineExceeded, n.Op)
	}
}

func TestRunsAtOnceDoNotMix(t *testing.T) {
	m := mustLoad(t, graph(nil, // Neg must not overwrite what the view and Sub still read
		node("Abs", "x", "a", nil), node("Flatten", "a", "view", nil), node("Neg", "a", "b", nil),
		node("Sub", "view b", "y", nil)))
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for range 200 {
				out, err := m.Run(t.Context(), inputRows(float32(i), 1), Options{})
				if err != nil || !out["y"].Equal(matrix(2, float32(2*i), 2)) {
					t.Errorf("run %d has another answer: %v", i, err)
				}
			}
		})
	}
	all.Wait()
}

func TestScanReadsFromOutsideAndSwapsStates(t *testing.T) {
	body := onnxtest.Model{
		Inputs:  namedPorts("p", "q", "row"),
		Outputs: namedPorts("q", "p", "sum"),
		Nodes:   nodes{node("Sum", "row p outer", "sum", nil)},
	}
	w := tensors{"a": tensor.Scalar[float32](10), "b": tensor.Scalar[float32](20)}
	m := mustLoad(t, graph(w,
		node("Scan", "a b x", "- - y", attrs{
			"body": body, "num_scan_inputs": 1, "scan_input_directions": []int{1},
			"scan_output_axes": []int{-1},
		}),
		node("ReduceMax", "x", "outer", attrs{"keepdims": 0})))
	out := fixture.Must(m.Run(t.Context(), inputRows(1, 2, 3, 4, 5, 100), Options{}))(t)
	requireSameTensor(t, out["y"], matrix[float32](3, 115, 123, 111, 210, 124, 112))
}

// These are the cases that Go or ONNX leave to the processor or to the implementation.
func TestEdgeCasesHaveOneResult(t *testing.T) {
	nan, inf := math.Float32frombits(0x7fc00000), float32(math.Inf(1))
	odd := tensor.Vector(math.Float32frombits(0xffc12345), inf, -inf, -1.9, 3e9)
	lanes := tensor.Vector[float32](1<<24, 1, 1, 1, -1<<24, 1, 1, 1)
	for _, c := range []struct {
		node       onnxtest.Node
		x, w, want *tensor.Tensor
	}{
		{
			node("Cast", "x", "y", attrs{"to": 6}), odd, odd,
			tensor.Vector[int32](0, math.MaxInt32, math.MinInt32, -1, math.MaxInt32),
		},
		{
			node("Cast", "x", "y", attrs{"to": 13}), odd, odd,
			tensor.Vector[uint64](0, math.MaxUint64, 0, 0, 3e9),
		},
		{node("Sub", "x x", "y", nil), odd, odd, tensor.Vector(nan, nan, nan, 0, 0)},
		{node("ArgMax", "x", "y", nil), odd, odd, tensor.Vector[int64](0)},
		{
			node("TopK", "x w", "- y", attrs{"largest": 0}), odd, tensor.Vector[int64](5),
			tensor.Vector[int64](2, 3, 4, 1, 0),
		},
		{node("ReduceSum", "x", "y", nil), lanes, odd, tensor.Vector[float32](6)},
		{
			node("Div", "x w", "y", nil), tensor.Scalar[int8](-128), tensor.Scalar[int8](-1),
			tensor.Scalar[int8](-128),
		},
		{
			node("Pow", "x w", "y", nil), tensor.Vector[int64](2, -1, 0, 3),
			tensor.Vector[int64](-1, -3, -1, 39),
			tensor.Vector[int64](0, -1, 0, 4052555153018976267),
		},
		{
			node("ReduceMean", "x", "y", nil), tensor.Vector(make([]int8, 256)...), odd,
			tensor.Vector[int8](0),
		},
		{
			node("ReduceMean", "x", "y", nil), tensor.Vector[int8](-100, -100, -102), odd,
			tensor.Vector[int8](-100),
		},
		{
			node("ReduceL2", "x", "y", nil), tensor.Vector[int64](3<<40, 4<<40), odd,
			tensor.Vector[int64](5 << 40),
		},
		{
			node("ReduceLogSum", "x", "y", nil), tensor.Vector[uint8](200, 200), odd,
			tensor.Vector[uint8](5),
		},
		{
			node("OneHot", "x w both", "y", nil), tensor.Vector(nan, 0.5), tensor.Scalar[int64](2),
			matrix[int8](2, 0, 0, 1, 0),
		},
	} {
		g := graph(tensors{"w": c.w, "both": tensor.Vector[int8](0, 1)}, c.node)
		g.Inputs[0] = onnxtest.Port{Name: "x", Type: c.x.Type()}
		t.Run(c.node.Op, func(t *testing.T) {
			out := fixture.Must(mustLoad(t, g).Run(t.Context(), tensors{"x": c.x}, Options{}))(t)
			requireSameTensor(t, out["y"], c.want)
		})
	}
}
