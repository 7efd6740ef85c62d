// Package array moves and converts the elements of tensors of any type. Operators share it. It
// trusts the shapes and indices that they give it, and stops when their run is to stop.
package array

import (
	"slices"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// Layout places the indices of a shape in a tensor's elements.
type Layout struct {
	Start   int
	Strides []int // by dimension; 0 repeats an element
}

// DenseLayout returns the row-major layout of a shape.
func DenseLayout(shape tensor.Shape) Layout {
	strides, stride := make([]int, len(shape)), 1
	for i, d := range slices.Backward(shape) {
		strides[i], stride = stride, stride*d
	}
	return Layout{Strides: strides}
}

// BroadcastLayout returns the layout of a tensor that is broadcast to a shape of that rank.
func BroadcastLayout(shape tensor.Shape, rank int) Layout {
	strides, stride := make([]int, rank), 1
	for i, d := range slices.Backward(shape) {
		if d != 1 {
			strides[rank-len(shape)+i], stride = stride, stride*d
		}
	}
	return Layout{Strides: strides}
}

// Offsets has an element offset or a stride for each layout of a Walk.
type Offsets [4]int

type walkAxis struct {
	size    int
	strides Offsets
}

// Walk goes through a shape in several layouts at once, in rows that are as long as can be.
type Walk struct {
	// Step is the distance between the elements of a row.
	Step Offsets

	length int // of a row
	outer  []walkAxis
	start  Offsets
}

// BlockSize is the most elements that a Walk gives at once. It bounds the time between two checks
// of the context.
const BlockSize = op.TaskElements

// NewWalk returns a walk in at most four layouts. It joins dimensions that lie in one line in all.
func NewWalk(shape tensor.Shape, layouts ...Layout) Walk {
	if slices.Contains(shape, 0) {
		return Walk{}
	}
	w, row := Walk{}, walkAxis{size: 1}
	for k, l := range layouts {
		w.start[k] = l.Start
	}
	for i, size := range shape {
		if size == 1 {
			continue
		}
		next, joins := walkAxis{size: size}, true
		for k, l := range layouts {
			next.strides[k] = l.Strides[i]
			joins = joins && row.strides[k] == size*l.Strides[i]
		}
		if joins {
			next.size *= row.size
		} else if row.size > 1 {
			w.outer = append(w.outer, row)
		}
		row = next
	}
	w.length, w.Step = row.size, row.strides
	return w
}

// ForEachRow calls f with the start and the length of each row, or of each block of a longer one.
// It does so on all threads of the run and in any order, so no two rows may write one element.
func (w *Walk) ForEachRow(c *op.Call, f func(worker int, at Offsets, n int)) error {
	blocks := (w.length + BlockSize - 1) / BlockSize // of a row
	return c.ParallelRanges(countIndices(w.outer)*blocks, min(w.length, BlockSize),
		func(worker, from, to int) {
			if blocks == 1 {
				w.visitRange(w.outer, from, to, func(_ int, at Offsets) { f(worker, at, w.length) })
				return
			}
			// a task is one block
			w.visitRange(w.outer, from/blocks, from/blocks+1, func(_ int, at Offsets) {
				done := from % blocks * BlockSize
				at.advance(&w.Step, done)
				f(worker, at, min(w.length-done, BlockSize))
			})
		})
}

// countIndices returns the number of indices of some dimensions.
func countIndices(outer []walkAxis) int {
	n := 1
	for _, d := range outer {
		n *= d.size
	}
	return n
}

// visitRange calls f with the offsets of the indices from..to-1 of some dimensions.
func (w *Walk) visitRange(outer []walkAxis, from, to int, f func(i int, at Offsets)) {
	if len(outer) == 0 {
		f(0, w.start)
		return
	}
	last := &outer[len(outer)-1]
	w.visitRange(outer[:len(outer)-1], from/last.size, (to-1)/last.size+1,
		func(line int, at Offsets) {
			first := max(from, line*last.size)
			at.advance(&last.strides, first-line*last.size)
			for i := first; i < min(to, (line+1)*last.size); i++ {
				f(i, at)
				at.advance(&last.strides, 1)
			}
		})
}

func (p *Offsets) advance(by *Offsets, times int) {
	for k := range p {
		p[k] += by[k] * times
	}
}

// Map applies f to dst and src, which have one length, in blocks of BlockSize.
func Map[R, T any](c *op.Call, dst []R, src []T, f func(dst []R, src []T)) error {
	for at := 0; at < len(dst); at += BlockSize {
		end := min(at+BlockSize, len(dst))
		f(dst[at:end], src[at:end])
		if err := c.CountWork(end - at); err != nil {
			return err
		}
	}
	return nil
}

// Fill sets every element to v.
func Fill[T any](dst []T, v T) {
	n := min(len(dst), 16)
	for i := range dst[:n] {
		dst[i] = v
	}
	for ; n < len(dst); n *= 2 {
		copy(dst[n:], dst[:n])
	}
}
