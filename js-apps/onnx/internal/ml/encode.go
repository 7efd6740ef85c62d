package ml

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var encoderOperators = []op.Operator{
	encoderOperator("LabelEncoder", labelMapping, "classes_strings "+
		"default_float default_int64 default_string default_tensor "+
		"keys_floats keys_int64s keys_strings keys_tensor "+
		"values_floats values_int64s values_strings values_tensor"),
	encoderOperator("CategoryMapper", categoryMapping,
		"cats_int64s cats_strings default_int64 default_string"),
	{
		Name: "OneHotEncoder", Attrs: "cats_int64s cats_strings zeros", Results: float32Results,
		Build: buildOneHotEncoder,
	},
	{Name: "ZipMap", Attrs: "classlabels_int64s classlabels_strings", Build: buildZipMap},
}

// keyIndex finds elements among keys. NaN finds NaN, and the last of equal keys counts.
type keyIndex struct {
	texts   map[string]int64
	numbers map[int64]int64 // by an integer, or by the rank of a float
	float   bool
}

func newKeyIndex(n *op.Node, keys *tensor.Tensor) (*keyIndex, error) {
	const entrySize = 48
	if (keys.Type() == tensor.String) != (n.Type(0) == tensor.String) {
		return nil, fmt.Errorf("its input is %s, and its keys are %s", n.Type(0), keys.Type())
	}
	if err := n.Reserve(keys.Size() + entrySize*int64(keys.Len())); err != nil {
		return nil, err
	}
	x := &keyIndex{texts: map[string]int64{}, numbers: map[int64]int64{}, float: keys.Type().
		IsFloat()}
	for i, key := range tensor.Data[string](keys) {
		x.texts[key] = int64(i)
	}
	if keys.Type() == tensor.String {
		return x, nil
	}
	codes, err := x.numericKeys(n.LoadTimeCall(), keys)
	for i, code := range codes {
		x.numbers[code] = int64(i)
	}
	return x, err
}

// numericKeys returns scratch with the numbers under which elements are in the index.
func (x *keyIndex) numericKeys(c *op.Call, t *tensor.Tensor) ([]int64, error) {
	if !x.float {
		return array.ToCategories(c, t)
	}
	codes, err1 := op.Scratch[int64](c, t.Len())
	values, err2 := array.As[float64](c, t)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	for i, v := range values {
		codes[i] = floatRank(v)
	}
	return codes, nil
}

// lookupInput returns scratch with the position of each element of the input, or missing.
func (x *keyIndex) lookupInput(c *op.Call, missing int64) (found []int64, err error) {
	in := c.Input(0)
	if in.Type() == tensor.String {
		found, err = op.Scratch[int64](c, in.Len())
		return found, cmp.Or(err, lookupKeys(c, found, tensor.Data[string](in), x.texts, missing))
	}
	found, err = x.numericKeys(c, in)
	return found, cmp.Or(err, lookupKeys(c, found, found, x.numbers, missing))
}

func lookupKeys[K comparable](c *op.Call, found []int64, keys []K, in map[K]int64,
	missing int64) error {
	for i := range found {
		at, ok := in[keys[i]]
		if found[i] = at; !ok {
			found[i] = missing
		}
		if err := c.Err(); err != nil { // a key can be long
			return err
		}
	}
	return nil
}

// mappingReader returns a node's keys, and as many values.
type mappingReader func(n *op.Node) (keys, values *tensor.Tensor)

func labelMapping(n *op.Node) (keys, values *tensor.Tensor) {
	if classes := firstListAttr(n.Attrs, "classes_strings"); classes != nil { // version 1
		positions := make([]int64, classes.Len())
		for i := range positions {
			positions[i] = int64(i)
		}
		return orderByInputType(n, classes, tensor.Vector(positions...))
	}
	list := func(prefix string) *tensor.Tensor {
		if t := n.TensorAttr(prefix + "_tensor"); t != nil {
			return t
		}
		return requireListAttr(n, prefix+"_floats", prefix+"_int64s", prefix+"_strings")
	}
	return list("keys"), list("values")
}

func categoryMapping(n *op.Node) (keys, values *tensor.Tensor) {
	return orderByInputType(n, requireListAttr(n, "cats_strings"),
		requireListAttr(n, "cats_int64s"))
}

// orderByInputType returns first the list that has the kind of the node's input.
func orderByInputType(n *op.Node, texts, numbers *tensor.Tensor) (keys, values *tensor.Tensor) {
	if n.Type(0) == tensor.String {
		return texts, numbers
	}
	return numbers, texts
}

