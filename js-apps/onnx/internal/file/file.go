// Package file reads ONNX files. It counts all that it allocates against a budget first, and leaves
// weights in the file. The numbers of fields are those of onnx.proto.
package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// Model is the content of a file.
type Model struct {
	Graph  *op.Source
	Opsets map[string]int // of the domains that have operators here
	// Float16 is true if a tensor has that type. Graph has float32 in its place.
	Float16 bool
	// LongestText is the length of the longest string in an attribute or in weights.
	LongestText int
	// Parsed is the part of the budget that is free again once Graph is no longer referred to.
	Parsed int64
}

const (
	maxDepth = 3   // of graphs in attributes
	partSize = 256 // about the memory of a node, a value or an attribute until it is compiled
)

// Read reads a model of size bytes. Its constants read from file on demand.
func Read(ctx context.Context, file io.ReaderAt, size int64, budget *op.Budget) (*Model, error) {
	r := &wireReader{ctx: ctx, file: file, size: size, budget: budget}
	r.window = make([]byte, 0, windowSize)
	m := &Model{Opsets: map[string]int{}}
	for f := range (wireField{r: r, wire: delimited, end: size}).subfields() {
		switch f.number {
		case 7:
			if m.Graph != nil { // other readers would merge the two
				r.fail(errors.New("the file has two graphs"))
			}
			m.Graph = parseGraph(f, 0)
		case 8:
			m.parseOpset(f)
		}
	}
	m.Float16, m.LongestText = r.float16, r.longestText
	if m.Parsed = r.parsed; m.Graph == nil {
		r.fail(errMalformed)
	}
	return m, r.err
}

// parseOpset reads an import. Exporters write some twice, and some that no node uses.
func (m *Model) parseOpset(message wireField) {
	name, version := op.Standard, 0
	for f := range message.subfields() {
		switch f.number {
		case 1:
			name = parseDomain(f)
		case 2:
			version = int(f.asInt())
		}
	}
	if name == op.Standard || name == op.ML || name == op.Microsoft {
		m.Opsets[name] = max(m.Opsets[name], version)
	}
}

func parseDomain(f wireField) string {
	if name := f.asString(); name != "ai.onnx" {
		return name
	}
	return op.Standard
}

func parseGraph(message wireField, depth int) *op.Source {
	r, s := message.r, &op.Source{Constants: map[string]*op.Constant{}}
	if depth > maxDepth {
		r.fail(fmt.Errorf("graphs are nested more than %d deep", maxDepth))
	}
	for f := range message.subfields() {
		switch f.number {
		case 1:
			s.Nodes = appendCounted(r, s.Nodes, 2*partSize, parseNode(f, depth))
		case 5:
			name, c := parseConstant(f)
			if name == "" || s.Constants[name] != nil {
				r.fail(fmt.Errorf("the name of the weights %.64q is empty or not unique", name))
			}
			s.Constants[name] = c
		case 11:
			s.Inputs = appendCounted(r, s.Inputs, partSize, parsePort(f, false))
		case 12:
			s.Outputs = appendCounted(r, s.Outputs, partSize, parsePort(f, true))
		case 15:
			r.fail(errors.New("sparse weights are not supported"))
		}
	}
	// Old files list their weights among the inputs.
	s.Inputs = slices.DeleteFunc(s.Inputs, func(p op.Port) bool {
		return s.Constants[p.Name] != nil
	})
	return s
}

func parseNode(message wireField, depth int) *op.SourceNode {
	n := &op.SourceNode{}
	for f := range message.subfields() {
		switch f.number {
		case 1:
			n.Inputs = appendCounted(f.r, n.Inputs, 64, f.asString())
		case 2:
			n.Outputs = appendCounted(f.r, n.Outputs, partSize/2, f.asString())
		case 3:
			n.Name = f.asString()
		case 4:
			n.Op = f.asString()
		case 5:
			name, value := parseAttribute(f, depth)
			if n.Attrs == nil {
				n.Attrs = map[string]any{}
			}
			if n.Attrs[name] != nil {
				f.r.fail(fmt.Errorf("a node has the attribute %.64q twice", name))
			}
			n.Attrs[name] = value
		case 7:
			n.Domain = parseDomain(f)
		}
	}
	return n
}

// unsupportedAttrValue is an attribute of a type that no operator here takes.
type unsupportedAttrValue struct{}

func parseAttribute(message wireField, depth int) (name string, value any) {
	message.r.reserveMemory(partSize)
	var (
		kind   int64
		floats = []float32{}
		ints   = []int64{}
		texts  = []string{}
	)
	// By AttributeType. A writer may leave out a value that is zero.
	values := [...]any{
		unsupportedAttrValue{}, float32(0), int64(0), "", unsupportedAttrValue{},
		unsupportedAttrValue{},
		nil, nil, nil,
	}
	for f := range message.subfields() {
		switch f.number {
		case 1:
			name = f.asString()
		case 2:
			values[1] = f.asFloat()
		case 3:
			values[2] = f.asInt()
		case 4:
			values[3] = f.asStringValue()
		case 5:
			_, values[4] = parseConstant(f)
		case 6:
			values[5] = parseGraph(f, depth+1)
		case 7:
			floats = appendNumbers(floats, f, fixed32, toFloat32)
		case 8:
			ints = appendNumbers(ints, f, varint, toInt64)
		case 9:
			texts = appendString(texts, f)
		case 20:
			kind = f.asInt()
		}
	}
	values[6], values[7], values[8] = floats, ints, texts
	if kind < 0 || kind >= int64(len(values)) {
		kind = 0
	}
	return name, values[kind]
}

// parsePort reads a ValueInfoProto. The type of an output that is no tensor stays open: ZipMap's
// list of maps is a tensor here, and no other operator gives such a thing.
func parsePort(message wireField, output bool) (p op.Port) {
	var err error
	for f := range message.subfields() {
		switch f.number {
		case 1:
			p.Name = f.asString()
		case 2:
			for kind := range f.subfields() {
				if kind.number == 1 {
					p.Type, p.Shape, err = parseTensorType(kind)
				} else if !output && kind.number != 6 { // 6 is a remark
					err = errors.New("inputs must be tensors")
				}
			}
		}
	}
	if err != nil {
		message.r.fail(fmt.Errorf("%.64q: %w", p.Name, err))
	}
	return p
}

func parseTensorType(message wireField) (typ tensor.Type, shape tensor.Shape, err error) {
	var code int64
	for f := range message.subfields() {
		switch f.number {
		case 1:
			code = f.asInt()
		case 2:
			shape = parseShape(f)
		}
	}
	least := slices.Clone(shape)
	for i, d := range least {
		least[i] = max(d, 1)
	}
	if _, err = least.Len(); err == nil && code != 0 {
		typ, err = message.r.elementType(code)
	}
	return typ, shape, err
}

func parseShape(message wireField) tensor.Shape {
	shape := tensor.Shape{}
	for dimension := range message.subfields() {
		size := -1
		for f := range dimension.subfields() {
			if f.number == 1 {
				size = max(int(f.asInt()), -1)
			}
		}
		shape = appendCounted(message.r, shape, 8, size)
	}
	return shape
}
