package op

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/tensor"
)

// Program is a graph that is ready to run. Any number of goroutines may run it at once.
type Program struct {
	Types            []tensor.Type // of the outputs
	NeedsFastKernels bool          // as Node.NeedsFastKernels, for any node

	steps        []programStep
	initialSlots []valueSlot // the empty one, the inputs, then constants and results
	inputs       int
	outputs      []int
	idle         sync.Pool // of *Call, each with its pool; the collector empties it when runs cease
}

// stepError is the error of an operator. It leaves out the node's name, which is part of the model.
type stepError struct {
	op  string
	err error
}

func (e *stepError) Error() string { return e.op + ": " + e.err.Error() }
func (e *stepError) Unwrap() error { return e.err }

// Run computes the outputs from inputs of the right number and types, with at most memory bytes of
// tensors at a time. The outputs are copies.
func (p *Program) Run(
	ctx context.Context, inputs []*tensor.Tensor, threads int, memory int64,
) (outputs []*tensor.Tensor, err error) {
	c, ok := p.idle.Get().(*Call)
	if !ok {
		c = &Call{pool: &bufferPool{}}
	}
	c.ctx, c.Threads, c.pool.limit, c.pool.live = ctx, max(threads, 1), memory, 0
	err = p.runSteps(c, inputs, func(results []*tensor.Tensor) error {
		for i, t := range results {
			if err := c.Reserve(t.Size()); err != nil {
				return err
			}
			results[i] = canonicalizeNaNs(t.Clone())
		}
		outputs = results
		return nil
	})
	c.ctx = nil
	p.idle.Put(c)
	return outputs, err
}

// RunBody runs a node's body within the node's own limits. The results are valid until use returns.
func (c *Call) RunBody(body *Program, inputs []*tensor.Tensor,
	use func([]*tensor.Tensor) error) error {
	if c.inner == nil {
		c.inner = &Call{pool: c.pool}
	}
	c.inner.ctx, c.inner.Threads = c.ctx, c.Threads
	err := body.runSteps(c.inner, inputs, use)
	c.inner.ctx = nil
	return err
}

func (p *Program) runSteps(c *Call, inputs []*tensor.Tensor,
	use func([]*tensor.Tensor) error) error {
	c.slots = append(c.slots[:0], p.initialSlots...)
	defer func() {
		for i := range c.slots {
			c.freeSlot(i)
		}
	}()
	for i := range p.inputs {
		c.slots[1+i].tensor = inputs[i]
	}
	for i := range p.steps {
		if err := c.Err(); err != nil {
			return err
		}
		if err := c.runStep(&p.steps[i]); err != nil {
			return &stepError{p.steps[i].op, err}
		}
	}
	results := make([]*tensor.Tensor, len(p.outputs))
	for i, slot := range p.outputs {
		results[i] = c.slots[slot].tensor
	}
	return use(results)
}

// runStep runs a step, and sees to it that later ones get the types that they were built for.
func (c *Call) runStep(s *programStep) error {
	c.step = s
	err := s.run(c)
	for _, b := range c.scratch {
		c.pool.releaseBuffer(b)
	}
	c.scratch = slices.Delete(c.scratch, 0, len(c.scratch))
	if err != nil {
		return err
	}
	for i, slot := range s.out {
		if t := c.slots[slot].tensor; s.needed[i] && (t == nil || t.Type() != s.types[i]) {
			return fmt.Errorf("output %d was not computed", i)
		}
	}
	for _, slot := range s.lastUses {
		c.freeSlot(slot)
	}
	return nil
}

func (c *Call) freeSlot(i int) {
	c.pool.releaseBuffer(c.slots[i].buffer)
	c.slots[i] = valueSlot{}
}

// canonicalizeNaNs gives every NaN the same bits. Processors differ in the sign and payload of the
// NaN that an operation gives, and no operator looks at either.
func canonicalizeNaNs(t *tensor.Tensor) *tensor.Tensor {
	kernel.CanonicalizeNaN(tensor.Data[float32](t))
	kernel.CanonicalizeNaN64(tensor.Data[float64](t))
	return t
}
