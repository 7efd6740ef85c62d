// inline.go rewrites protobuf. The numbers of fields are those of onnx.proto.

package pack

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"

	"concordat/js-apps/onnx"
)

// Bounds of a model with external data.
const (
	maxDepth   = 16 // of messages
	maxTensors = 1 << 16
	maxEntry   = 4096 // bytes of a key or a value of external_data
)

// messageKind is a type of message.
type messageKind int

const (
	modelProto messageKind = iota + 1
	graphProto
	nodeProto
	attributeProto
	tensorProto
)

// nestedFields has the fields of each kind of message that lead to tensors.
var nestedFields = [tensorProto]map[uint64]messageKind{
	modelProto:     {7: graphProto},
	graphProto:     {1: nodeProto, 5: tensorProto},
	nodeProto:      {5: attributeProto},
	attributeProto: {5: tensorProto, 6: graphProto},
}

// Fields of a TensorProto.
const (
	rawData      = 9
	externalData = 13
	dataLocation = 14
)

const delimited = 2 // a wire type

var errMalformed = errors.New("the file is not a whole ONNX model")

// inliner copies a model, with raw_data in place of external_data.
type inliner struct {
	model   *io.SectionReader
	open    func(location string) (*io.SectionReader, error)
	tensors int

	window []byte
	start  int64 // of the window
}

// inlineExternalData returns the pieces of the packed model. It leaves a malformed one for
// onnx.Load to refuse.
func inlineExternalData(
	model *io.SectionReader, open func(string) (*io.SectionReader, error),
) (sectionList, error) {
	in := &inliner{model: model, open: open, window: make([]byte, 0, 4*maxEntry)}
	parts, err := in.inlineMessage(wireField{end: model.Size()}, modelProto, 0)
	if parts == nil && err == nil || errors.Is(err, errMalformed) {
		return sectionList{model}, nil
	}
	return parts, err
}

// wireField is a field of a message, which begins at start. Its content is from at to end.
type wireField struct {
	number, wire, value uint64
	start, at, end      int64
}

// peek returns the bytes from at to end, at most maxEntry, until the next call.
func (in *inliner) peek(at, end int64) ([]byte, error) {
	if at < in.start || end > in.start+int64(len(in.window)) {
		n, err := in.model.ReadAt(in.window[:cap(in.window)], at)
		if in.start, in.window = at, in.window[:n]; int64(n) < end-at {
			return nil, err
		}
	}
	return in.window[at-in.start : end-in.start], nil
}

// readField reads the field at an offset in a message.
func (in *inliner) readField(at, end int64) (wireField, error) {
	b, err := in.peek(at, min(at+2*binary.MaxVarintLen64, end))
	if err != nil {
		return wireField{}, err
	}
	tag, n := binary.Uvarint(b)
	if n <= 0 {
		return wireField{}, errMalformed
	}
	f := wireField{number: tag >> 3, wire: tag & 7, start: at, at: at + int64(n)}
	var size uint64
	switch f.wire {
	case 0, delimited:
		f.value, n = binary.Uvarint(b[n:])
		if f.at += int64(n); f.wire == delimited {
			size = f.value
		}
	case 1:
		size = 8
	case 5:
		size = 4
	default:
		n = 0
	}
	if n <= 0 || f.number == 0 || size > uint64(end-f.at) {
		return f, errMalformed
	}
	f.end = f.at + int64(size)
	return f, nil
}

func (in *inliner) forEachField(message wireField, visit func(wireField) error) error {
	for at := message.at; at < message.end; {
		f, err := in.readField(at, message.end)
		if err == nil {
			err = visit(f)
		}
		if at = f.end; err != nil {
			return err
		}
	}
	return nil
}

func (in *inliner) originalRange(from, to int64) *io.SectionReader {
	return io.NewSectionReader(in.model, from, to-from)
}

// fieldHeader returns what precedes the content of a field.
func fieldHeader(number uint64, size int64) *io.SectionReader {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, number<<3|delimited), uint64(size))
	return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
}

// inlineMessage returns the new content of a message, or nil if it has no external data.
func (in *inliner) inlineMessage(m wireField, of messageKind,
	depth int) (parts sectionList, err error) {
	if depth > maxDepth {
		return nil, errMalformed
	}
	if of == tensorProto {
		return in.inlineTensor(m)
	}
	done := m.at
	err = in.forEachField(m, func(f wireField) error {
		if f.wire != delimited || nestedFields[of][f.number] == 0 {
			return nil
		}
		content, err := in.inlineMessage(f, nestedFields[of][f.number], depth+1)
		if content != nil {
			parts = append(parts, in.originalRange(done, f.start),
				fieldHeader(f.number, content.totalSize()))
			parts, done = append(parts, content...), f.end
		}
		return err
	})
	if parts == nil || err != nil {
		return nil, err
	}
	return append(parts, in.originalRange(done, m.end)), nil
}

// inlineTensor leaves out the fields about external data, and appends that data.
func (in *inliner) inlineTensor(m wireField) (parts sectionList, err error) {
	const maxFields = 8 // location, offset, length, checksum, basepath and data_location
	entries, external, done := map[string]string{}, false, m.at
	err = in.forEachField(m, func(f wireField) error {
		if f.number != externalData && f.number != dataLocation {
			return nil
		}
		if parts, done = append(parts, in.originalRange(done, f.start)), f.end; len(parts) >
			maxFields {
			return errMalformed
		}
		if f.number == dataLocation {
			external = f.value != 0
			return nil
		}
		return in.readEntry(f, entries)
	})
	if !external || err != nil {
		return nil, err
	}
	if in.tensors++; in.tensors > maxTensors {
		return nil, fmt.Errorf("more than %d tensors have external data", maxTensors)
	}
	data, err := in.openExternalData(entries)
	if err != nil {
		return nil, err
	}
	return append(parts, in.originalRange(done, m.end), fieldHeader(rawData, data.Size()),
		data), nil
}

// readEntry reads a key and its value.
func (in *inliner) readEntry(m wireField, entries map[string]string) error {
	var texts [3]string
	err := in.forEachField(m, func(f wireField) error {
		if f.number > 2 || f.end-f.at > maxEntry {
			return errMalformed
		}
		b, err := in.peek(f.at, f.end)
		texts[f.number] = string(b)
		return err
	})
	entries[texts[1]] = texts[2]
	return err
}

// openExternalData returns the bytes that the entries of a tensor name.
func (in *inliner) openExternalData(entries map[string]string) (*io.SectionReader, error) {
	file, err := in.open(entries["location"])
	if err != nil {
		return nil, err
	}
	number := func(key string, otherwise int64) int64 {
		if entries[key] == "" {
			return otherwise
		}
		n, err := strconv.ParseInt(entries[key], 10, 64)
		if err != nil {
			return -1
		}
		return n
	}
	offset := number("offset", 0)
	length := number("length", file.Size()-offset)
	switch {
	case offset < 0 || length < 0 || length > file.Size()-offset:
		return nil, fmt.Errorf("its external data %.80q is cut, or belongs to another model: export the model again", entries["location"])
	case length > onnx.MaxFileSize:
		return nil, errTooLarge
	}
	return io.NewSectionReader(file, offset, length), nil
}
