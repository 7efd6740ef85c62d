package onnx

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

func heapInUse() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Nodes add up Memory to stay within their own limit. So it must cover all that a model keeps, not
// only its weights.
func TestMemoryCoversWhatAModelKeeps(t *testing.T) {
	const size = 1 << 20
	ones, text := slices.Repeat([]int{1}, size/8), strings.Repeat("a", size)
	many := strings.Repeat("x ", len(ones))
	longNames := graph(nil, node("Abs", "x", "y", nil))
	for i := range size / 1000 {
		longNames.Inputs = append(longNames.Inputs,
			onnxtest.Port{Name: text[:1000] + strconv.Itoa(i), Type: tensor.Bool})
	}
	for name, g := range map[string]onnxtest.Model{
		"strides": graph(nil, node("Conv", "x x", "y", attrs{"strides": ones})),
		"axes":    graph(nil, node("Resize", "x - x", "y", attrs{"axes": ones})),
		"inputs":  graph(nil, node("Sum", many, "y", nil)),
		"outputs": graph(nil, node("Split", "x", strings.Repeat("- ", size/64)+"y", nil)),
		"names":   longNames,
		"default": graph(nil, node("ai.onnx.ml.LabelEncoder", "x", "y", attrs{
			"keys_floats": []float32{1}, "values_strings": []string{"a"}, "default_string": text,
		})),
	} {
		file := g.Bytes()
		before := heapInUse()
		m := fixture.Must(loadFile(t, file, 0))(t)
		if kept := heapInUse() - before; kept > m.Memory()+size/8 {
			t.Errorf("%s: the model keeps %d bytes, and says %d", name, kept, m.Memory())
		}
		runtime.KeepAlive(file)
	}
}

func TestLabelsOfOutputsCountAgainstTheLimit(t *testing.T) {
	const limit = 1 << 20
	labels := attrs{"classlabels_int64s": make([]int, limit/8/32)}
	g := graph(nil, node("ai.onnx.ml.ZipMap", "x", "y", labels))
	for i := range 40 {
		g.Nodes = append(g.Nodes, node("Identity", "y", strconv.Itoa(i), nil))
		g.Outputs = append(g.Outputs, onnxtest.Port{Name: strconv.Itoa(i)})
	}
	_, err := loadFile(t, g.Bytes(), limit)
	fixture.Fails(t, err, ErrLimit)
}

// Callers get the errors of runs. A list of any length in a model must not become one.
func TestErrorsOfRunsAreShort(t *testing.T) {
	long := slices.Repeat([]int{7}, 4000)
	w := tensors{"long": tensor.Vector(append(slices.Repeat([]int64{7}, 4000), -1)...)}
	for _, n := range (nodes{
		node("MaxPool", "x", "y", attrs{"kernel_shape": long}),
		node("Reshape", "x long", "y", nil), node("Expand", "x long", "y", nil),
	}) {
		_, err := mustLoad(t, graph(w, n)).Run(t.Context(), inputRows(1, 2), Options{})
		fixture.Fails(t, err, ErrInput)
		fixture.Equal(t, len(err.Error()) < 200, true, n.Op)
	}
}
