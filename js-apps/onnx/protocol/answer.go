package protocol

import (
	"fmt"
	"slices"
	"strconv"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/base/jsondoc"
)

// Answer is what a model computed.
type Answer struct {
	Model   string // its name
	Version string // the digest of its file
	ID      string // of the request
	Outputs Tensors
	Proof
	// Receipt is the one that ParseAnswer found. It is never rendered: see WithReceipt.
	Receipt []byte

	order []Output // as the request named them; none for all
}

// Answer returns the answer to a request, without a Proof. outputs are those of the run.
func (r *Request) Answer(model, version string, outputs Tensors) *Answer {
	a := &Answer{Model: model, Version: version, ID: r.ID, Outputs: outputs, order: r.Outputs}
	if a.order == nil && r.Binary {
		a.order = outputs.allOutputs(true)
	}
	return a
}

// Body renders the answer as its request asked. jsonLength is the value for HeaderLength, "" if
// all is JSON.
func (a *Answer) Body() (body []byte, jsonLength string) { return a.Prepare()() }

// Prepare does the costly part of Body: it renders all but the Proof. The function that it returns
// adds the Proof as it is then.
func (a *Answer) Prepare() func() (body []byte, jsonLength string) {
	text, binary := a.renderWithoutProof(a.order)
	return func() ([]byte, string) {
		return joinBody(append(a.Proof.appendParameters(text), '}'), binary)
	}
}

func joinBody(text []byte, binary [][]byte) (body []byte, jsonLength string) {
	if binary == nil {
		return text, ""
	}
	return slices.Concat(append([][]byte{text}, binary...)...), strconv.Itoa(len(text))
}

// MarshalJSON renders the answer without binary data.
func (a *Answer) MarshalJSON() ([]byte, error) {
	order := slices.Clone(a.order)
	for i := range order {
		order[i].Binary = false
	}
	text, _ := a.renderWithoutProof(order)
	return append(a.Proof.appendParameters(text), '}'), nil
}

// renderWithoutProof writes the answer up to its Proof.
func (a *Answer) renderWithoutProof(order []Output) (text []byte, binary [][]byte) {
	if order == nil {
		order = a.Outputs.allOutputs(false)
	}
	b := jsondoc.AppendString(append(make([]byte, 0, 1024), `{"model_name":`...), a.Model)
	b = jsondoc.AppendString(append(b, `,"model_version":`...), a.Version)
	if a.ID != "" {
		b = jsondoc.AppendString(append(b, `,"id":`...), a.ID)
	}
	return appendTensors(append(b, `,"outputs":`...), a.Outputs, order)
}

// WithReceipt returns the results of Body with a JSON receipt as the last member.
func WithReceipt(body []byte, jsonLength string, receipt []byte) ([]byte, string) {
	end := len(body)
	if jsonLength != "" {
		end, _ = strconv.Atoi(jsonLength)
	}
	if end < 1 || end > len(body) {
		return body, jsonLength
	}
	with := slices.Concat(body[:end-1], []byte(`,"receipt":`), receipt, body[end-1:])
	if jsonLength != "" {
		jsonLength = strconv.Itoa(end + len(with) - len(body))
	}
	return with, jsonLength
}

// ParseAnswer reads an answer, as ParseRequest reads a request.
func ParseAnswer(body []byte, jsonLength string) (*Answer, error) {
	m, a := newMessageParser(body, jsonLength), &Answer{}
	m.isResponse = true
	m.scanObject(func(member string) {
		switch member {
		case "model_name":
			a.Model = m.scanString()
		case "model_version":
			a.Version = m.scanString()
		case "id":
			a.ID = m.scanString()
		case "receipt":
			from := m.at
			m.skipValue(0)
			a.Receipt = m.text[from:m.at]
		case "outputs":
			a.Outputs = m.parseTensors("output")
		case "parameters":
			m.scanObject(func(name string) { a.parseParameter(m, name) })
		default:
			m.skipValue(0)
		}
	})
	if a.Outputs == nil {
		m.fail(`it has no "outputs"`)
	}
	if err := m.finishParsing(); err != nil {
		return nil, fmt.Errorf("not the answer of a model: %w", err)
	}
	return a, nil
}

// JSONLength finds the value of HeaderLength for a body that was saved without its headers. It
// counts from the end, since the JSON may end with white space and the binary data begin with it.
func JSONLength(body []byte) string {
	m := newMessageParser(body, "")
	size, found := m.sumBinarySizes()
	if m.err != nil || !found {
		return ""
	}
	return strconv.FormatInt(max(int64(len(body))-size, int64(m.at)), 10)
}

// sumBinarySizes reads a message, and adds up the sizes of the tensors that have binary data.
func (m *messageParser) sumBinarySizes() (size int64, found bool) {
	m.scanObject(func(member string) {
		if member != "inputs" && member != "outputs" {
			m.skipValue(0)
			return
		}
		m.scanList(func() {
			if n := m.parseTensorHeader().binarySize; n >= 0 {
				size, found = size+int64(n), true
			}
		})
	})
	return size, found
}

// ErrorBody renders an error in the protocol's form.
func ErrorBody(message string) []byte {
	return append(jsondoc.AppendString([]byte(`{"error":`), message), '}')
}

// Port is an input or an output in the description of a model.
type Port onnx.Port

// Ports converts the inputs or outputs of a model.
func Ports(ports []onnx.Port) []Port {
	list := make([]Port, len(ports))
	for i, p := range ports {
		list[i] = Port(p)
	}
	return list
}

// MarshalJSON renders name, datatype and shape, and the labels of its columns if it has any.
func (p Port) MarshalJSON() ([]byte, error) {
	shape := p.Shape
	if shape == nil { // the protocol has no form for an unknown rank
		shape = tensor.Shape{-1}
	}
	b := appendHead(nil, p.Name, p.Type, shape)
	if p.Labels != nil {
		b = datatypeByType(p.Labels.Type()).write(append(b, `,"labels":`...), p.Labels)
	}
	return append(b, '}'), nil
}
