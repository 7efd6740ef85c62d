package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/base/jsondoc"
)

// datatype is a type of the protocol, with its elements in JSON.
type datatype struct {
	name  string
	typ   tensor.Type
	read  func(s *jsonScanner, shape tensor.Shape) (*tensor.Tensor, error)
	write func(dst []byte, t *tensor.Tensor) []byte
}

var datatypes = []datatype{
	newDatatype("FP32", parseFloat[float32], appendFloat), newDatatype("FP64", parseFloat[float64],
		appendFloat),
	newDatatype("INT8", parseInt[int8], appendInt),
	newDatatype("INT16", parseInt[int16], appendInt),
	newDatatype("INT32", parseInt[int32], appendInt),
	newDatatype("INT64", parseInt[int64], appendInt),
	newDatatype("UINT8", parseUint[uint8], appendUint), newDatatype("UINT16", parseUint[uint16],
		appendUint),
	newDatatype("UINT32", parseUint[uint32], appendUint), newDatatype("UINT64", parseUint[uint64],
		appendUint),
	newDatatype("BOOL", (*jsonScanner).scanBool, strconv.AppendBool),
	newDatatype("BYTES", (*jsonScanner).scanString, jsondoc.AppendString),
}

func datatypeByName(name string) (*datatype, error) {
	var names []string
	for i := range datatypes {
		if datatypes[i].name == name {
			return &datatypes[i], nil
		}
		names = append(names, datatypes[i].name)
	}
	return nil, fmt.Errorf("the datatype is %s: want one of %s", quoteName(name),
		strings.Join(names, ", "))
}

// datatypeByType returns that of a type that a tensor can have.
func datatypeByType(typ tensor.Type) *datatype {
	for i := range datatypes {
		if datatypes[i].typ == typ {
			return &datatypes[i]
		}
	}
	panic("the protocol has no datatype for " + typ.String())
}

// Datatype returns the protocol's name for a type.
func Datatype(typ tensor.Type) string { return datatypeByType(typ).name }

// newDatatype makes a datatype from the functions for one element.
func newDatatype[T tensor.Element](name string, read func(*jsonScanner) T,
	write func([]byte, T) []byte) datatype {
	return datatype{
		name: name, typ: tensor.TypeOf[T](),
		read: func(s *jsonScanner, shape tensor.Shape) (*tensor.Tensor, error) {
			return parseElements(s, shape, read)
		},
		write: func(dst []byte, t *tensor.Tensor) []byte {
			dst = append(dst, '[')
			for i, v := range tensor.Data[T](t) {
				dst = write(appendComma(dst, i), v)
			}
			return append(dst, ']')
		},
	}
}

func appendComma(dst []byte, i int) []byte {
	if i > 0 {
		return append(dst, ',')
	}
	return dst
}

// parseElements reads a flat list, or lists that are nested as the shape says. It allocates for no
// more elements than the text can hold.
func parseElements[T tensor.Element](s *jsonScanner, shape tensor.Shape,
	read func(*jsonScanner) T) (*tensor.Tensor, error) {
	data := make([]T, 0, min(shape.Product(), len(s.remainingBytes())/2))
	sizes := shape
	if ahead := *s; !ahead.acceptByte('[') || ahead.peek() != '[' || len(shape) == 0 {
		sizes = tensor.Shape{shape.Product()}
	}
	var level func(sizes tensor.Shape)
	level = func(sizes tensor.Shape) {
		n := 0
		s.scanList(func() {
			switch n++; {
			case n > sizes[0]:
				s.skipValue(0)
			case len(sizes) > 1:
				level(sizes[1:])
			default:
				data = append(data, read(s))
			}
		})
		if n != sizes[0] {
			s.fail("a list of the data has %d items: the shape %s needs %d", n, shape, sizes[0])
		}
	}
	if level(sizes); s.err != nil {
		return nil, s.err
	}
	return tensor.New(shape, data)
}

func bitSize[T tensor.Number]() int { return 8 * tensor.TypeOf[T]().Size() }

// parseFloat reads a number, or one of the three words that JSON has no number for, in quotes or
// not.
func parseFloat[T tensor.Float](s *jsonScanner) T {
	var w []byte
	if s.peek() == '"' {
		w = s.scanQuoted()
	} else {
		w = s.scanLiteral()
	}
	switch string(w) {
	case `NaN`, `"NaN"`:
		return T(math.NaN())
	case `null`:
		if s.nullIsNaN {
			return T(math.NaN())
		}
	case `Infinity`, `"Infinity"`:
		return T(math.Inf(1))
	case `-Infinity`, `"-Infinity"`:
		return T(math.Inf(-1))
	}
	v, err := strconv.ParseFloat(string(w), bitSize[T]())
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		s.rejectLiteral(w, "a number that fits the datatype")
	}
	return T(v)
}

func parseInt[T int8 | int16 | int32 | int64](s *jsonScanner) T {
	w := s.scanLiteral()
	v, err := strconv.ParseInt(string(w), 10, bitSize[T]())
	if err != nil {
		s.rejectLiteral(w, "a whole number that fits the datatype")
	}
	return T(v)
}

func parseUint[T uint8 | uint16 | uint32 | uint64](s *jsonScanner) T {
	w := s.scanLiteral()
	v, err := strconv.ParseUint(string(w), 10, bitSize[T]())
	if err != nil {
		s.rejectLiteral(w, "a whole number that fits the datatype")
	}
	return T(v)
}

// appendFloat writes the shortest text that gives the same bits again.
func appendFloat[T tensor.Float](dst []byte, v T) []byte {
	switch f := float64(v); {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	case f == 0 && math.Signbit(f):
		return append(dst, "-0.0"...) // Python reads -0 as an integer, which has no sign
	default:
		return strconv.AppendFloat(dst, f, 'g', -1, bitSize[T]())
	}
}

func appendInt[T tensor.Integer](dst []byte, v T) []byte {
	return strconv.AppendInt(dst, int64(v), 10)
}

func appendUint[T tensor.Integer](dst []byte, v T) []byte {
	return strconv.AppendUint(dst, uint64(v), 10)
}

// lengthSize is the size of the length before each string of the binary form.
const lengthSize = 4

var errStrings = errors.New("the binary data must be the strings of the shape, " +
	"each in UTF-8 after its length in four bytes")

// decodeBinary reads the binary form of a tensor.
func decodeBinary(typ tensor.Type, shape tensor.Shape, data []byte) (*tensor.Tensor, error) {
	if typ != tensor.String {
		return tensor.FromBytes(typ, shape, data)
	}
	if shape.Product() > len(data)/lengthSize {
		return nil, errStrings
	}
	texts := make([]string, shape.Product())
	for i := range texts {
		if len(data) < lengthSize {
			return nil, errStrings
		}
		n, rest := uint64(binary.LittleEndian.Uint32(data)), data[lengthSize:]
		if n > uint64(len(rest)) || !utf8.Valid(rest[:n]) {
			return nil, errStrings
		}
		texts[i], data = string(rest[:n]), rest[n:]
	}
	if len(data) > 0 {
		return nil, errStrings
	}
	return tensor.New(shape, texts)
}

// encodeBinary returns the binary form of a tensor, which may share its memory.
func encodeBinary(t *tensor.Tensor) []byte {
	data := t.Bytes()
	for _, text := range tensor.Data[string](t) {
		data = append(binary.LittleEndian.AppendUint32(data, uint32(len(text))), text...)
	}
	return data
}