func encoderOperator(name string, of mappingReader, attrs string) op.Operator {
	return op.Operator{
		Name: name, Attrs: attrs,
		Results: func(n *op.Node) []tensor.Type {
			_, values := of(n)
			return []tensor.Type{values.Type()}
		},
		Build: func(n *op.Node) (op.Func, error) {
			keys, values := of(n)
			return buildEncoder(n, keys, values)
		},
	}
}

func buildEncoder(n *op.Node, keys, values *tensor.Tensor) (op.Func, error) {
	if keys.Len() != values.Len() {
		return nil, errLengths
	}
	x, err1 := newKeyIndex(n, keys)
	choices, err2 := appendDefault(n, values)
	return func(c *op.Call) error {
		found, err1 := x.lookupInput(c, int64(choices.Len()-1))
		dst, err2 := c.NewOutput(0, choices.Type(), c.Input(0).Shape())
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		return array.Gather(c, dst, choices, found, choices.Len(), 1)
	}, cmp.Or(err1, err2)
}

// appendDefault returns the values, and after them the one for all other keys.
func appendDefault(n *op.Node, values *tensor.Tensor) (*tensor.Tensor, error) {
	last := n.TensorAttr("default_tensor")
	switch {
	case last != nil:
	case values.Type() == tensor.String:
		last = tensor.Scalar(n.Text("default_string", "_Unused"))
	case values.Type().IsFloat():
		last = tensor.Scalar(n.Float("default_float", float32(math.Copysign(0, -1))))
	default:
		last = tensor.Scalar(int64(n.Int("default_int64", -1)))
	}
	if last.Len() != 1 {
		return nil, errors.New("the default is not one value")
	}
	last, err := array.AsType(n.LoadTimeCall(), last, values.Type())
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(n.Reserve(values.Size()+last.Size()),
		n.ReserveTemporary(values.Size())); err != nil {
		return nil, err
	}
	shape := tensor.Shape{values.Len() + 1}
	if values.Type() == tensor.String {
		return tensor.New(shape, append(tensor.Data[string](values), tensor.Data[string](last)...))
	}
	return tensor.FromBytes(values.Type(), shape, slices.Concat(values.Bytes(), last.Bytes()))
}

func buildOneHotEncoder(n *op.Node) (op.Func, error) {
	categories, lenient := requireListAttr(n, "cats_strings", "cats_int64s"), n.Bool("zeros", true)
	x, err := newKeyIndex(n, categories)
	size, unknown := categories.Len(), error(nil)
	if !lenient {
		unknown = unknownCategoryError(n, categories)
	}
	return func(c *op.Call) error {
		found, err1 := x.lookupInput(c, -1)
		dst, err2 := op.MakeOutput[float32](c, 0, append(c.Input(0).Shape(), size))
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		clear(dst)
		for i, at := range found {
			if at >= 0 {
				dst[i*size+int(at)] = 1
			} else if !lenient {
				return unknown
			}
		}
		return nil
	}, err
}

// unknownCategoryError returns the error for other values than the categories, and suggests the
// first.
func unknownCategoryError(n *op.Node, categories *tensor.Tensor) error {
	origins := n.Origins(0)
	if texts := tensor.Data[string](categories); len(origins) == 1 && len(texts) > 0 {
		n.AddExample(origins[0], tensor.Scalar(texts[0]))
	} else if numbers := tensor.Data[int64](categories); len(origins) == 1 && len(numbers) > 0 {
		n.AddExample(origins[0], tensor.Scalar(numbers[0]))
	}
	message := "a category is unknown" + origins.String()
	n.Fail(n.Reserve(int64(len(message))))
	return errors.New(message)
}

// buildZipMap builds ZipMap, which gives its input as rows, not as a list of maps. ZipMapLabels has
// the maps' keys.
func buildZipMap(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.Float32)
	size := classLabels(n).Len()
	return func(c *op.Call) error {
		x, err := inputSamples(c, size)
		if err != nil {
			return err
		}
		return c.View(0, 0, tensor.Shape{x.rows, size})
	}, nil
}

// ZipMapLabels returns the labels of the columns of each value that a ZipMap gives, by all its
// names. The graph must have been compiled.
func ZipMapLabels(s *op.Source) map[string]*tensor.Tensor {
	labels, aliases := map[string]*tensor.Tensor{}, map[string][]string{}
	var todo []string
	for _, n := range s.Nodes {
		switch name := n.Outputs[0]; {
		case name == "":
		case n.Op == "ZipMap":
			labels[name], todo = firstListAttr(n.Attrs, labelAttributes...), append(todo, name)
		case n.Op == "Identity":
			aliases[n.Inputs[0]] = append(aliases[n.Inputs[0]], name)
		}
	}
	for ; len(todo) > 0; todo = todo[1:] {
		for _, alias := range aliases[todo[0]] {
			labels[alias], todo = labels[todo[0]], append(todo, alias)
		}
	}
	return labels
}
