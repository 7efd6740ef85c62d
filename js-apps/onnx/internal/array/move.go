package array

import (
	"errors"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// elementMover moves elements of one size.
type elementMover interface {
	copyStrided(c *op.Call, w *Walk, dst, src *tensor.Tensor) error
	gatherSlices(c *op.Call, dst, src *tensor.Tensor, indices []int64, size, inner int) error
	selectElements(c *op.Call, w *Walk, dst *tensor.Tensor, condition []bool,
		a, b *tensor.Tensor) error
}

type sizedMover[T tensor.Element] struct{}

var moverBySize = [...]elementMover{
	1: sizedMover[uint8]{}, 2: sizedMover[uint16]{}, 4: sizedMover[uint32]{},
	8: sizedMover[uint64]{}, 16: sizedMover[string]{},
}

// Copy copies the elements of a shape from one layout to another. The tensors have one type.
func Copy(
	c *op.Call, shape tensor.Shape, dst *tensor.Tensor, to Layout, src *tensor.Tensor, from Layout,
) error {
	w := NewWalk(shape, to, from)
	if last := len(w.outer) - 1; src.Type().Size() == 4 && last >= 0 && w.Step[0] == 1 &&
		w.Step[1] >= w.outer[last].size && w.outer[last].strides[1] == 1 &&
		min(w.length, w.outer[last].size) >= 8 {
		return copyTransposed(c, &w, tensor.Bits[float32](dst), tensor.Bits[float32](src))
	}
	return moverBySize[src.Type().Size()].copyStrided(c, &w, dst, src)
}

// copyTransposed copies a walk whose rows are columns of src.
func copyTransposed(c *op.Call, w *Walk, dst, src []float32) error {
	last := len(w.outer) - 1
	columns := w.outer[last]
	return c.ParallelRanges(countIndices(w.outer[:last]), w.length*columns.size,
		func(_, from, to int) {
			w.visitRange(w.outer[:last], from, to, func(_ int, at Offsets) {
				kernel.Transpose(dst[at[0]:], columns.strides[0], src[at[1]:], w.Step[1], w.length,
					columns.size)
			})
		})
}

func (sizedMover[T]) copyStrided(c *op.Call, w *Walk, dst, src *tensor.Tensor) error {
	to, from, step := tensor.Bits[T](dst), tensor.Bits[T](src), w.Step
	return w.ForEachRow(c, func(_ int, at Offsets, n int) {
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
	return Copy(c, dst.Shape(), dst, DenseLayout(dst.Shape()), src,
		BroadcastLayout(src.Shape(), dst.Rank()))
}

// Transpose makes output i, whose dimension k is dimension order[k] of src.
func Transpose(c *op.Call, i int, src *tensor.Tensor, order []int) (*tensor.Tensor, error) {
	shape := Pick(src.Shape(), order)
	from := Layout{Strides: Pick(DenseLayout(src.Shape()).Strides, order)}
	dst, err := c.NewOutput(i, src.Type(), shape)
	if err != nil {
		return nil, err
	}
	return dst, Copy(c, shape, dst, DenseLayout(shape), src, from)
}

// Pick returns the elements of a list at the indices.
func Pick(list, indices []int) []int {
	out := make([]int, len(indices))
	for i, index := range indices {
		out[i] = list[index]
	}
	return out
}

// NormalizeIndices returns a checked copy of indices, none of them negative. They index axes of the
// sizes in turn, and count from the end if they are negative.
func NormalizeIndices(c *op.Call, t *tensor.Tensor, sizes []int) ([]int64, error) {
	indices, err := ToCategories(c, t)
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

// Gather sees src as [outer, size, inner], and fills dst as [outer, len(indices), inner] with the
// parts at the indices.
func Gather(c *op.Call, dst, src *tensor.Tensor, indices []int64, size, inner int) error {
	return moverBySize[src.Type().Size()].gatherSlices(c, dst, src, indices, size, inner)
}

func (sizedMover[T]) gatherSlices(c *op.Call, dst, src *tensor.Tensor, indices []int64,
	size, inner int) error {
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
		if err := c.CountWork(len(indices) * inner); err != nil {
			return err
		}
	}
	return nil
}

// Where fills dst from a where condition holds, and from b elsewhere. All broadcast to its shape.
func Where(c *op.Call, dst, condition, a, b *tensor.Tensor) error {
	rank := dst.Rank()
	w := NewWalk(dst.Shape(), DenseLayout(dst.Shape()), BroadcastLayout(condition.Shape(), rank),
		BroadcastLayout(a.Shape(), rank), BroadcastLayout(b.Shape(), rank))
	return moverBySize[dst.Type().Size()].selectElements(c, &w, dst, tensor.Data[bool](condition),
		a, b)
}

func (sizedMover[T]) selectElements(
	c *op.Call, w *Walk, dst *tensor.Tensor, condition []bool, a, b *tensor.Tensor,
) error {
	to, yes, no, step := tensor.Bits[T](dst), tensor.Bits[T](a), tensor.Bits[T](b), w.Step
	return w.ForEachRow(c, func(_ int, at Offsets, n int) {
		for i := range n {
			if condition[at[1]+i*step[1]] {
				to[at[0]+i] = yes[at[2]+i*step[2]]
			} else {
				to[at[0]+i] = no[at[3]+i*step[3]]
			}
		}
	})
}
