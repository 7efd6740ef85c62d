// origin.go traces a value back to the inputs of the model, so that errors can name them.

package op

import (
	"fmt"
	"slices"
	"strings"

	"concordat/js-apps/onnx/tensor"
)

// Bounds of one trace.
const (
	maxTraced  = 1024 // values that are visited
	maxOrigins = 8    // inputs that an error names
)

const anyColumn = -1

// Origin is a column of an input of the model.
type Origin struct {
	Input  string
	Column int // negative for all columns
}

// Example is a value that the model accepts at an Origin.
type Example struct {
	Origin
	Value *tensor.Tensor // one string or int64
}

// Origins are the inputs from which a value is computed.
type Origins []Origin

// String returns words like ` in the input "x"`, or "" if no input is known.
func (list Origins) String() string {
	var names []string
	for _, o := range list[:min(len(list), maxOrigins)] {
		name := fmt.Sprintf("%.64q", o.Input)
		if o.Column >= 0 {
			name += fmt.Sprintf(" (column %d)", o.Column)
		}
		names = append(names, name)
	}
	switch {
	case len(list) == 0:
		return ""
	case len(list) == 1:
		return " in the input " + names[0]
	case len(list) > maxOrigins:
		names = append(names, "...")
	}
	return " in one of the inputs " + strings.Join(names, ", ")
}

// Origins traces input i. It follows single columns through the nodes with which exporters join
// inputs and take them apart again.
func (n *Node) Origins(i int) Origins {
	t := originTracer{left: maxTraced}
	if t.traceValue(n.Input(i), anyColumn); t.left < 0 {
		return nil // the input at fault might be missing
	}
	return t.found
}

// AddExample records a value that the model accepts at an origin.
func (n *Node) AddExample(o Origin, value *tensor.Tensor) {
	const exampleSize = 256
	if n.Fail(n.Reserve(exampleSize + value.Size())); n.err == nil {
		n.compiler.Examples = append(n.compiler.Examples, Example{o, value})
	}
}

type originTracer struct {
	left  int
	found Origins
}

func (t *originTracer) traceValue(v *Value, column int) {
	if t.left--; v == nil || t.left < 0 {
		return
	}
	switch n := v.Producer; {
	case v.port != nil:
		t.addOrigin(v, column)
	case n == nil:
	case n.Op == "Cast":
		t.traceValue(n.Input(0), column)
	case n.Op == "ArrayFeatureExtractor", n.Op == "Gather" && n.isAlongColumns():
		t.traceValue(n.Input(0), gatheredColumn(n.Constant(1), column))
	case n.Op == "Concat" && n.isAlongColumns() && column >= 0:
		t.traceConcat(n, column)
	default:
		t.traceAll(n)
	}
}

func (t *originTracer) addOrigin(v *Value, column int) {
	if v.declaredColumns() == 1 {
		column = anyColumn
	}
	if o := (Origin{v.Name, column}); !slices.Contains(t.found, o) {
		t.found = append(t.found, o)
	}
}

func (t *originTracer) traceAll(n *Node) {
	for _, v := range n.Inputs[:min(len(n.Inputs), maxTraced)] {
		t.traceValue(v, anyColumn)
	}
}

// traceConcat finds the part of a Concat that has a column.
func (t *originTracer) traceConcat(n *Node, column int) {
	for _, v := range n.Inputs[:min(len(n.Inputs), maxTraced)] {
		if v.declaredColumns() < 0 {
			break
		}
		if column < v.declaredColumns() {
			t.traceValue(v, column)
			return
		}
		column -= v.declaredColumns()
	}
	t.traceAll(n)
}

func (n *Node) isAlongColumns() bool {
	axis, _ := n.Attrs["axis"].(int64)
	return axis == 1 || axis == -1
}

// declaredColumns returns the declared width of an input that is a matrix, also after a Cast, or
// -1.
func (v *Value) declaredColumns() int {
	if n := v.ProducedBy("Cast"); n != nil {
		v = n.Input(0)
	}
	if v.port == nil || len(v.port.Shape) != 2 {
		return -1
	}
	return v.port.Shape[1]
}

// gatheredColumn returns the column that constant indices move to a column of the result.
func gatheredColumn(indices *Constant, column int) int {
	if indices == nil {
		return anyColumn
	}
	list := tensor.Data[int64](indices.loaded)
	if len(list) == 1 {
		column = 0
	}
	if column < 0 || column >= len(list) {
		return anyColumn
	}
	return int(max(list[column], anyColumn))
}
