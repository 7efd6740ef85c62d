package app

import (
	"concordat/js-apps/onnx/protocol"
	"concordat/js-apps/onnx/tensor"
)

type (
	// Tensor is an array of one type: an input or an output of a model.
	Tensor = tensor.Tensor
	// Tensors are inputs or outputs, by name.
	Tensors = protocol.Tensors
	// Inference is the answer of a model: its Outputs, its Version, and the Claims that bind both
	// to the inputs. As JSON it is an answer of the Open Inference Protocol.
	Inference = protocol.Answer
)

// NewTensor returns a tensor of this shape whose elements are data, row after row.
func NewTensor[T tensor.Element](shape []int, data []T) (*Tensor, error) {
	return tensor.New(shape, data)
}

// Elements returns those of a tensor, row after row; nil if t is nil or has another type.
func Elements[T tensor.Element](t *Tensor) []T { return tensor.Data[T](t) }

// Infer asks a model that members voted in for the application. Without names of outputs it
// computes all. The inference is recorded in the request's transaction, and is not computed again
// if the handler runs again. A handler may return the error: inputs that do not fit are a 400, and
// a model that is busy or not ready is a 503.
func (c *Ctx) Infer(model string, inputs Tensors, outputs ...string) (*Inference, error) {
	switch {
	case c.host.Models == nil:
		return nil, errf("this node runs no models")
	case c.sequenced:
		return nil, errf("model %q: the transaction is over: ask it in the handler", model)
	}
	r := &protocol.Request{Inputs: inputs}
	for _, name := range outputs {
		r.Outputs = append(r.Outputs, protocol.Output{Name: name})
	}
	return c.host.Models.Infer(c.fc.Ctx, c.fc, model, r)
}
