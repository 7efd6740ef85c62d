// Package onnxtest writes ONNX files for tests. It checks nothing, so it writes bad ones too.
package onnxtest

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"concordat/js-apps/onnx/tensor"
)

// Model is a model, or the graph in an attribute.
type Model struct {
	Opset   int // 0 is 21
	MLOpset int // 0 is 3
	Inputs  []Port
	Outputs []Port
	Weights map[string]*tensor.Tensor
	Nodes   []Node
}

// Port is an input or output. Type and Shape may be left out; -1 is a size that varies.
type Port struct {
	Name  string
	Type  tensor.Type
	Shape tensor.Shape
}

// Node is a node of a graph.
type Node struct {
	Op      string // with its domain, if any: "ai.onnx.ml.Scaler"
	In, Out string // names with spaces between; "-" for one that is left out
	// Attrs are of the types int, float32, float64, string, []int, []int64, []float32, []string,
	// *tensor.Tensor and Model.
	Attrs map[string]any
}

// Message is an encoded protobuf message.
type Message []byte

// Int appends an integer field.
func (m Message) Int(number int, v int64) Message {
	return binary.AppendUvarint(binary.AppendUvarint(m, uint64(number<<3)), uint64(v))
}

// Bytes appends a field that is a string, bytes or a message.
func (m Message) Bytes(number int, b []byte) Message {
	m = binary.AppendUvarint(m, uint64(number<<3|2))
	return append(binary.AppendUvarint(m, uint64(len(b))), b...)
}

func (m Message) appendString(number int, s string) Message { return m.Bytes(number, []byte(s)) }

func (m Message) appendFloat(number int, v float32) Message {
	return binary.LittleEndian.AppendUint32(append(m, byte(number<<3|5)), math.Float32bits(v))
}

// Bytes returns the file.
func (m Model) Bytes() []byte { return m.File(m.Graph()) }

// File returns a file with the model's opsets and any graph.
func (m Model) File(graph Message) []byte {
	file := Message{}.Int(1, 10).Bytes(7, graph).
		Bytes(8, Message{}.Int(2, int64(cmp.Or(m.Opset, 21)))).
		Bytes(8, Message{}.appendString(1, "ai.onnx.ml").Int(2, int64(cmp.Or(m.MLOpset, 3))))
	const microsoft = "com.microsoft"
	inDomain := func(n Node) bool { return strings.HasPrefix(n.Op, microsoft) }
	if slices.ContainsFunc(m.Nodes, inDomain) {
		file = file.Bytes(8, Message{}.appendString(1, microsoft).Int(2, 1))
	}
	return file
}

// Graph returns the GraphProto.
func (m Model) Graph() Message {
	g := Message{}.appendString(2, "test")
	for _, n := range m.Nodes {
		g = g.Bytes(1, n.encode())
	}
	for _, name := range slices.Sorted(maps.Keys(m.Weights)) {
		g = g.Bytes(5, encodeTensor(m.Weights[name]).appendString(8, name))
	}
	for _, p := range m.Inputs {
		g = g.Bytes(11, p.encode())
	}
	for _, p := range m.Outputs {
		g = g.Bytes(12, p.encode())
	}
	return g
}

func (p Port) encode() Message {
	typ := Message{}.Int(1, int64(p.Type))
	if p.Shape != nil {
		var shape Message
		for _, d := range p.Shape {
			if d == -1 {
				shape = shape.Bytes(1, nil)
			} else {
				shape = shape.Bytes(1, Message{}.Int(1, int64(d)))
			}
		}
		typ = typ.Bytes(2, shape)
	}
	return Message{}.appendString(1, p.Name).Bytes(2, Message{}.Bytes(1, typ))
}

func (n Node) encode() (m Message) {
	for number, names := range []string{1: n.In, 2: n.Out} {
		for name := range strings.FieldsSeq(names) {
			m = m.appendString(number, strings.TrimPrefix(name, "-"))
		}
	}
	dot := strings.LastIndex(n.Op, ".")
	m = m.appendString(4, n.Op[dot+1:]).appendString(7, n.Op[:max(dot, 0)])
	for _, name := range slices.Sorted(maps.Keys(n.Attrs)) {
		m = m.Bytes(5, encodeAttribute(n.Attrs[name]).appendString(1, name))
	}
	return m
}

func encodeAttribute(value any) (m Message) {
	const kind = 20
	switch v := value.(type) {
	case float32:
		return m.Int(kind, 1).appendFloat(2, v)
	case float64:
		return m.Int(kind, 1).appendFloat(2, float32(v))
	case int:
		return m.Int(kind, 2).Int(3, int64(v))
	case string:
		return m.Int(kind, 3).appendString(4, v)
	case *tensor.Tensor:
		return m.Int(kind, 4).Bytes(5, encodeTensor(v))
	case Model:
		return m.Int(kind, 5).Bytes(6, v.Graph())
	case []float32:
		return appendRepeated(m.Int(kind, 6), 7, v, Message.appendFloat)
	case []int64:
		return appendRepeated(m.Int(kind, 7), 8, v, Message.Int)
	case []int:
		return appendRepeated(m.Int(kind, 7), 8, v, Message.appendInt)
	case []string:
		return appendRepeated(m.Int(kind, 8), 9, v, Message.appendString)
	}
	panic(fmt.Sprintf("onnxtest: an attribute cannot be a %T", value))
}

func (m Message) appendInt(number, v int) Message { return m.Int(number, int64(v)) }

func appendRepeated[T any](m Message, number int, list []T, add func(Message, int,
	T) Message) Message {
	for _, v := range list {
		m = add(m, number, v)
	}
	return m
}

func encodeTensor(t *tensor.Tensor) Message {
	m := appendRepeated(nil, 1, t.Shape(), Message.appendInt).Int(2, int64(t.Type()))
	if t.Type() == tensor.String {
		return appendRepeated(m, 6, tensor.Data[string](t), Message.appendString)
	}
	return m.Bytes(9, t.Bytes())
}
