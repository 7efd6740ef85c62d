package neural_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	_ "concordat/tests/fixture/watchdog"
)

type (
	attrs   = map[string]any
	tensors = map[string]*tensor.Tensor
	nodes   = []onnxtest.Node
)

func random(r *rand.Rand, typ tensor.Type, shape ...int) *tensor.Tensor {
	t, err := tensor.Zeros(typ, shape)
	if err != nil {
		panic(err)
	}
	for i := range t.Bytes() {
		t.Bytes()[i] = byte(r.Uint32())
	}
	for i := range tensor.Data[float32](t) {
		tensor.Data[float32](t)[i] = float32(r.NormFloat64())
	}
	for i := range tensor.Data[int64](t) {
		tensor.Data[int64](t)[i] = r.Int64N(9)
	}
	return t
}

func floatInput(r *rand.Rand, shape ...int) *tensor.Tensor {
	return random(r, tensor.Float32, shape...)
}

// A graph has the input x. Its other tensors are weights, or inputs too if it is dynamic.
type graph struct {
	nodes   nodes
	tensors tensors
	outputs string
	dynamic bool
}

func (g graph) run(ctx context.Context, o onnx.Options) (tensors, error) {
	m, inputs := onnxtest.Model{Opset: 17, Nodes: g.nodes, Weights: tensors{}}, tensors{}
	if g.nodes[0].Op == "Gelu" {
		m.Opset = 20
	}
	for _, name := range slices.Sorted(maps.Keys(g.tensors)) {
		if t := g.tensors[name]; name == "x" || g.dynamic {
			m.Inputs, inputs[name] = append(m.Inputs, onnxtest.Port{Name: name, Type: t.Type()}), t
		} else {
			m.Weights[name] = t
		}
	}
	for name := range strings.FieldsSeq(g.outputs) {
		m.Outputs = append(m.Outputs, onnxtest.Port{Name: name})
	}
	file := m.Bytes()
	model, err := onnx.Load(context.Background(), bytes.NewReader(file), int64(len(file)),
		onnx.Limits{Memory: 1 << 26})
	if err != nil {
		return nil, err
	}
	return model.Run(ctx, inputs, o)
}

// result returns the output y, which must be the same with weights or inputs, and with threads.
func (g graph) result(t *testing.T) *tensor.Tensor {
	t.Helper()
	first, err := g.run(t.Context(), onnx.Options{})
	g.dynamic = true
	second, errSecond := g.run(t.Context(), onnx.Options{Threads: 3})
	if err != nil || errSecond != nil || !first["y"].Equal(second["y"]) {
		t.Fatalf("%v of %v: two runs differ: %v, %v", g.nodes, g.tensors, err, errSecond)
	}
	return first["y"]
}

// elementAt returns element i of a tensor of float32 or bytes.
func elementAt(t *tensor.Tensor, i int) float32 {
	switch t.Type() {
	case tensor.Uint8:
		return float32(t.Bytes()[i])
	case tensor.Int8:
		return float32(int8(t.Bytes()[i]))
	case tensor.Int32:
		return float32(tensor.Data[int32](t)[i])
	}
	return tensor.Data[float32](t)[i]
}

// productOperands returns the operator for a round, and random tensors x and w with their zero
// points. The sums of bytes stay small enough to be exact in float32.
func productOperands(r *rand.Rand, operator string, x, w []int,
	columns int) (onnxtest.Node, tensors) {
	if r.IntN(2) == 0 {
		return onnxtest.Node{Op: operator, In: "x w", Out: "y"}, tensors{
			"x": floatInput(r, x...), "w": floatInput(r, w...),
			"xz": tensor.Scalar[float32](0), "wz": tensor.Vector(make([]float32, columns)...),
		}
	}
	a, b := tensor.Uint8+tensor.Type(r.IntN(2)), tensor.Uint8+tensor.Type(r.IntN(2))
	all := tensors{
		"x": random(r, a, x...), "w": random(r, b, w...), "xz": random(r, a), "wz": random(r, b, columns),
	}
	if r.IntN(2) == 0 { // small weights have a kernel of their own
		for _, data := range [][]byte{all["w"].Bytes(), all["wz"].Bytes()} {
			for i := range data {
				data[i] %= 65
			}
		}
	}
	return onnxtest.Node{Op: operator + "Integer", In: "x w xz wz", Out: "y"}, all
}

