package array

import (
	"errors"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// mover moves elements of one size.
type mover interface {
	copy(c *op.Call, w *Walk, dst, src *tensor.Tensor) error
	take(c *op.Call, dst, src *tensor.Tensor, indices []int64, size, inner int) error
	choose(c *op.Call, w *Walk, dst *tensor.Tensor, condition []bool, a, b *tensor.Tensor) error
}

type bits[T tensor.Element] struct{}

var bySize = [...]mover{
	1: bits[uint8]{}, 2: bits[uint16]{}, 4: bits[uint32]{}, 8: bits[uint64]{}, 16: bits[string]{},
}

// Copy copies the elements of a shape from one layout to another. The tensors have one type.
func Copy(
	c *op.Call, shape tensor.Shape, dst *tensor.Tensor, to Layout, src *tensor.Tensor, from Layout,
) error {
	w := NewWalk(shape, to, from)
	if last := len(w.outer) - 1; src.Type().Size() == 4 && last >= 0 && w.Step[0] == 1 &&
		w.Step[1] >= w.outer[last].size && w.outer[last].strides[1] == 1 &&
		min(w.length, w.outer[last].size) >= 8 {
		return transpose(c, &w, tensor.Bits[float32](dst), tensor.Bits[float32](src))
	}
	return bySize[src.Type().Size()].copy(c, &w, dst, src)
}

// transpose copies a walk whose rows are columns of src.
func transpose(c *op.Call, w *Walk, dst, src []float32) error {
	last := len(w.outer) - 1
	columns := w.outer[last]
	return c.Spread(count(w.outer[:last]), w.length*columns.size, func(_, from, to int) {
		w.some(w.outer[:last], from, to, func(_ int, at Places) {
			kernel.Transpose(dst[at[0]:], columns.strides[0], src[at[1]:], w.Step[1], w.length,
				columns.size)
		})
	})
}

func (bits[T]) copy(c *op.Call, w *Walk, dst, src *tensor.Tensor) error {
	to, from, step := tensor.Bits[T](dst), tensor.Bits[T](src), w.Step
	return w.Rows(c, func(_ int, at Places, n int) {
		switch i, j := at[0], at[1]; {
		case step[0] == 1 && step[1] == 1:
			copy(to[i:i+n], from[j:])
		case step[0] == 1 && step[1] == 0:
			Fill(to[i:i+n], from[j])
		default:
			for range n {
				to[i] = from[j]
				i, j = i+step[0], j+step[1]
			}
		}
	})
}

// Expand fills dst with src, which must broadcast to its shape.
func Expand(c *op.Call, dst, src *tensor.Tensor) error {
	return Copy(c, dst.Shape(), dst, Dense(dst.Shape()), src, Stretched(src.Shape(), dst.Rank()))
}

// Transposed makes output i, whose dimension k is dimension order[k] of src.
func Transposed(c *op.Call, i int, src *tensor.Tensor, order []int) (*tensor.Tensor, error) {
	shape := Pick(src.Shape(), order)
	from := Layout{Strides: Pick(Dense(src.Shape()).Strides, order)}
	dst, err := c.Output(i, src.Type(), shape)
	if err != nil {
		return nil, err
	}
	return dst, Copy(c, shape, dst, Dense(shape), src, from)
}

// Pick returns the elements of a list at the indices.
func Pick(list, indices []int) []int {
	out := make([]int, len(indices))
	for i, index := range indices {
		out[i] = list[index]
	}
	return out
}

// Indices returns a checked copy of indices, none of them negative. They index axes of the sizes in
// turn, and count from the end if they are negative.
func Indices(c *op.Call, t *tensor.Tensor, sizes []int) ([]int64, error) {
	indices, err := Categories(c, t)
	if err != nil {
		return nil, err
	}
	k := 0
	for i, index := range indices {
		size := int64(sizes[k])
		if index < -size || index >= size {
			return nil, errors.New("an index is out of range")
		}
		if index < 0 {
			indices[i] += size
		}
		if k++; k == len(sizes) {
			k = 0
		}
	}
	return indices, nil
}

// Take sees src as [outer, size, inner], and fills dst as [outer, len(indices), inner] with the
// parts at the indices.
func Take(c *op.Call, dst, src *tensor.Tensor, indices []int64, size, inner int) error {
	return bySize[src.Type().Size()].take(c, dst, src, indices, size, inner)
}

func (bits[T]) take(c *op.Call, dst, src *tensor.Tensor, indices []int64, size, inner int) error {
	to, from := tensor.Bits[T](dst), tensor.Bits[T](src)
	for ; len(to) > 0; to, from = to[len(indices)*inner:], from[size*inner:] {
		if inner == 1 {
			for i, index := range indices {
				to[i] = from[index]
			}
		} else {
			for i, index := range indices {
				copy(to[i*inner:][:inner], from[int(index)*inner:])
			}
		}
		if err := c.Work(len(indices) * inner); err != nil {
			return err
		}
	}
	return nil
}

// Choose fills dst from a where condition holds, and from b elsewhere. All broadcast to its shape.
func Choose(c *op.Call, dst, condition, a, b *tensor.Tensor) error {
	rank := dst.Rank()
	w := NewWalk(dst.Shape(), Dense(dst.Shape()), Stretched(condition.Shape(), rank),
		Stretched(a.Shape(), rank), Stretched(b.Shape(), rank))
	return bySize[dst.Type().Size()].choose(c, &w, dst, tensor.Data[bool](condition), a, b)
}

func (bits[T]) choose(
	c *op.Call, w *Walk, dst *tensor.Tensor, condition []bool, a, b *tensor.Tensor,
) error {
	to, yes, no, step := tensor.Bits[T](dst), tensor.Bits[T](a), tensor.Bits[T](b), w.Step
	return w.Rows(c, func(_ int, at Places, n int) {
		for i := range n {
			if condition[at[1]+i*step[1]] {
				to[at[0]+i] = yes[at[2]+i*step[2]]
			} else {
				to[at[0]+i] = no[at[3]+i*step[3]]
			}
		}
	})
}
