package tensor

import "strconv"

// Type is the type of a tensor's elements. The numbers are those of ONNX.
type Type uint8

// The types of elements.
const (
	Float32 Type = 1
	Uint8   Type = 2
	Int8    Type = 3
	Uint16  Type = 4
	Int16   Type = 5
	Int32   Type = 6
	Int64   Type = 7
	String  Type = 8
	Bool    Type = 9
	Float64 Type = 11
	Uint32  Type = 12
	Uint64  Type = 13
)

var types = [...]struct {
	name string
	size int
}{
	Float32: {"float32", 4}, Float64: {"float64", 8}, String: {"string", 16}, Bool: {"bool", 1},
	Int8: {"int8", 1}, Int16: {"int16", 2}, Int32: {"int32", 4}, Int64: {"int64", 8},
	Uint8: {"uint8", 1}, Uint16: {"uint16", 2}, Uint32: {"uint32", 4}, Uint64: {"uint64", 8},
}

// Valid reports whether t is one of the types above.
func (t Type) Valid() bool { return t.Size() > 0 }

// Size returns the bytes of an element in memory, for a string without its text.
func (t Type) Size() int {
	if int(t) >= len(types) {
		return 0
	}
	return types[t].size
}

// IsFloat reports whether t is Float32 or Float64.
func (t Type) IsFloat() bool { return t == Float32 || t == Float64 }

// String returns the type's name in Go.
func (t Type) String() string {
	if !t.Valid() {
		return "type " + strconv.Itoa(int(t))
	}
	return types[t].name
}

// Float is a Go type of floating-point elements.
type Float interface{ float32 | float64 }

// Integer is a Go type of integer elements.
type Integer interface {
	int8 | int16 | int32 | int64 | uint8 | uint16 | uint32 | uint64
}

// Number is a Go type of elements with arithmetic.
type Number interface{ Float | Integer }

// Element is a Go type of elements.
type Element interface{ Number | bool | string }

// TypeOf returns the Type of a Go type.
func TypeOf[T Element]() Type {
	switch any((*T)(nil)).(type) {
	case *float32:
		return Float32
	case *float64:
		return Float64
	case *int8:
		return Int8
	case *int16:
		return Int16
	case *int32:
		return Int32
	case *int64:
		return Int64
	case *uint8:
		return Uint8
	case *uint16:
		return Uint16
	case *uint32:
		return Uint32
	case *uint64:
		return Uint64
	case *bool:
		return Bool
	}
	return String
}