func TestMatMulIsTheSpecifiedChain(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for round := range 200 {
		m, k, n := 1+r.IntN(9), r.IntN(40), 1+r.IntN(40)
		if round%40 == 0 {
			m, n = 140, 270
		}
		lefts, rights := 1+r.IntN(2), 1+r.IntN(3)
		node, in := productOperands(r, "MatMul", []int{lefts, 1, m, k}, []int{rights, k, n}, n)
		y := graph{nodes: nodes{node}, tensors: in, outputs: "y"}.result(t)
		if want := (tensor.Shape{lefts, rights, m, n}); !slices.Equal(y.Shape(), want) {
			t.Fatalf("%v: the result is %s", in, y)
		}
		for i := range y.Len() {
			var want float32
			row, right := i/(rights*m*n)*m+i/n%m, i/(m*n)%rights
			for l := range k {
				want = kernel.FMA(elementAt(in["x"], row*k+l)-elementAt(in["xz"], 0),
					elementAt(in["w"], (right*k+l)*n+i%n)-elementAt(in["wz"], i%n), want)
			}
			if got := elementAt(y, i); got != want {
				t.Fatalf("%s of %v: element %d is %g, want %g", node.Op, in, i, got, want)
			}
		}
	}
}

func TestConvIsTheSpecifiedChain(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	pair := func(from, n int) []int { return []int{from + r.IntN(n), from + r.IntN(n)} }
	for range 120 {
		groups, channels, filters := 1+r.IntN(3), 1+r.IntN(4), 1+r.IntN(20)
		size, window, stride, dilation := pair(5, 12), pair(1, 3), pair(1, 2), pair(1, 2)
		pads := append(pair(0, 3), pair(0, 3)...)
		node, in := productOperands(r, "Conv", append([]int{2, groups * channels}, size...),
			append([]int{groups * filters, channels}, window...), groups*filters)
		node.Attrs = attrs{"group": groups, "strides": stride, "dilations": dilation, "pads": pads}
		y := graph{nodes: nodes{node}, tensors: in, outputs: "y"}.result(t)
		height, width, taps := y.Shape()[2], y.Shape()[3], channels*window[0]*window[1]
		for i := range y.Len() {
			var want float32
			image, filter := i/(width*height*groups*filters), i/(width*height)%(groups*filters)
			for l := range taps {
				plane := (image*groups+filter/filters)*channels + l/(window[0]*window[1])
				row := i/width%height*stride[0] + l/window[1]%window[0]*dilation[0] - pads[0]
				col := i%width*stride[1] + l%window[1]*dilation[1] - pads[1]
				if row >= 0 && row < size[0] && col >= 0 && col < size[1] {
					want = kernel.FMA(elementAt(in["x"], (plane*size[0]+row)*size[1]+col)-elementAt(in["xz"], 0),
						elementAt(in["w"], filter*taps+l)-elementAt(in["wz"], filter), want)
				}
			}
			if got := elementAt(y, i); got != want {
				t.Fatalf("%v of %v: element %d is %g, want %g", node, in, i, got, want)
			}
		}
	}
}

// countingContext is a context that counts the calls of Err, and ends at one of them.
type countingContext struct {
	context.Context
	looks atomic.Int64
	end   int64
}

func (c *countingContext) Err() error {
	if c.looks.Add(1) >= c.end {
		return context.Canceled
	}
	return nil
}

