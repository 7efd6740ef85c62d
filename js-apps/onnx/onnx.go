// Package onnx runs ONNX models with specified arithmetic: the same bits on every processor and
// with any number of threads. It has no files, clock or network.
package onnx

import (
	"errors"
	"time"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// The executors, which name the arithmetic. A change to any bit of any result needs a new one.
const (
	Version  = "concordat-onnx/2" // the newest
	Version1 = "concordat-onnx/1"
)

// Supports reports whether this program has an executor.
func Supports(executor string) bool { return executor == Version || executor == Version1 }

// Limits that hold unless others are given.
const (
	MaxFileSize   = 1<<31 - 1 // protobuf ends there
	DefaultMemory = 1 << 30
)

// LoadTimeout is the deadline to give Load, which computes constants: a small file can ask for
// years.
const LoadTimeout = 5 * time.Minute

// Kinds of errors, for errors.Is. A run that is stopped returns the error of its context, and Load
// passes on those of its reader.
var (
	// ErrModel is the kind of a file that is no model, or one that this executor does not run.
	ErrModel = errors.New("the model is refused")
	// ErrInput is the kind of names, types, shapes or values that the model does not take.
	ErrInput = errors.New("the inputs do not fit the model")
	// ErrLimit is the kind of a model or a run that needs more memory than it may have.
	ErrLimit = op.ErrLimit
)

// Limits bound a model.
type Limits struct {
	// Executor limits it to the operators and the arithmetic of that version. "" is Version.
	Executor string
	// Memory is the most bytes that the model takes, also while it is loaded. 0 is DefaultMemory.
	Memory int64
}

// Options are those of one run.
type Options struct {
	Threads int      // 0 is 1
	Memory  int64    // the most bytes of tensors at a time; 0 is DefaultMemory
	Outputs []string // none is all
}

// Port describes an input or an output.
type Port struct {
	Name string
	Type tensor.Type
	// Shape has -1 for a size that varies. It is nil if not even the rank is known, and empty for
	// a scalar.
	Shape tensor.Shape
	// Labels names the columns of an output that the file has as a list of maps (ZipMap).
	Labels *tensor.Tensor
}

// Example is a value that the model accepts in an input, where it refuses unknown categories.
type Example = op.Example

// Model is a loaded model. Any number of goroutines may run it at once.
type Model struct {
	inputs, outputs []Port
	operators       []string
	memory          int64
	opsets          map[string]int
	program         *op.Program
	usesV2          bool
	longestText     int
	examples        []Example
}

// DependsOnExecutor reports whether Version1 refuses the model, or may compute other outputs than
// Version.
func (m *Model) DependsOnExecutor() bool { return m.usesV2 }

// LongestText returns the bytes of the longest string among the file's attributes and weights. No
// label or category of the model is longer.
func (m *Model) LongestText() int { return m.longestText }

// Examples returns known categories for the inputs. The caller must not change the result.
func (m *Model) Examples() []Example { return m.examples }

// Inputs describes the inputs, all of which a run needs. The caller must not change the result.
func (m *Model) Inputs() []Port { return m.inputs }

// Outputs describes the outputs. The caller must not change the result.
func (m *Model) Outputs() []Port { return m.outputs }

// Operators returns the sorted names of the operators in the file.
func (m *Model) Operators() []string { return m.operators }

// Opsets returns the versions that the file imports, by domain. The standard domain is "".
func (m *Model) Opsets() map[string]int { return m.opsets }

// Memory returns the bytes that the model takes between runs.
func (m *Model) Memory() int64 { return m.memory }

// Fast reports whether this processor has the vector kernels.
func Fast() bool { return kernel.Fast() }

// NeedsFastKernels reports whether the model is too slow to serve without the vector kernels.
func (m *Model) NeedsFastKernels() bool { return m.program.NeedsFastKernels }
