package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// tensorProto are the fields of a TensorProto.
type tensorProto struct {
	code        int64
	shape       tensor.Shape
	external    bool
	raw         *wireField // little-endian bytes
	numbers     []uint64   // the bits of each
	texts       []string
	sourceField uint64 // the number of the field that they came from
}

// parseConstant reads a TensorProto.
func parseConstant(message wireField) (name string, c *op.Constant) {
	r := message.r
	var e tensorProto
	r.reserveMemory(partSize)
	for f := range message.subfields() {
		switch f.number {
		case 1:
			e.shape = appendNumbers(e.shape, f, varint, func(bits uint64) int { return int(bits) })
		case 2:
			e.code = f.asInt()
		case 4, 5, 6, 7, 9, 10, 11:
			e.addElements(f)
		case 8:
			name = f.asString()
		case 3, 13:
			e.external = true
		case 14:
			e.external = e.external || f.asInt() != 0
		}
	}
	if r.err != nil {
		return "", nil
	}
	c, err := e.toConstant(r)
	if err != nil && name != "" {
		err = fmt.Errorf("the weights %.64q: %w", name, err)
	}
	r.fail(err)
	return name, c
}

const rawData = 9

// fieldByType is the field for the elements of each type, beside rawData.
var fieldByType = map[tensor.Type]uint64{
	tensor.Float32: 4, tensor.Int8: 5, tensor.Int16: 5, tensor.Int32: 5, tensor.Uint8: 5,
	tensor.Uint16: 5, tensor.Bool: 5, tensor.String: 6, tensor.Int64: 7, tensor.Float64: 10,
	tensor.Uint32: 11, tensor.Uint64: 11,
}

func (e *tensorProto) addElements(f wireField) {
	if e.raw != nil || e.sourceField != 0 && e.sourceField != f.number {
		f.r.fail(errors.New("weights have their elements in several places"))
	}
	wire := uint64(varint)
	if f.number == fieldByType[tensor.Float32] {
		wire = fixed32
	} else if f.number == fieldByType[tensor.Float64] {
		wire = fixed64
	}
	switch {
	case f.number == fieldByType[tensor.String]:
		e.texts = appendString(e.texts, f)
	case f.number == rawData || wire != varint && f.wire == delimited && e.sourceField == 0:
		f.checkWireType(delimited)
		e.raw = &f
	default:
		e.numbers = appendNumbers(e.numbers, f, wire, func(bits uint64) uint64 { return bits })
	}
	e.sourceField = f.number
}

var errExternal = errors.New("it has external data: make one file with `concordat model pack`, or export with external_data=False")

// widenFloat16 widens elements of that type. Outside rawData, each has its bits in an integer.
func (e *tensorProto) widenFloat16(r *wireReader) (*op.Constant, error) {
	switch e.sourceField {
	case rawData:
		return op.NewFloat16FileConstant(r.budget, e.shape, r.file, e.raw.at, e.raw.end-e.raw.at)
	case 0, fieldByType[tensor.Uint16]:
	default:
		return nil, errors.New("the elements are not float16")
	}
	for i, bits := range e.numbers {
		e.numbers[i] = uint64(math.Float32bits(kernel.FromFloat16(uint16(bits))))
	}
	t, err := e.toTensor(r, tensor.Float32)
	if err != nil {
		return nil, err
	}
	return op.NewMemoryConstant(r.budget, t)
}

func (e *tensorProto) toConstant(r *wireReader) (*op.Constant, error) {
	typ, err := r.elementType(e.code)
	switch {
	case e.external:
		return nil, errExternal
	case err != nil:
		return nil, err
	case e.code == op.Float16:
		return e.widenFloat16(r)
	case e.sourceField != 0 && e.sourceField != rawData && e.sourceField != fieldByType[typ]:
		return nil, fmt.Errorf("the elements are not %s", typ)
	case e.raw != nil:
		return op.NewFileConstant(r.budget, typ, e.shape, r.file, e.raw.at, e.raw.end-e.raw.at)
	}
	t, err := e.toTensor(r, typ)
	if err != nil {
		return nil, err
	}
	return op.NewMemoryConstant(r.budget, t)
}

func (e *tensorProto) toTensor(r *wireReader, typ tensor.Type) (*tensor.Tensor, error) {
	if typ == tensor.String {
		return tensor.New(e.shape, e.texts)
	}
	size := len(e.numbers) * typ.Size()
	if !r.reserveMemory(int64(size)) {
		return nil, r.err
	}
	data := make([]byte, size+8)
	for i, bits := range e.numbers {
		binary.LittleEndian.PutUint64(data[i*typ.Size():], bits)
	}
	return tensor.FromBytes(typ, e.shape, data[:size])
}