func TestLongOperatorsStopAndCountTheirMemory(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	image, pixels := floatInput(r, 1, 16, 256, 256), random(r, tensor.Uint8, 1, 16, 256, 256)
	window := attrs{"kernel_shape": []int{9, 9}}
	for _, c := range []struct {
		op, in string
		attrs  attrs
		x, w   *tensor.Tensor
	}{
		{"MatMul", "x w", nil, image, floatInput(r, 256, 256)},
		{"MatMulInteger", "x w", nil, pixels, random(r, tensor.Int8, 256, 256)},
		{"Conv", "x w", nil, image, floatInput(r, 16, 16, 3, 3)},
		{"ConvInteger", "x w", nil, pixels, random(r, tensor.Int8, 16, 16, 3, 3)},
		{"MaxPool", "x", window, image, image}, {"AveragePool", "x", window, image, image},
		{"Softmax", "x", nil, image, image}, {"Gelu", "x", nil, image, image},
		{"LayerNormalization", "x w", nil, image, floatInput(r, 256)},
		{"Resize", "x - w", attrs{"mode": "cubic"}, image, tensor.Vector[float32](1, 1, 2, 2)},
	} {
		node := onnxtest.Node{Op: c.op, In: c.in, Out: "y", Attrs: c.attrs}
		g := graph{nodes: nodes{node}, tensors: tensors{"x": c.x, "w": c.w}, outputs: "y"}
		ctx := &countingContext{Context: t.Context(), end: 10}
		if _, err := g.run(ctx, onnx.Options{Threads: 2}); !errors.Is(err, context.Canceled) {
			t.Errorf("%s did not stop: %v", c.op, err)
		}
		_, err := g.run(t.Context(), onnx.Options{Memory: 1 << 20})
		if !errors.Is(err, onnx.ErrLimit) {
			t.Errorf("%s took more than its memory: %v", c.op, err)
		}
	}
}

// signatures has the inputs of each operator: f for float32, b for bytes, i for int32, l for int64.
var signatures = []struct{ op, inputs, attrs string }{
	{"MatMul", "ff", ""}, {"MatMul", "ll", ""}, {"Gemm", "fff", "transA transB alpha"},
	{"Conv", "fff", "group strides dilations pads auto_pad"}, {"MatMulInteger", "bbbb", ""},
	{"ConvInteger", "bbbb", "group strides pads"}, {"QLinearMatMul", "bfbbfbfb", ""},
	{"QLinearConv", "bfbbfbfbi", "group dilations pads"}, {"DynamicQuantizeLinear", "f", ""},
	{"QuantizeLinear", "ffb", "axis block_size"}, {"DequantizeLinear", "bfb", "axis block_size"},
	{"AveragePool", "f", "kernel_shape strides dilations pads auto_pad ceil_mode count_include_pad"},
	{"MaxPool", "f", "kernel_shape strides dilations pads auto_pad ceil_mode storage_order"},
	{"MaxPool", "b", "kernel_shape pads"}, {"GlobalAveragePool", "f", ""}, {"GlobalMaxPool", "f", ""},
	{"BatchNormalization", "fffff", "training_mode"}, {"LayerNormalization", "fff", "axis"},
	{"Softmax", "f", "axis"}, {"LogSoftmax", "f", "axis"}, {"Gelu", "f", ""},
	{"Resize", "fff", "mode axes antialias exclude_outside coordinate_transformation_mode"},
	{"Resize", "ff-l", "mode axes antialias keep_aspect_ratio_policy coordinate_transformation_mode"},
}

// anyAttribute returns a value that often fits a tensor of that rank, and sometimes nothing.
func anyAttribute(r *rand.Rand, name string, rank int) any {
	integer := func() int {
		if r.IntN(12) == 0 {
			return []int{-1, 0, 1 << 15, math.MaxInt32, math.MaxInt64, math.MinInt64}[r.IntN(6)]
		}
		return r.IntN(2) + min(r.IntN(6), 1)
	}
	texts := map[string]string{
		"auto_pad": "NOTSET VALID SAME_UPPER SAME_LOWER", "mode": "nearest linear cubic",
		"keep_aspect_ratio_policy":       "not_larger not_smaller",
		"coordinate_transformation_mode": "align_corners tf_crop_and_resize half_pixel_symmetric",
	}
	if values := strings.Fields(texts[name]); len(values) > 0 {
		return values[r.IntN(len(values))]
	}
	switch name {
	case "alpha":
		return 0.5
	case "kernel_shape", "strides", "dilations", "axes", "pads":
		list := make([]int, max(rank-2, 1)*(1+strings.Count(name, "pads")))
		for i := range list {
			list[i] = integer()
		}
		return list
	}
	return integer()
}

