package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"

	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/base/jsondoc"
)

// MaxTensors bounds the inputs and the outputs of a message.
const MaxTensors = 4096

// MaxOutputBytes bounds the bytes of the outputs of one inference. As JSON they take several times
// as much.
const MaxOutputBytes = 32 << 20

// ErrOutputsTooLarge is the error for outputs of more than MaxOutputBytes.
var ErrOutputsTooLarge = fmt.Errorf("the outputs take more than %d MiB: send fewer rows, or name the outputs that you need", MaxOutputBytes>>20)

// Tensors are the inputs or the outputs of a model, by name.
type Tensors map[string]*tensor.Tensor

// Names returns the names in the order of their bytes.
func (ts Tensors) Names() []string { return slices.Sorted(maps.Keys(ts)) }

// Size returns the bytes that the elements take.
func (ts Tensors) Size() (size int64) {
	for _, t := range ts {
		size += t.Size()
	}
	return size
}

// Clone returns a copy that shares no elements.
func (ts Tensors) Clone() Tensors {
	own := make(Tensors, len(ts))
	for name, t := range ts {
		own[name] = t.Clone()
	}
	return own
}

// Check refuses tensors that a message cannot carry. Those of a message that was read pass it.
func (ts Tensors) Check() error {
	broken := func(text string) bool { return !utf8.ValidString(text) }
	for name, t := range ts {
		if t == nil {
			return fmt.Errorf("the tensor %s is nil", quoteName(name))
		}
		if broken(name) || slices.ContainsFunc(tensor.Data[string](t), broken) {
			return fmt.Errorf("the tensor %s has text that is not UTF-8", quoteName(name))
		}
	}
	return nil
}

// messageParser is a request or an answer while it is read.
type messageParser struct {
	jsonScanner
	binary []byte // the part after the JSON that no tensor has taken yet
}

// newMessageParser splits a body. jsonLength is the value of the header HeaderLength, "" without
// one.
func newMessageParser(body []byte, jsonLength string) *messageParser {
	m := &messageParser{jsonScanner: jsonScanner{text: body}}
	if jsonLength == "" {
		return m
	}
	n, err := strconv.ParseUint(jsonLength, 10, 31)
	if err != nil || int(n) > len(body) {
		m.fail("%s must be the length of the JSON, and the body has %d bytes", HeaderLength,
			len(body))
		return m
	}
	m.text, m.binary = body[:n], body[n:]
	return m
}

// finishParsing returns the first error, or one about bytes that were not read.
func (m *messageParser) finishParsing() error {
	if m.expectEnd(); len(m.binary) > 0 {
		m.fail("%d bytes of binary data belong to no tensor", len(m.binary))
	}
	return m.err
}

// parseTensors reads a list of tensors. kind is "input" or "output".
func (m *messageParser) parseTensors(kind string) Tensors {
	ts := Tensors{}
	m.scanList(func() {
		d := m.parseTensorHeader()
		if m.err != nil {
			return
		}
		t, err := m.decodeTensor(&d)
		switch {
		case err != nil:
			m.fail("the %s %s: %w", kind, quoteName(d.name), err)
		case ts[d.name] != nil:
			m.fail("the %s %s comes twice", kind, quoteName(d.name))
		case len(ts) == MaxTensors:
			m.fail("there are more than %d %ss", MaxTensors, kind)
		}
		ts[d.name] = t
	})
	return ts
}

// tensorHeader is a tensor before its elements are read: they may stand before its type and shape.
type tensorHeader struct {
	name, datatype string
	shape          tensor.Shape
	data           jsonScanner // at the elements in JSON; without text if there are none
	binarySize     int         // -1 if it has no binary data
}

func (m *messageParser) parseTensorHeader() tensorHeader {
	d := tensorHeader{binarySize: -1}
	m.scanObject(func(member string) {
		switch member {
		case "name":
			d.name = m.scanString()
		case "datatype":
			d.datatype = m.scanString()
		case "shape":
			d.shape = m.scanShape()
		case "data":
			from := m.at
			m.skipValue(0)
			d.data = jsonScanner{text: m.text[:m.at], at: from, nullIsNaN: m.nullIsNaN}
		case "parameters":
			m.parseTensorParameter("binary_data_size", func() { d.binarySize = m.scanSize() })
		default:
			m.skipValue(0)
		}
	})
	return d
}

// parseTensorParameter reads the parameters of a tensor, and calls read at the one that is wanted.
// It refuses those of extensions that would change the meaning.
func (m *messageParser) parseTensorParameter(wanted string, read func()) {
	m.scanObject(func(name string) {
		switch name {
		case wanted:
			read()
		case "classification", "shared_memory_region":
			m.fail("the parameter %s is not supported: leave it out", name)
		default:
			m.skipValue(0)
		}
	})
}

func (s *jsonScanner) scanShape() tensor.Shape {
	shape := tensor.Shape{}
	s.scanList(func() {
		if shape = append(shape, s.scanSize()); len(shape) > tensor.MaxRank {
			s.fail("a shape has more than %d sizes", tensor.MaxRank)
		}
	})
	return shape
}

func (m *messageParser) decodeTensor(d *tensorHeader) (*tensor.Tensor, error) {
	if d.name == "" || d.datatype == "" || d.shape == nil {
		return nil, errors.New("want name, datatype and shape")
	}
	typ, unknown := datatypeByName(d.datatype)
	_, badShape := d.shape.Len()
	switch {
	case unknown != nil || badShape != nil:
		return nil, cmp.Or(unknown, badShape)
	case (d.data.text == nil) == (d.binarySize < 0):
		return nil, errors.New("want either data or the parameter binary_data_size")
	case d.data.text != nil:
		return typ.read(&d.data, d.shape)
	case d.binarySize > len(m.binary):
		return nil, fmt.Errorf("binary_data_size is %d, and %d bytes are left after the JSON that %s measures", d.binarySize, len(m.binary), HeaderLength)
	}
	data := m.binary[:d.binarySize]
	m.binary = m.binary[d.binarySize:]
	return decodeBinary(typ.typ, d.shape, data)
}

// appendHead writes the members that a tensor and its description share, without the last brace.
func appendHead(dst []byte, name string, typ tensor.Type, shape tensor.Shape) []byte {
	dst = jsondoc.AppendString(append(dst, `{"name":`...), name)
	dst = append(append(dst, `,"datatype":"`...), Datatype(typ)...)
	return append(append(dst, `","shape":`...), shape.String()...)
}

// appendTensors writes a list of tensors. It returns the binary data of those that are wanted so.
func appendTensors(dst []byte, ts Tensors, list []Output) (text []byte, binary [][]byte) {
	dst = append(dst, '[')
	for i, o := range list {
		t := ts[o.Name]
		dst = appendHead(appendComma(dst, i), o.Name, t.Type(), t.Shape())
		if o.Binary {
			data := encodeBinary(t)
			binary = append(binary, data)
			dst = fmt.Appendf(dst, `,"parameters":{"binary_data_size":%d}}`, len(data))
			continue
		}
		dst = append(datatypeByType(t.Type()).write(append(dst, `,"data":`...), t), '}')
	}
	return append(dst, ']'), binary
}

// allOutputs lists every tensor by name.
func (ts Tensors) allOutputs(binary bool) []Output {
	list := make([]Output, 0, len(ts))
	for _, name := range ts.Names() {
		list = append(list, Output{name, binary})
	}
	return list
}
