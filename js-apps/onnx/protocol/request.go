// Package protocol has the messages of the Open Inference Protocol, version 2, with tensors as JSON
// and in its binary extension. It also has the claims that bind an answer to a receipt, and checks
// them by computing again. docs/spec/inference.md describes the bytes.
//
// The memory that reading takes is bounded by the length of the message, whatever its shapes say.
package protocol

import (
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/base/jsondoc"
)

// HeaderLength is the header with the length of the JSON in a body that has binary data after it.
const HeaderLength = "inference-header-content-length"

// ErrRequest is the kind of a request that cannot be read.
var ErrRequest = errors.New("the request is refused")

// Request is an inference request.
type Request struct {
	ID      string
	Inputs  Tensors
	Outputs []Output // none means all, in the order of their names
	Binary  bool     // all outputs are wanted as binary data
	Later   bool     // the answer does not wait for its receipt
	// Proof is that of an earlier answer, in a request to verify it.
	Proof
}

// Proof has the parameters that lead from an answer to the ledger.
type Proof struct {
	Claims      string // the text whose SHA-256 is the claims digest
	Transaction string
}

// Output is an output that a request names.
type Output struct {
	Name   string
	Binary bool
}

// ParseRequest reads a request. jsonLength is the value of HeaderLength, "" without that header.
// It refuses null as an element: a script's JSON.stringify writes that for an infinity, too.
func ParseRequest(body []byte, jsonLength string) (*Request, error) {
	return newMessageParser(body, jsonLength).parseRequest()
}

// ParseClientRequest is ParseRequest for the clients of the protocol, which send NaN as null.
func ParseClientRequest(body []byte, jsonLength string) (*Request, error) {
	m := newMessageParser(body, jsonLength)
	m.nullIsNaN = true
	return m.parseRequest()
}

