// Package tensor has the arrays that models take and give: a type, a shape, and elements in
// row-major order. The constructors see to it that the three agree, so no reader checks it again.
package tensor

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unsafe"
)

// Limits of every shape.
const (
	MaxRank = 16
	MaxLen  = math.MaxInt32
)

// ErrTooLarge is the error of a shape beyond MaxRank or MaxLen.
var ErrTooLarge = errors.New("too large")

// Shape is the size of each dimension. A scalar has none.
type Shape []int

// Len returns the number of elements. It refuses negative sizes, and shapes whose sizes other
// than 0 multiply to more than MaxLen: no product of a tensor's sizes can overflow.
func (s Shape) Len() (int, error) {
	if len(s) > MaxRank {
		return 0, fmt.Errorf("a shape of %d dimensions is %w: at most %d", len(s), ErrTooLarge,
			MaxRank)
	}
	product := 1
	for _, d := range s {
		if d < 0 {
			return 0, fmt.Errorf("the shape %s has a negative size", s.String())
		}
		if d > MaxLen || int64(product)*int64(d) > MaxLen {
			return 0, fmt.Errorf("the shape %s is %w: at most %d elements", s.String(),
				ErrTooLarge, MaxLen)
		}
		product *= max(d, 1)
	}
	return s.Product(), nil
}

// Product multiplies the sizes without a check. It is for parts of the shape of a tensor.
func (s Shape) Product() int {
	n := 1
	for _, d := range s {
		n *= d
	}
	return n
}

// String returns the shape as in JSON. It cuts a list that is too long for a shape, which may be
// the elements of weights on their way into an error.
func (s Shape) String() string {
	sizes := make([]string, min(len(s), MaxRank))
	for i := range sizes {
		sizes[i] = strconv.Itoa(s[i])
	}
	if len(s) > MaxRank {
		sizes = append(sizes, "...")
	}
	return "[" + strings.Join(sizes, ",") + "]"
}

// Tensor is an array of one type. Its type and shape never change; its elements are written only
// by the one who made it.
type Tensor struct {
	typ   Type
	len   int
	shape Shape
	data  unsafe.Pointer // len elements of typ
	small [4]int         // holds most shapes, which saves an allocation
}

func wrapMemory(typ Type, shape Shape, n int, data unsafe.Pointer) *Tensor {
	t := &Tensor{typ: typ, len: n, data: data}
	t.shape = slices.Clip(append(t.small[:0], shape...))
	return t
}

// New returns a tensor whose elements are data, which it does not copy.
func New[T Element](shape Shape, data []T) (*Tensor, error) {
	if err := checkElementCount(shape, len(data)); err != nil {
		return nil, err
	}
	return wrapMemory(TypeOf[T](), shape, len(data), unsafe.Pointer(unsafe.SliceData(data))), nil
}

func checkElementCount(shape Shape, elements int) error {
	n, err := shape.Len()
	if err == nil && n != elements {
		err = fmt.Errorf("the shape %s has %d elements, not %d", shape.String(), n, elements)
	}
	return err
}

// Scalar returns a tensor without dimensions.
func Scalar[T Element](v T) *Tensor { return wrapMemory(TypeOf[T](), nil, 1, unsafe.Pointer(&v)) }

// Vector returns a tensor of one dimension whose elements are data.
func Vector[T Element](data ...T) *Tensor {
	return wrapMemory(TypeOf[T](), Shape{len(data)}, len(data),
		unsafe.Pointer(unsafe.SliceData(data)))
}

// Size returns the bytes that the elements of such a tensor take.
func Size(typ Type, shape Shape) (int64, error) {
	if !typ.Valid() {
		return 0, fmt.Errorf("elements of %s are not supported", typ)
	}
	n, err := shape.Len()
	return int64(n) * int64(typ.Size()), err
}

// Zeros returns a tensor of zeros. The caller bounds its Size first.
func Zeros(typ Type, shape Shape) (*Tensor, error) {
	size, err := Size(typ, shape)
	if err != nil {
		return nil, err
	}
	if typ == String {
		return New(shape, make([]string, shape.Product()))
	}
	return Over(typ, shape, make([]uint64, (size+7)/8))
}