// anyGraph returns one node with shapes and attributes that nearly fit.
func anyGraph(r *rand.Rand) graph {
	s, rank, usual := signatures[r.IntN(len(signatures))], r.IntN(5), 1+r.IntN(3)
	node, in := onnxtest.Node{Op: s.op, Out: "y", Attrs: attrs{}}, tensors{}
	types := map[rune]tensor.Type{
		'f': tensor.Float32, 'b': tensor.Uint8 + tensor.Type(r.IntN(2)),
		'i': tensor.Int32, 'l': tensor.Int64,
	}
	for i, kind := range s.inputs {
		if kind == '-' {
			node.In += " -"
			continue
		}
		shape := []int{}
		if second := 1 + 2*strings.Count(s.op, "QLinear"); i == 0 || i == second && r.IntN(3) > 0 {
			shape = slices.Repeat([]int{usual}, rank)
		} else if r.IntN(2) == 0 && (len(s.inputs) < 8 || r.IntN(3) == 0) {
			shape = []int{[]int{usual, usual, rank, 2 * rank}[r.IntN(4)]}
		}
		for j := range shape {
			if r.IntN(8) == 0 {
				shape[j] = r.IntN(5)
			}
		}
		name := strings.TrimSuffix(fmt.Sprint("x", i), "0")
		node.In, in[name] = node.In+" "+name, random(r, types[kind], shape...)
		for j, v := range tensor.Data[float32](in[name]) {
			odd := []float32{0, -1, 1e-30, 1e30, float32(math.NaN()), float32(math.Inf(1))}
			if tensor.Data[float32](in[name])[j] = 2 * max(v, -v); r.IntN(20) == 0 {
				tensor.Data[float32](in[name])[j] = odd[r.IntN(len(odd))]
			}
		}
	}
	for name := range strings.FieldsSeq(s.attrs) {
		if name == "kernel_shape" || r.IntN(2) == 0 {
			node.Attrs[name] = anyAttribute(r, name, rank)
		}
	}
	if s.op == "MaxPool" {
		node.Out = "y indices"
	}
	return graph{nodes{node}, in, node.Out, r.IntN(2) == 0}
}

// runRandomGraph runs a graph. Whatever is wrong with it must give an error of a known kind, not a
// panic.
func runRandomGraph(t *testing.T, seed uint64) (operator string, ran bool) {
	g := anyGraph(rand.New(rand.NewPCG(seed, 0)))
	defer func() {
		if p := recover(); p != nil {
			t.Errorf("seed %d: %v of %v: %v", seed, g.nodes, g.tensors, p)
		}
	}()
	_, err := g.run(t.Context(), onnx.Options{Memory: 1 << 20})
	kinds := []error{nil, onnx.ErrModel, onnx.ErrInput, onnx.ErrLimit}
	if !slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) }) {
		t.Errorf("seed %d: %v of %v: %v", seed, g.nodes, g.tensors, err)
	}
	return g.nodes[0].Op, err == nil
}

func TestAnyShapesAndAttributes(t *testing.T) {
	ran := map[string]int{}
	for seed := uint64(0); seed < 30000 && !t.Failed(); seed++ {
		if operator, ok := runRandomGraph(t, seed); ok {
			ran[operator]++
		}
	}
	for _, s := range signatures {
		if ran[s.op] < 10 && !t.Failed() {
			t.Errorf("%s got past its checks only %d times", s.op, ran[s.op])
		}
	}
}

func FuzzShapesAndAttributes(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(func(t *testing.T, seed uint64) { runRandomGraph(t, seed) })
}
