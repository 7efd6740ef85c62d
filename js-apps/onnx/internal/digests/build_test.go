package digests

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"

	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
)

type attrs = map[string]any

// A model is written node by node, with its inputs. Its methods return the names of new values.
type model struct {
	onnxtest.Model
	inputs map[string]*tensor.Tensor
	source *rand.PCG
	values int

	executor string
}

func newModel(opset int) *model {
	return &model{
		Model:  onnxtest.Model{Opset: opset, MLOpset: 5, Weights: map[string]*tensor.Tensor{}},
		inputs: map[string]*tensor.Tensor{}, source: rand.NewPCG(1, 2),
	}
}

func (m *model) name() string {
	m.values++
	return fmt.Sprint("v", m.values)
}

func (m *model) input(t *tensor.Tensor) string {
	name := m.name()
	m.Inputs, m.inputs[name] = append(m.Inputs, onnxtest.Port{Name: name, Type: t.Type()}), t
	return name
}

func (m *model) weight(t *tensor.Tensor) string {
	name := m.name()
	m.Weights[name] = t
	return name
}

func (m *model) scalar(v float32) string { return m.weight(tensor.Scalar(v)) }

func (m *model) ints(v ...int64) string { return m.weight(tensor.Vector(v...)) }

// multiOutputNode adds a node with some outputs.
func (m *model) multiOutputNode(outputs int, op string, a attrs,
	inputs ...string) (names []string) {
	for range outputs {
		names = append(names, m.name())
	}
	m.Nodes = append(m.Nodes, onnxtest.Node{
		Op: op, In: strings.Join(inputs, " "), Out: strings.Join(names, " "), Attrs: a,
	})
	return names
}

func (m *model) node(op string, a attrs, inputs ...string) string {
	return m.multiOutputNode(1, op, a, inputs...)[0]
}

func (m *model) simpleNode(op string, inputs ...string) string { return m.node(op, nil, inputs...) }

func (m *model) output(names ...string) {
	for _, name := range names {
		m.Outputs = append(m.Outputs, onnxtest.Port{Name: name})
	}
}

// random returns a tensor of any bits, or of floats between -limit and limit. limit is a power of
// two, so that nothing here rounds in a way that could differ between processors.
func (m *model) random(typ tensor.Type, limit float64, shape ...int) *tensor.Tensor {
	t, err := tensor.Zeros(typ, shape)
	if err != nil {
		panic(err)
	}
	for i := range t.Len() {
		bits := m.source.Uint64()
		switch v := float64(int64(bits)>>10) * 0x1p-53 * limit; typ {
		case tensor.Float32:
			tensor.Data[float32](t)[i] = float32(v)
		case tensor.Float64:
			tensor.Data[float64](t)[i] = v
		default:
			for j := range typ.Size() {
				t.Bytes()[i*typ.Size()+j] = byte(bits >> (8 * j))
			}
		}
	}
	return t
}

func (m *model) floats(limit float64, shape ...int) *tensor.Tensor {
	return m.random(tensor.Float32, limit, shape...)
}

func (m *model) list(limit float64, n int) []float32 {
	return tensor.Data[float32](m.floats(limit, n))
}

// specialValues are the numbers at which processors and libraries tend to differ.
var specialValues = []float64{
	0, math.Copysign(0, -1), 1, -1, 0.5, -2.5, 3, math.NaN(), math.Inf(1), math.Inf(-1),
	1e-40, -1e-45, 5e-324, 1e-20, 88.7, -87.2, -100, 709.7, -740,
	1 << 31, -1 << 31, 1 << 63, 1.5e19, -3e38,
}

// withSpecialValues returns n numbers of which the first are odd ones: each step times in a row.
func (m *model) withSpecialValues(typ tensor.Type, step, n int) *tensor.Tensor {
	t := m.random(typ, 8, n)
	for i := 0; typ.IsFloat() && i < min(n, len(specialValues)*len(specialValues)); i++ {
		if v := specialValues[i/step%len(specialValues)]; typ == tensor.Float32 {
			tensor.Data[float32](t)[i] = float32(v)
		} else {
			tensor.Data[float64](t)[i] = v
		}
	}
	return t
}
