package op

import (
	"fmt"
	"slices"

	"concordat/js-apps/onnx/tensor"
)

// Node is one use of an operator. It exists only while the model is loaded.
//
// The methods that read attributes and constants return no error. They keep the first one, and
// return the default or nil. The model is then refused, whatever Build returns.
type Node struct {
	Op      string // the operator's name
	Domain  string
	Name    string
	Opset   int      // the version of Domain that the model imports
	Inputs  []*Value // nil for one that is left out
	Outputs []*Value // never nil
	Attrs   map[string]any
	// Captured counts the last Inputs, which the graph in the attribute body reads by name.
	Captured int
	// NeedsFastKernels is set by Build if the node is too slow to serve without the vector kernels.
	NeedsFastKernels bool

	build    Build
	taken    []bool // by input: Func does not get it
	dead     bool   // no output is needed
	compiler *Compiler
	body     *Program
	borrowed int64
	err      error
}

// Err returns the first error of the node's methods.
func (n *Node) Err() error { return n.err }

// Fail keeps an error, unless there is one.
func (n *Node) Fail(err error) {
	if n.err == nil {
		n.err = err
	}
}

// V2 reports whether the executor is concordat-onnx/2. Call it only where that changes the result:
// the call marks the model as one that depends on its executor.
func (n *Node) V2() bool {
	n.compiler.UsesV2 = true
	return !n.compiler.V1
}

// Input returns an input, or nil if it is left out.
func (n *Node) Input(i int) *Value {
	if i >= len(n.Inputs) {
		return nil
	}
	return n.Inputs[i]
}

// Type returns the type of an input, or 0 if it is left out.
func (n *Node) Type(i int) tensor.Type {
	if v := n.Input(i); v != nil {
		return v.Type
	}
	return 0
}

// RequireType refuses the node if input i is there and has none of the types.
func (n *Node) RequireType(i int, types ...tensor.Type) {
	if n.Input(i) != nil && !slices.Contains(types, n.Type(i)) {
		n.Fail(fmt.Errorf("input %d is %s: supported is %v", i, n.Type(i), types))
	}
}

// Constant returns input i if it is known before the first run, or nil. Nothing is read yet.
func (n *Node) Constant(i int) *Constant {
	if v := n.Input(i); v != nil {
		return v.Constant
	}
	return nil
}

// Tensor returns the elements of input i if it is a constant, or nil.
func (n *Node) Tensor(i int) *tensor.Tensor { return n.loadConstant(n.Constant(i)) }

func (n *Node) loadConstant(c *Constant) *tensor.Tensor {
	if c == nil {
		return nil
	}
	t, err := c.Tensor()
	n.Fail(err)
	return t
}

// ConsumeInput says that Build has made what it needs of constant input i. Func gets nil in its
// place, and the constant takes no memory unless another node reads it.
func (n *Node) ConsumeInput(i int) {
	if n.taken == nil {
		n.taken = make([]bool, len(n.Inputs))
	}
	if i < len(n.taken) {
		n.taken[i] = true
	}
}

// Reserve counts bytes that Build is about to allocate and keep against the model's memory.
func (n *Node) Reserve(bytes int64) error { return n.compiler.Budget.Reserve(bytes) }

// ReserveTemporary is Reserve for memory that is garbage when Build returns.
func (n *Node) ReserveTemporary(bytes int64) error {
	err := n.Reserve(bytes)
	if err == nil {
		n.borrowed += bytes
	}
	return err
}

// HasAttr reports whether the node has an attribute.
func (n *Node) HasAttr(name string) bool { return n.Attrs[name] != nil }

func typedAttr[T any](n *Node, name string, otherwise T) T {
	v, ok := n.Attrs[name].(T)
	if ok {
		return v
	}
	if n.HasAttr(name) {
		n.Fail(fmt.Errorf("the attribute %s has the wrong type", name))
	}
	return otherwise
}

// Int returns an integer attribute. It can have any size: bound it before arithmetic.
func (n *Node) Int(name string, otherwise int) int {
	return int(typedAttr(n, name, int64(otherwise)))
}

// Bool returns an integer attribute that is a switch.
func (n *Node) Bool(name string, otherwise bool) bool {
	if !n.HasAttr(name) {
		return otherwise
	}
	return n.Int(name, 0) != 0
}

// Float returns a floating-point attribute.
func (n *Node) Float(name string, otherwise float32) float32 {
	return typedAttr(n, name, otherwise)
}

// Text returns a string attribute.
func (n *Node) Text(name, otherwise string) string { return typedAttr(n, name, otherwise) }

// Int64s returns a list of integers, nil if there is none.
func (n *Node) Int64s(name string) []int64 { return typedAttr[[]int64](n, name, nil) }

// Ints returns a copy of a list of integers, nil if there is none. The copy counts against the
// model's memory, so a Func may keep it.
func (n *Node) Ints(name string) []int {
	list := n.Int64s(name)
	if n.Fail(n.Reserve(8 * int64(len(list)))); n.err != nil {
		return nil
	}
	return toInts(list)
}

// Floats returns a list of floating-point numbers, nil if there is none.
func (n *Node) Floats(name string) []float32 { return typedAttr[[]float32](n, name, nil) }

// Texts returns a list of strings, nil if there is none.
func (n *Node) Texts(name string) []string { return typedAttr[[]string](n, name, nil) }

// TensorAttr returns an attribute that is a tensor, nil if there is none.
func (n *Node) TensorAttr(name string) *tensor.Tensor {
	return n.loadConstant(typedAttr[*Constant](n, name, nil))
}

func toInts[T int32 | int64](list []T) []int {
	if list == nil {
		return nil
	}
	out := make([]int, len(list))
	for i, v := range list {
		out[i] = int(v)
	}
	return out
}
