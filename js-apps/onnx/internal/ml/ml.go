// Package ml has the operators of the domain ai.onnx.ml: trees, linear models, support vector
// machines, and what prepares their features. Where ONNX leaves a case open, they do what the
// exporters for scikit-learn, XGBoost and LightGBM expect.
package ml

import (
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// Operators lists the operators of this package.
var Operators = setMLDomain(slices.Concat(featureOperators, encoderOperators, linearOperators,
	svmOperators, ensembleOperators))

func setMLDomain(list []op.Operator) []op.Operator {
	for i := range list {
		list[i].Domain, list[i].MinIn = op.ML, max(list[i].MinIn, 1)
	}
	return list
}

var float32Results = op.FixedResults(tensor.Float32)

func requireNumbers(n *op.Node) {
	for i := range n.Inputs {
		n.RequireType(i, tensor.Float32, tensor.Float64, tensor.Int32, tensor.Int64)
	}
}

// rowMatrix is an input as rows of features.
type rowMatrix[T tensor.Number] struct {
	data          []T
	rows, columns int
}

func (t rowMatrix[T]) row(i int) []T { return t.data[i*t.columns:][:t.columns] }

// inputMatrix converts input i, which is a matrix or one row.
func inputMatrix[T tensor.Number](c *op.Call, i int) (t rowMatrix[T], err error) {
	switch shape := c.Input(i).Shape(); len(shape) {
	case 1:
		t.rows, t.columns = 1, shape[0]
	case 2:
		t.rows, t.columns = shape[0], shape[1]
	default:
		return t, fmt.Errorf("%s is not rows of features", c.Input(i))
	}
	t.data, err = array.As[T](c, c.Input(i))
	return t, err
}

// inputSamples is inputMatrix for the input of a model that has a fixed number of features.
func inputSamples(c *op.Call, features int) (rowMatrix[float32], error) {
	t, err := inputMatrix[float32](c, 0)
	if err == nil && t.columns != features {
		err = featureCountError(t.columns, features)
	}
	return t, err
}

func featureCountError(have, want int) error {
	return fmt.Errorf("a row has %d features: expected %d", have, want)
}

// newRowMatrix makes an output of rows and columns.
func newRowMatrix[T tensor.Number](c *op.Call, i, rows, columns int) (rowMatrix[T], error) {
	data, err := op.MakeOutput[T](c, i, tensor.Shape{rows, columns})
	return rowMatrix[T]{data, rows, columns}, err
}

// firstListAttr returns the first of these attributes that a node has, as a tensor. Exporters write
// empty lists for those that they do not use.
func firstListAttr(attrs map[string]any, names ...string) *tensor.Tensor {
	for _, name := range names {
		var t *tensor.Tensor
		switch list := attrs[name].(type) {
		case []int64:
			t = tensor.Vector(list...)
		case []float32:
			t = tensor.Vector(list...)
		case []string:
			t = tensor.Vector(list...)
		}
		if t != nil && t.Len() > 0 {
			return t
		}
	}
	return nil
}

// requireListAttr is firstListAttr for a list that the node cannot do without.
func requireListAttr(n *op.Node, names ...string) *tensor.Tensor {
	if t := firstListAttr(n.Attrs, names...); t != nil {
		return t
	}
	n.Fail(fmt.Errorf("it needs one of the attributes %v", names))
	return tensor.Vector[int64]()
}

// retainFloatsAttr returns a list of numbers that the Func keeps, and counts it.
func retainFloatsAttr(n *op.Node, name string) []float32 {
	list := n.Floats(name)
	n.Fail(n.Reserve(4 * int64(cap(list))))
	return list
}

// enumAttr returns the index of a string attribute among its choices. The first is the default.
func enumAttr(n *op.Node, name string, choices ...string) int {
	i := slices.Index(choices, n.Text(name, choices[0]))
	if i < 0 {
		n.Fail(fmt.Errorf("%s is none of %v", name, choices))
	}
	return max(i, 0)
}

var errLengths = errors.New("the lengths of its attributes do not fit each other")
