// Package array moves and converts the elements of tensors of any type. Operators share it. It
// trusts the shapes and indices that they give it, and stops when their run is to stop.
package array

import (
	"slices"

	"concordat/js-apps/onnx/op"
	"concordat/js-apps/onnx/tensor"
)

// Layout places the indices of a shape in a tensor's elements.
type Layout struct {
	Start   int
	Strides []int // by dimension; 0 repeats an element
}

// Dense returns the row-major layout of a shape.
func Dense(shape tensor.Shape) Layout {
	strides, stride := make([]int, len(shape)), 1
	for i, d := range slices.Backward(shape) {
		strides[i], stride = stride, stride*d
	}
	return Layout{Strides: strides}
}

// Stretched returns the layout of a tensor that is broadcast to a shape of that rank.
func Stretched(shape tensor.Shape, rank int) Layout {
	strides, stride := make([]int, rank), 1
	for i, d := range slices.Backward(shape) {
		if d != 1 {
			strides[rank-len(shape)+i], stride = stride, stride*d
		}
	}
	return Layout{Strides: strides}
}

// Places has a number for each layout of a Walk.
type Places [4]int

type dimension struct {
	size    int
	strides Places
}

// Walk goes through a shape in several layouts at once, in rows that are as long as can be.
type Walk struct {
	// Step is the distance between the elements of a row.
	Step Places

	length int // of a row
	outer  []dimension
	start  Places
}

// Block is the most elements that a Walk gives at once. It bounds the time between two looks at
// the context.
const Block = 1 << 14

// NewWalk returns a walk in at most four layouts. It joins dimensions that lie in one line in all.
func NewWalk(shape tensor.Shape, layouts ...Layout) Walk {
	if slices.Contains(shape, 0) {
		return Walk{}
	}
	w, row := Walk{}, dimension{size: 1}
	for k, l := range layouts {
		w.start[k] = l.Start
	}
	for i, size := range shape {
		if size == 1 {
			continue
		}
		next, joins := dimension{size: size}, true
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

// Rows calls f with the start and the length of each row, or of each Block of a longer one.
func (w *Walk) Rows(c *op.Call, f func(at Places, n int)) error {
	return w.each(w.outer, w.start, func(at Places) error {
		for left := w.length; left > 0; left -= Block {
			f(at, min(left, Block))
			if err := c.Work(min(left, Block)); err != nil {
				return err
			}
			at.advance(&w.Step, Block)
		}
		return nil
	})
}

func (w *Walk) each(outer []dimension, at Places, f func(Places) error) error {
	if len(outer) == 0 {
		return f(at)
	}
	for range outer[0].size {
		if err := w.each(outer[1:], at, f); err != nil {
			return err
		}
		at.advance(&outer[0].strides, 1)
	}
	return nil
}

func (p *Places) advance(by *Places, times int) {
	for k := range p {
		p[k] += by[k] * times
	}
}

// Map applies f to dst and src, which have one length, Block by Block.
func Map[R, T any](c *op.Call, dst []R, src []T, f func(dst []R, src []T)) error {
	for at := 0; at < len(dst); at += Block {
		end := min(at+Block, len(dst))
		f(dst[at:end], src[at:end])
		if err := c.Work(end - at); err != nil {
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