// ParseRawRequest reads a body without JSON, for which HeaderLength is 0. It is the binary data of
// the model's only input, or one string without its length. It asks for all outputs as binary data.
func ParseRawRequest(body []byte, inputs []onnx.Port) (*Request, error) {
	if len(inputs) != 1 {
		return nil, fmt.Errorf("%w: a request without JSON needs a model with one input", ErrRequest)
	}
	t, err := rawTensor(body, inputs[0])
	if err != nil {
		return nil, fmt.Errorf("%w: the input %s: %w", ErrRequest, quoteName(inputs[0].Name), err)
	}
	r := &Request{Inputs: Tensors{inputs[0].Name: t}, Binary: true}
	if err := r.Check(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	return r, nil
}

// rawTensor takes the one size that varies from the length of the data.
func rawTensor(data []byte, p onnx.Port) (*tensor.Tensor, error) {
	shape, varying := slices.Clone(p.Shape), slices.Index(p.Shape, -1)
	if p.Shape == nil || slices.Contains(p.Shape[varying+1:], -1) {
		return nil, errors.New("a request without JSON cannot tell more than one size")
	}
	if varying >= 0 {
		shape[varying] = 1
	}
	if p.Type == tensor.String {
		return tensor.New(shape, []string{string(data)})
	}
	if varying >= 0 {
		shape[varying] = len(data) / max(shape.Product()*p.Type.Size(), 1)
	}
	return tensor.FromBytes(p.Type, shape, data)
}

func (m *messageParser) parseRequest() (*Request, error) {
	r := &Request{}
	var asJSON map[string]bool
	m.scanObject(func(member string) {
		switch member {
		case "id":
			r.ID = m.scanString()
		case "inputs":
			r.Inputs = m.parseTensors("input")
		case "outputs":
			r.Outputs, asJSON = m.parseOutputs()
		case "parameters":
			m.scanObject(func(name string) { r.parseParameter(m, name) })
		default:
			m.skipValue(0)
		}
	})
	if r.Inputs == nil {
		m.fail(`want "inputs": a list of tensors with name, datatype, shape and data`)
	}
	if err := m.finishParsing(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	for i, o := range r.Outputs {
		r.Outputs[i].Binary = o.Binary || r.Binary && !asJSON[o.Name]
	}
	return r, nil
}

var errOutputs = fmt.Errorf("want at most %d outputs, each with a name of its own", MaxTensors)

// Check refuses a request that a message cannot carry. One that was read passes it.
func (r *Request) Check() error {
	names := slices.Compact(slices.Sorted(slices.Values(r.Wanted())))
	if len(names) < len(r.Outputs) || len(names) > MaxTensors || slices.Contains(names, "") {
		return errOutputs
	}
	return r.Inputs.Check()
}

// parseOutputs reads the outputs of a request. asJSON marks those that refuse binary data.
func (m *messageParser) parseOutputs() (list []Output, asJSON map[string]bool) {
	asJSON = map[string]bool{}
	m.scanList(func() {
		var o Output
		explicit := false
		m.scanObject(func(member string) {
			switch member {
			case "name":
				o.Name = m.scanString()
			case "parameters":
				m.parseTensorParameter("binary_data", func() {
					o.Binary, explicit = m.scanBool(), true
				})
			default:
				m.skipValue(0)
			}
		})
		if _, twice := asJSON[o.Name]; twice || o.Name == "" || len(list) == MaxTensors {
			m.fail("%w", errOutputs)
		}
		list, asJSON[o.Name] = append(list, o), explicit && !o.Binary
	})
	return list, asJSON
}

func (r *Request) parseParameter(m *messageParser, name string) {
	switch name {
	case "binary_data_output":
		r.Binary = m.scanBool()
	case "receipt":
		if r.Later = m.scanString() == "later"; !r.Later {
			m.fail(`the parameter receipt must be "later", or left out`)
		}
	default:
		r.Proof.parseParameter(m, name)
	}
}

func (p *Proof) parseParameter(m *messageParser, name string) {
	switch name {
	case "claims":
		p.Claims = m.scanString()
	case "transaction_id":
		p.Transaction = m.scanString()
	default:
		m.skipValue(0)
	}
}

// Wanted returns the names of the outputs that the request names, nil for all.
func (r *Request) Wanted() (names []string) {
	for _, o := range r.Outputs {
		names = append(names, o.Name)
	}
	return names
}

// JSON returns what the request says to the model, and its Proof. It has no binary data and asks
// for none.
func (r *Request) JSON() []byte {
	text, _ := r.renderParts(false)
	return text
}

// Shortest returns the same as JSON, with binary data if that is shorter. jsonLength is then the
// value for HeaderLength.
func (r *Request) Shortest() (body []byte, jsonLength string) {
	text := r.JSON()
	if body, jsonLength = joinBody(r.renderParts(true)); len(body) < len(text) {
		return body, jsonLength
	}
	return text, ""
}

func (r *Request) renderParts(asBinary bool) (text []byte, binary [][]byte) {
	b, binary := appendTensors([]byte(`{"inputs":`), r.Inputs, r.Inputs.allOutputs(asBinary))
	if len(r.Outputs) > 0 {
		b = append(b, `,"outputs":[`...)
		for i, o := range r.Outputs {
			b = append(jsondoc.AppendString(append(appendComma(b, i), `{"name":`...), o.Name), '}')
		}
		b = append(b, ']')
	}
	return append(r.Proof.appendParameters(b), '}'), binary
}

// appendParameters writes the member "parameters", if there are claims.
func (p *Proof) appendParameters(dst []byte) []byte {
	if p.Claims == "" {
		return dst
	}
	dst = jsondoc.AppendString(append(dst, `,"parameters":{"claims":`...), p.Claims)
	if p.Transaction != "" {
		dst = jsondoc.AppendString(append(dst, `,"transaction_id":`...), p.Transaction)
	}
	return append(dst, '}')
}
