// Package op is the frame of the executor: how an operator is written, the graph that a model's
// nodes form, and the program that runs them within a budget of memory.
//
// Types are settled while a model is loaded, shapes while it runs. So an operator's Build checks
// attributes and types, and its Func checks every shape and index before it touches an element.
// Errors of a Func reach the model's callers: they may name shapes, but never elements.
package op

import (
	"errors"
	"fmt"

	"concordat/js-apps/onnx/tensor"
)

// Domains of operators.
const (
	Standard  = ""
	ML        = "ai.onnx.ml"
	Microsoft = "com.microsoft"
)

// Variadic is the MaxIn or MaxOut of an operator that takes or gives any number of tensors.
const Variadic = 1 << 20

// ErrLimit is the error of a model or a run that needs more memory than it may have.
var ErrLimit = errors.New("over the limit")

// ErrNeedsV2 is the error for a part of a model that concordat-onnx/1 does not have.
var ErrNeedsV2 = errors.New("it needs the executor concordat-onnx/2: vote for the model with that")

// Operator describes an operator of ONNX in all versions from Since on.
type Operator struct {
	Name   string
	Domain string
	Since  int // the oldest opset that Build knows
	// MinIn inputs must be there; those up to MaxIn may be left out. MaxOut 0 means 1.
	MinIn, MaxIn, MaxOut int
	// Attrs names the attributes, with spaces between. A node with any other is refused.
	Attrs string
	// Results returns the types of the outputs; the last one holds for all further outputs.
	// Without it they have the type of the first input.
	Results func(n *Node) []tensor.Type
	Build   Build

	needsV2 bool
}

// SinceV2 returns operators that concordat-onnx/1 refuses.
func SinceV2(list ...Operator) []Operator {
	for i := range list {
		list[i].needsV2 = true
	}
	return list
}

// Build prepares a node once, while the model is loaded.
type Build func(n *Node) (Func, error)

// Func computes a node's outputs. Several runs may call it at once.
type Func func(c *Call) error

// FixedResults returns the Results of an operator whose outputs always have these types.
func FixedResults(types ...tensor.Type) func(*Node) []tensor.Type {
	return func(*Node) []tensor.Type { return types }
}

// NormalizeAxis returns an axis, which counts from the end if it is negative, as an index into a
// shape.
func NormalizeAxis(axis, rank int) (int, error) {
	if axis < -rank || axis >= rank {
		return 0, fmt.Errorf("a tensor of %d dimensions has no axis %d", rank, axis)
	}
	if axis < 0 {
		axis += rank
	}
	return axis, nil
}

// Broadcast returns the shape to which two shapes stretch by NumPy's rule.
func Broadcast(a, b tensor.Shape) (tensor.Shape, error) {
	if len(a) < len(b) {
		a, b = b, a
	}
	out := append(make(tensor.Shape, 0, len(a)), a...)
	tail := out[len(a)-len(b):]
	for i, d := range b {
		if tail[i] == 1 {
			tail[i] = d
		} else if d != 1 && d != tail[i] {
			return nil, fmt.Errorf("the shapes %s and %s do not broadcast", a, b)
		}
	}
	return out, nil
}

// Float16 is ONNX's number for a type that concordat-onnx/2 reads and computes as float32.
const Float16 = 10

// unsupported names the most common of ONNX's other types.
var unsupported = map[int64]string{10: "float16", 14: "complex64", 15: "complex128", 16: "bfloat16"}

// ElementType returns the type that has a number in ONNX.
func ElementType(number int64) (tensor.Type, error) {
	if t := tensor.Type(number); int64(t) == number && t.Valid() {
		return t, nil
	}
	if name := unsupported[number]; name != "" {
		return 0, fmt.Errorf("elements of %s are not supported: export the model with float32", name)
	}
	return 0, fmt.Errorf("elements of type %d are not supported", number)
}
