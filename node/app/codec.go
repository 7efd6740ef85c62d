package app

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"

	"concordat/ledger/base/jsondoc"
)

// Codec converts keys or values to the bytes of a table. The codecs here write the same bytes as
// the converters of the npm package @microsoft/ccf-app, so that applications in Go and in
// JavaScript can share a ledger. The comments have their names there.
type Codec[T any] struct {
	Encode func(T) ([]byte, error)
	Decode func([]byte) (T, error)
}

// Codecs of texts, bytes and truth values.
var (
	String = Codec[string]{ // string
		func(s string) ([]byte, error) { return []byte(s), nil },
		func(b []byte) (string, error) { return string(b), nil },
	}
	Bytes = Codec[[]byte]{ // arrayBuffer, typedArray(Uint8Array)
		func(b []byte) ([]byte, error) { return b, nil },
		func(b []byte) ([]byte, error) { return bytes.Clone(b), nil },
	}
	Bool = Codec[bool]{ // bool
		func(v bool) ([]byte, error) {
			if v {
				return []byte{1}, nil
			}
			return []byte{0}, nil
		},
		func(b []byte) (bool, error) { return len(b) == 1 && b[0] == 1, checkLength(b, 1) },
	}
)

// Codecs of numbers: little-endian, as many bytes as the type has. Such keys are not sorted by
// value.
var (
	Uint8   = integerCodec[uint8](1)  // uint8
	Uint16  = integerCodec[uint16](2) // uint16
	Uint32  = integerCodec[uint32](4) // uint32
	Uint64  = integerCodec[uint64](8) // uint64, a BigInt in JavaScript
	Int8    = integerCodec[int8](1)   // int8
	Int16   = integerCodec[int16](2)  // int16
	Int32   = integerCodec[int32](4)  // int32
	Int64   = integerCodec[int64](8)  // int64, a BigInt in JavaScript
	Float32 = fixedWidthCodec(4, func(v float32) uint64 {
		return uint64(math.Float32bits(v))
	}, func(u uint64) float32 { return math.Float32frombits(uint32(u)) })
	Float64 = fixedWidthCodec(8, math.Float64bits, math.Float64frombits)
)

type integer interface {
	~uint8 | ~uint16 | ~uint32 | ~uint64 | ~int8 | ~int16 | ~int32 | ~int64
}

func integerCodec[T integer](width int) Codec[T] {
	return fixedWidthCodec(width,
		func(v T) uint64 { return uint64(v) },
		func(u uint64) T { return T(u) })
}

func fixedWidthCodec[T any](width int, to func(T) uint64, from func(uint64) T) Codec[T] {
	return Codec[T]{
		func(v T) ([]byte, error) {
			return binary.LittleEndian.AppendUint64(nil, to(v))[:width], nil
		},
		func(b []byte) (T, error) {
			var wide [8]byte
			copy(wide[:], b)
			return from(binary.LittleEndian.Uint64(wide[:])), checkLength(b, width)
		},
	}
}

func checkLength(b []byte, want int) error {
	if len(b) != want {
		return fmt.Errorf("%d bytes, want %d", len(b), want)
	}
	return nil
}

// JSONOf stores values as compact JSON, members of structs in the order of their fields: json<T>()
// in the npm package. A key must always have the same members in the same order.
func JSONOf[T any]() Codec[T] {
	return Codec[T]{
		func(v T) ([]byte, error) { return jsondoc.MarshalInOrder(v) },
		func(b []byte) (v T, err error) { return v, json.Unmarshal(b, &v) },
	}
}
