package file

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"math"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var errMalformed = errors.New("the file is not a whole ONNX model")

// wireReader reads protobuf through a window. It keeps its first error, after which every message
// is empty and every value zero.
type wireReader struct {
	ctx    context.Context
	file   io.ReaderAt
	size   int64
	window []byte
	start  int64 // of the window
	budget *op.Budget
	parsed int64 // bytes in budget that are garbage once the model is compiled
	err    error

	float16     bool // a tensor has that type
	longestText int  // of the attributes and the weights
}

const windowSize = 16 << 10

func (r *wireReader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

// reserveMemory counts memory before it is allocated.
func (r *wireReader) reserveMemory(bytes int64) bool {
	if r.fail(r.budget.Reserve(bytes)); r.err == nil {
		r.parsed += bytes
	}
	return r.err == nil
}

// peek returns the bytes from at to end, which are at most windowSize, until the next call.
func (r *wireReader) peek(at, end int64) []byte {
	if r.err == nil && (at < r.start || end > r.start+int64(len(r.window))) {
		r.start, r.window = at, r.window[:min(windowSize, r.size-at)]
		r.readFull(r.window, at)
	}
	if r.err != nil {
		return nil
	}
	return r.window[at-r.start : end-r.start]
}

func (r *wireReader) readFull(into []byte, at int64) {
	if r.fail(r.ctx.Err()); r.err != nil || len(into) == 0 {
		return
	}
	if n, err := r.file.ReadAt(into, at); n < len(into) {
		r.fail(err)
		r.fail(io.ErrUnexpectedEOF)
	}
}

// The wire types of protobuf.
const (
	varint    = 0
	fixed64   = 1
	delimited = 2
	fixed32   = 5
)

// wireField is a field of a message: a number in bits, or the bytes from at to end.
type wireField struct {
	r       *wireReader
	number  uint64
	wire    uint64
	bits    uint64
	at, end int64
}

// nextNumber takes a number of a wire type from the front of the field's bytes.
func (f *wireField) nextNumber(wire uint64) (v uint64) {
	b, n := f.r.peek(f.at, min(f.at+binary.MaxVarintLen64, f.end)), 0
	switch {
	case wire == varint || wire == delimited:
		v, n = binary.Uvarint(b)
	case wire == fixed32 && len(b) >= 4:
		v, n = uint64(binary.LittleEndian.Uint32(b)), 4
	case wire == fixed64 && len(b) >= 8:
		v, n = binary.LittleEndian.Uint64(b), 8
	}
	if n <= 0 {
		f.r.fail(errMalformed)
		return 0
	}
	f.at += int64(n)
	return v
}

func (f wireField) checkWireType(wire uint64) bool {
	if f.wire != wire {
		f.r.fail(errMalformed)
	}
	return f.r.err == nil
}

// subfields returns the fields of a message.
func (f wireField) subfields() iter.Seq[wireField] {
	return func(yield func(wireField) bool) {
		for rest := f; rest.checkWireType(delimited) && rest.at < rest.end; {
			tag := rest.nextNumber(varint)
			g := wireField{r: f.r, number: tag >> 3, wire: tag & 7, bits: rest.nextNumber(tag & 7)}
			if g.number == 0 || g.wire == delimited && g.bits > uint64(rest.end-rest.at) {
				f.r.fail(errMalformed)
			} else if g.wire == delimited {
				g.at, g.end = rest.at, rest.at+int64(g.bits)
				rest.at = g.end
			}
			if f.r.err != nil || !yield(g) {
				return
			}
		}
	}
}

func (f wireField) asInt() int64 {
	f.checkWireType(varint)
	return int64(f.bits)
}

func (f wireField) asFloat() float32 {
	f.checkWireType(fixed32)
	return toFloat32(f.bits)
}

func toFloat32(bits uint64) float32 { return math.Float32frombits(uint32(bits)) }
func toInt64(bits uint64) int64     { return int64(bits) }

func (f wireField) asString() string {
	size := f.end - f.at
	if !f.checkWireType(delimited) || size == 0 || !f.r.reserveMemory(size) {
		return ""
	}
	if size <= windowSize {
		return string(f.r.peek(f.at, f.end))
	}
	if !f.r.reserveMemory(size) {
		return ""
	}
	b := make([]byte, size)
	f.r.readFull(b, f.at)
	return string(b)
}

// appendCounted appends to a list, and counts the memory by which it grows. An element has size
// bytes.
func appendCounted[T any](r *wireReader, list []T, size int64, v T) []T {
	if len(list) < cap(list) {
		return append(list, v)
	}
	more := len(list)/2 + 2
	if !r.reserveMemory(int64(more) * size) {
		return list
	}
	return append(append(make([]T, 0, len(list)+more), list...), v)
}

// asStringValue is asString for a string that the model may give or compare with, and not for a
// name.
func (f wireField) asStringValue() string {
	text := f.asString()
	f.r.longestText = max(f.r.longestText, len(text))
	return text
}

func appendString(list []string, f wireField) []string {
	return appendCounted(f.r, list, 16, f.asStringValue())
}

// elementType returns the type in which elements with a number of ONNX are computed.
func (r *wireReader) elementType(number int64) (tensor.Type, error) {
	if number == op.Float16 {
		r.float16 = true
		return tensor.Float32, nil
	}
	return op.ElementType(number)
}

// appendNumbers appends the numbers of a repeated field, which may be packed.
func appendNumbers[T any](list []T, f wireField, wire uint64, convert func(uint64) T) []T {
	size := int64(8)
	if wire == fixed32 {
		size = 4
	}
	if f.wire != delimited && f.checkWireType(wire) {
		return appendCounted(f.r, list, size, convert(f.bits))
	}
	for f.at < f.end && f.r.err == nil {
		list = appendCounted(f.r, list, size, convert(f.nextNumber(wire)))
	}
	return list
}
