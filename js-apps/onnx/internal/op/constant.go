package op

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/tensor"
)

// Budget counts the memory of a model while it is loaded.
type Budget struct{ Limit, Used int64 }

// Reserve counts bytes before they are allocated.
func (b *Budget) Reserve(bytes int64) error {
	if bytes < 0 || bytes > b.Limit-b.Used {
		return fmt.Errorf("the model's memory is %w of %d bytes", ErrLimit, b.Limit)
	}
	b.Used += bytes
	return nil
}

// Constant is a tensor that is known before the first run. It stays in the model's file until it
// is asked for, so that an operator can pack weights piece by piece.
type Constant struct {
	Type  tensor.Type
	Shape tensor.Shape // valid

	file    io.ReaderAt // nil if the elements are in memory only
	offset  int64
	half    bool // the file has float16
	loaded  *tensor.Tensor
	budget  *Budget
	counted int64 // bytes of loaded in budget
}

// NewFileConstant returns a constant whose little-endian elements are size bytes of a file.
func NewFileConstant(
	b *Budget, typ tensor.Type, shape tensor.Shape, file io.ReaderAt, offset, size int64,
) (*Constant, error) {
	want, err := tensor.Size(typ, shape)
	if err == nil && (want != size || typ == tensor.String) {
		err = fmt.Errorf("%s %s does not have %d bytes", typ, shape, size)
	}
	return &Constant{Type: typ, Shape: shape, file: file, offset: offset, budget: b}, err
}

// NewFloat16FileConstant is NewFileConstant for elements of float16, which it reads as float32.
func NewFloat16FileConstant(
	b *Budget, shape tensor.Shape, file io.ReaderAt, offset, size int64,
) (*Constant, error) {
	c, err := NewFileConstant(b, tensor.Float32, shape, file, offset, 2*size)
	if c.half = true; err != nil {
		err = fmt.Errorf("float16 %s does not have %d bytes", shape, size)
	}
	return c, err
}

// NewMemoryConstant returns a constant whose elements are in memory, and counts them.
func NewMemoryConstant(b *Budget, t *tensor.Tensor) (*Constant, error) {
	c := &Constant{Type: t.Type(), Shape: t.Shape(), loaded: t, budget: b, counted: t.Size()}
	return c, b.Reserve(c.counted)
}

// Tensor returns all elements, which must not be written. They count against the model's memory
// until the last node that reads them is built; if its Func keeps them, Build must not call
// ConsumeInput for them.
func (c *Constant) Tensor() (*tensor.Tensor, error) {
	if c.loaded != nil {
		return c.loaded, nil
	}
	size := int64(c.Shape.Product()) * int64(c.Type.Size())
	if err := c.budget.Reserve(size); err != nil {
		return nil, err
	}
	t, err := tensor.Zeros(c.Type, c.Shape)
	if err == nil {
		err = c.readElements(0, t.Bytes())
	}
	if err != nil {
		return nil, err
	}
	c.loaded, c.counted = t, size
	return t, nil
}

// ReadConstant fills piece with the elements from index from on, and keeps nothing. Reads in
// ascending order are the cheapest.
func ReadConstant[T tensor.Number](c *Constant, from int, piece []T) error {
	if tensor.TypeOf[T]() != c.Type || from < 0 || len(piece) > c.Shape.Product()-from {
		return fmt.Errorf("%s %s has no such elements", c.Type, c.Shape)
	}
	if c.loaded != nil {
		copy(piece, tensor.Data[T](c.loaded)[from:])
		return nil
	}
	return c.readElements(from, tensor.Vector(piece...).Bytes())
}

func (c *Constant) readElements(from int, into []byte) error {
	if c.file == nil {
		return errors.New("a constant is read after its last reader")
	}
	if len(into) == 0 {
		return nil
	}
	stored, size := into, c.Type.Size()
	if c.half { // into the second half, from where widening overwrites only what it has read
		stored, size = into[len(into)/2:], 2
	}
	if n, err := c.file.ReadAt(stored, c.offset+int64(from)*int64(size)); n < len(stored) {
		return fmt.Errorf("reading weights: %w", err)
	}
	for i := 0; c.half && i < len(stored); i += 2 {
		v := kernel.FromFloat16(binary.LittleEndian.Uint16(stored[i:]))
		binary.LittleEndian.PutUint32(into[2*i:], math.Float32bits(v))
	}
	if c.Type == tensor.Bool {
		for i, b := range into {
			into[i] = min(b, 1)
		}
	}
	return nil
}

// releaseMemory gives the memory of the elements back, unless reads are left that the file cannot
// serve.
func (c *Constant) releaseMemory(reads int) {
	if reads == 0 || c.file != nil {
		c.budget.Used -= c.counted
		c.loaded, c.counted = nil, 0
	}
}
