package onnx

import (
	"bytes"
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

const fuzzMemory = 1 << 20

// fuzzSource turns bytes into choices. After the last byte it always takes the first.
type fuzzSource []byte

func choose[T any](d *fuzzSource, options ...T) T {
	if len(*d) == 0 {
		return options[0]
	}
	i := int((*d)[0]) % len(options)
	*d = (*d)[1:]
	return options[i]
}

func chooseSeveral[T any](d *fuzzSource, one func() T) []T {
	list := make([]T, choose(d, 1, 2, 2, 3, 4, 0))
	for i := range list {
		list[i] = one()
	}
	return list
}

func (d *fuzzSource) int() int {
	if choose(d, 0, 0, 0, 0, 0, 0, 0, 1) == 1 {
		return choose(d, math.MinInt64, math.MaxInt64, math.MaxInt32, math.MinInt32, 1<<32, 1<<16,
			100)
	}
	return choose(d, 1, 0, 0, 1, 2, -1, 3, -2)
}

func (d *fuzzSource) float() float32 {
	return choose(d, 1, 0, 0.5, 2, -3, 1e30, float32(math.NaN()))
}

func (d *fuzzSource) size() int { return choose(d, 2, 1, 2, 1, 3, 9, 0) }

func (d *fuzzSource) typ() tensor.Type {
	return choose(d, tensor.Float32, tensor.Float32, tensor.Float32, tensor.Int64, tensor.Int64,
		tensor.Uint8, tensor.Int8, tensor.Int32, tensor.Float64, tensor.Bool, tensor.String)
}

// tensor returns nil if the shape, in which -1 is any size, is too large.
func (d *fuzzSource) tensor(typ tensor.Type, s shape) *tensor.Tensor {
	if s = slices.Clone(s); s == nil {
		s = chooseSeveral(d, d.size)
	}
	for i := range s {
		if s[i] < 0 {
			s[i] = d.size()
		}
	}
	if size, err := tensor.Size(typ, s); err != nil || size > fuzzMemory {
		return nil
	}
	t, _ := tensor.Zeros(typ, s)
	for i := range min(t.Len(), 8) {
		switch typ {
		case tensor.Float32:
			tensor.Data[float32](t)[i] = d.float()
		case tensor.Int64:
			tensor.Data[int64](t)[i] = int64(d.int())
		case tensor.String:
			tensor.Data[string](t)[i] = strconv.Itoa(d.int())
		default:
			t.Bytes()[i*typ.Size()] = choose[byte](d, 1, 0)
		}
	}
	return t
}

// attribute guesses the type of an attribute from its name.
func (d *fuzzSource) attribute(name string) any {
	has := func(words string) bool {
		return slices.ContainsFunc(strings.Fields(words), func(w string) bool {
			return strings.Contains(name, w)
		})
	}
	switch {
	case name == "value" || has("tensor"):
		return d.tensor(d.typ(), nil)
	case has("mode auto_pad norm post_transform kernel_type"):
		return choose(d, "SAME_UPPER", "VALID", "reflect", "wrap", "linear", "cubic", "L2", "RBF",
			"SOFTMAX")
	case has("strings"):
		return chooseSeveral(d, func() string { return strconv.Itoa(d.int()) })
	case has("floats coefficients intercepts rho prob_ offset scale support_ params"):
		return chooseSeveral(d, d.float)
	case has("alpha beta epsilon float threshold min max"):
		return d.float()
	case has("gamma bias lambd clip"):
		return d.float()
	case has("axes pads padding perm split starts ends strides dilations shape"),
		has("int64s ints dimensions per_class"):
		return chooseSeveral(d, d.int)
	}
	return d.int()
}

// model returns one node of an operator, with any inputs. Some of them are constant.
func (d *fuzzSource) model(o *op.Operator) onnxtest.Model {
	n := node(strings.TrimPrefix(o.Domain+"."+o.Name, "."), "", "y", attrs{})
	m := onnxtest.Model{Opset: choose(d, 21, 29, 11), Outputs: namedPorts("y"), Weights: tensors{}}
	typ := d.typ()
	for i := range min(o.MinIn+choose(d, 0, 1, 2, 3, 4), max(o.MinIn, o.MaxIn)) {
		name, of := strconv.Itoa(i), typ
		if i > 0 {
			of = choose(d, typ, typ, tensor.Int64, tensor.Int64, d.typ())
		}
		s := choose(d, nil, nil, shape{-1}, shape{})
		if t := d.tensor(of, s); t != nil && choose(d, false, false, true) {
			m.Weights[name] = t
		} else {
			m.Inputs = append(m.Inputs, onnxtest.Port{Name: name, Type: of, Shape: s})
		}
		n.In += name + " "
	}
	if o.MaxOut > 1 {
		n.Out = choose(d, "y", "- y", "y a", "y a b")
	}
	for name := range strings.FieldsSeq(o.Attrs) {
		if a := d.attribute(name); a != (*tensor.Tensor)(nil) && choose(d, true, false) {
			n.Attrs[name] = a
		}
	}
	m.Nodes = nodes{n}
	return m
}

// poisonPattern is what new buffers are filled with. A second run would find it in the same place.
var poisonPattern = []byte{0x71, 0x71, 0x71, 0x71}

// loadAndRunTwice loads and runs a file. Nothing may panic, errors must have their kinds, and a
// second run in used memory must give the same. It reports whether the model gave outputs.
func loadAndRunTwice(t *testing.T, file []byte, d *fuzzSource) bool {
	m, err := loadFile(t, file, fuzzMemory)
	if err != nil {
		fixture.Fails(t, err, ErrModel)
		return false
	}
	inputs := tensors{}
	for _, p := range m.Inputs() {
		inputs[p.Name] = d.tensor(p.Type, p.Shape)
	}
	first, err := m.Run(t.Context(), inputs, Options{Memory: fuzzMemory})
	if err != nil {
		fixture.Equal(t, errors.Is(err, ErrInput) != errors.Is(err, ErrLimit), true, err)
		return false
	}
	second := fixture.Must(m.Run(t.Context(), inputs, Options{Memory: fuzzMemory}))(t)
	for _, p := range m.Outputs() {
		fixture.Equal(t, first[p.Name].Type(), p.Type)
		requireSameTensor(t, second[p.Name], first[p.Name])
		if p.Type.Size() >= len(poisonPattern) && !bytes.Contains(file, poisonPattern) {
			fixture.Equal(t, bytes.Contains(first[p.Name].Bytes(), poisonPattern), false,
				"is unwritten")
		}
	}
	return true
}

var allOperators = slices.SortedFunc(maps.Values(operators), func(a, b *op.Operator) int {
	return strings.Compare(a.Name, b.Name)
})

func FuzzLoad(f *testing.F) {
	body := onnxtest.Model{Inputs: namedPorts("row"), Outputs: namedPorts("w")}
	w := tensors{"w": matrix[float32](2, 1, 2, 3, 4), "i": tensor.Vector[int64](1, -1),
		"s": tensor.Vector("a")}
	for _, list := range []nodes{
		{
			node("MatMul", "x w", "a", nil), node("Reshape", "a i", "b", nil),
			node("Softmax", "b", "y", nil),
		},
		{node("Scan", "x", "y", attrs{"body": body, "num_scan_inputs": 1})},
		{node(regressor, "x", "y", stumpAttrs(nil))},
	} {
		f.Add(graph(w, list...).Bytes(), []byte{})
	}
	f.Fuzz(func(t *testing.T, file, choices []byte) {
		loadAndRunTwice(t, file, (*fuzzSource)(&choices))
	})
}

func FuzzOperators(f *testing.F) {
	for i := range allOperators {
		f.Add([]byte{byte(i)})
	}
	f.Fuzz(func(t *testing.T, choices []byte) {
		d := (*fuzzSource)(&choices)
		loadAndRunTwice(t, d.model(choose(d, allOperators...)).Bytes(), d)
	})
}

func TestOperatorsCheckTheirShapes(t *testing.T) {
	random, answers := rand.NewChaCha8([32]byte{}), 0
	const tries = 300
	for _, o := range allOperators {
		t.Run(o.Name, func(t *testing.T) {
			for range tries {
				d := make(fuzzSource, 512)
				random.Read(d)
				if loadAndRunTwice(t, d.model(o).Bytes(), &d) {
					answers++
				}
			}
		})
	}
	if answers < tries*len(allOperators)/10 {
		t.Errorf("only %d models have answered: the others test little", answers)
	}
}