// Over returns a tensor of numbers or booleans that lies at the start of memory.
func Over(typ Type, shape Shape, memory []uint64) (*Tensor, error) {
	size, err := Size(typ, shape)
	if err != nil {
		return nil, err
	}
	if typ == String || size > 8*int64(len(memory)) {
		return nil, fmt.Errorf("%s %s does not fit its memory", typ, shape.String())
	}
	return wrapMemory(typ, shape, shape.Product(), unsafe.Pointer(unsafe.SliceData(memory))), nil
}

// FromBytes returns a tensor with a copy of little-endian numbers, or of booleans as 0 and 1.
func FromBytes(typ Type, shape Shape, data []byte) (*Tensor, error) {
	size, err := Size(typ, shape)
	switch {
	case err != nil:
		return nil, err
	case typ == String:
		return nil, errors.New("strings have no fixed size")
	case size != int64(len(data)):
		return nil, fmt.Errorf("%s %s takes %d bytes, not %d", typ, shape.String(), size, len(data))
	case typ == Bool && len(data) > 0 && slices.Max(data) > 1:
		return nil, errors.New("a boolean is the byte 0 or 1")
	}
	t, err := Zeros(typ, shape)
	if err == nil {
		copy(t.Bytes(), data)
	}
	return t, err
}

// Type returns the type of the elements.
func (t *Tensor) Type() Type { return t.typ }

// Shape returns the shape, which the caller must not change.
func (t *Tensor) Shape() Shape { return t.shape }

// Rank returns the number of dimensions.
func (t *Tensor) Rank() int { return len(t.shape) }

// Len returns the number of elements.
func (t *Tensor) Len() int { return t.len }

// Size returns the bytes that the elements take, with the texts of strings.
func (t *Tensor) Size() int64 {
	size := int64(t.len) * int64(t.typ.Size())
	for _, s := range Data[string](t) {
		size += int64(len(s))
	}
	return size
}

// String returns type and shape. It leaves out the elements, which are confidential.
func (t *Tensor) String() string { return t.typ.String() + " " + t.shape.String() }

// Data returns the elements themselves. It returns nil if t is nil or has another type.
func Data[T Element](t *Tensor) []T {
	if t == nil || t.typ != TypeOf[T]() {
		return nil
	}
	return unsafe.Slice((*T)(t.data), t.len)
}

// Bits returns the elements as another type of their size, for code that only moves them. It
// returns nil if the sizes differ.
func Bits[T Element](t *Tensor) []T {
	if t == nil || t.typ.Size() != int(unsafe.Sizeof(*new(T))) {
		return nil
	}
	return unsafe.Slice((*T)(t.data), t.len)
}

// Bytes returns the memory of the elements, nil for strings. It is little-endian, as are all
// processors that the program is built for.
func (t *Tensor) Bytes() []byte {
	if t.typ == String {
		return nil
	}
	return unsafe.Slice((*byte)(t.data), t.len*t.typ.Size())
}

// Reshape returns a tensor of another shape that shares the elements.
func (t *Tensor) Reshape(shape Shape) (*Tensor, error) {
	if err := checkElementCount(shape, t.len); err != nil {
		return nil, err
	}
	return wrapMemory(t.typ, shape, t.len, t.data), nil
}

// Clone returns a copy that shares nothing that can be written.
func (t *Tensor) Clone() *Tensor {
	if t.typ == String {
		texts := slices.Clone(Data[string](t))
		return wrapMemory(String, t.shape, t.len, unsafe.Pointer(unsafe.SliceData(texts)))
	}
	memory := make([]uint64, (len(t.Bytes())+7)/8)
	c := wrapMemory(t.typ, t.shape, t.len, unsafe.Pointer(unsafe.SliceData(memory)))
	copy(c.Bytes(), t.Bytes())
	return c
}

// Equal reports whether two tensors have the same type, shape and bits.
func (t *Tensor) Equal(u *Tensor) bool {
	return t.typ == u.typ && slices.Equal(t.shape, u.shape) &&
		string(t.Bytes()) == string(u.Bytes()) && slices.Equal(Data[string](t), Data[string](u))
}
