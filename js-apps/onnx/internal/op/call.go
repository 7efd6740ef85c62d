package op

import (
	"context"
	"errors"
	"fmt"

	"concordat/js-apps/onnx/internal/parallel"
	"concordat/js-apps/onnx/tensor"
)

// Call is one run of one node. Other goroutines than that of the run may use only Input, Threads
// and Err, and must have ended when the Func returns.
type Call struct {
	// Threads is how many goroutines may compute at once, at least 1.
	Threads int

	ctx     context.Context
	pool    *bufferPool
	step    *programStep
	slots   []valueSlot
	scratch []*buffer
	work    int   // since the context was checked
	inner   *Call // of a body
}

// valueSlot holds a value during a run. Inputs and constants have no buffer.
type valueSlot struct {
	tensor *tensor.Tensor
	buffer *buffer
}

// programStep is a built node.
type programStep struct {
	op       string
	run      Func
	in, out  []int         // slots; slot 0 is always empty
	types    []tensor.Type // of the outputs
	needed   []bool        // of the outputs
	lastUses []int         // slots that no later step reads
}

// Err returns an error once the run is to stop. Long operators call it every millisecond or so.
func (c *Call) Err() error { return c.ctx.Err() }

// CountWork counts simple operations, and returns Err after every few thousand.
func (c *Call) CountWork(operations int) error {
	if c.work += operations + 1; c.work < 1<<14 {
		return nil
	}
	c.work = 0
	return c.Err()
}

// Parallel calls f for the tasks 0..count-1 on the threads of the run, as parallel.Run does.
func (c *Call) Parallel(count int, f func(worker, task int)) error {
	return parallel.Run(c.ctx, c.Threads, count, f)
}

// TaskElements is the size of a task that goes element by element. It takes some microseconds: long
// beside the cost of handing it out, and short enough for the threads to end together.
const TaskElements = 1 << 13

// ParallelRanges is Parallel for ranges of count items, each of which has size elements.
func (c *Call) ParallelRanges(count, size int, f func(worker, from, to int)) error {
	step := max(1, TaskElements/max(size, 1))
	return c.Parallel((count+step-1)/step, func(worker, task int) {
		f(worker, task*step, min(count, (task+1)*step))
	})
}

// InputCount returns the number of inputs, with those that are left out.
func (c *Call) InputCount() int { return len(c.step.in) }

// Input returns an input, or nil if it is left out or taken. It has the type that Build saw.
func (c *Call) Input(i int) *tensor.Tensor {
	if i >= len(c.step.in) {
		return nil
	}
	return c.slots[c.step.in[i]].tensor
}

// Ints returns an input of at most 4,096 int32 or int64, such as axes or sizes; nil if it is left
// out.
func (c *Call) Ints(i int) ([]int, error) {
	switch t := c.Input(i); {
	case t == nil:
		return nil, nil
	case t.Len() > 4096 || t.Rank() > 1:
		return nil, fmt.Errorf("input %d is %s, not a short list", i, t)
	case t.Len() == 0:
		return []int{}, nil
	case t.Type() == tensor.Int32:
		return toInts(tensor.Data[int32](t)), nil
	case t.Type() == tensor.Int64:
		return toInts(tensor.Data[int64](t)), nil
	default:
		return nil, fmt.Errorf("input %d is %s, not a list of integers", i, t)
	}
}

// NeedsOutput reports whether output i is read. One that is not may be left unmade.
func (c *Call) NeedsOutput(i int) bool { return i < len(c.step.out) && c.step.needed[i] }

// NewOutput makes output i. Its memory has any content, also of earlier runs: write every element.
// An output that the node does not have is scratch.
func (c *Call) NewOutput(i int, typ tensor.Type, shape tensor.Shape) (*tensor.Tensor, error) {
	s, err := c.allocateTensor(typ, shape)
	if err == nil {
		c.setOutput(i, s)
	}
	return s.tensor, err
}

func (c *Call) setOutput(i int, s valueSlot) {
	if i < 0 || i >= len(c.step.out) {
		c.scratch = append(c.scratch, s.buffer)
		return
	}
	to := &c.slots[c.step.out[i]]
	c.scratch = append(c.scratch, to.buffer)
	*to = s
}

func (c *Call) allocateTensor(typ tensor.Type, shape tensor.Shape) (s valueSlot, err error) {
	size, err := tensor.Size(typ, shape)
	if errors.Is(err, tensor.ErrTooLarge) {
		err = fmt.Errorf("a tensor is %w: %w", ErrLimit, err)
	}
	if err != nil {
		return s, err
	}
	if typ == tensor.String {
		if err = c.pool.reserveBytes(size); err == nil {
			s.buffer = &buffer{bytes: size, refs: 1}
			s.tensor, err = tensor.Zeros(typ, shape)
		}
	} else if s.buffer, err = c.pool.acquireBuffer(size); err == nil {
		s.tensor, err = tensor.Over(typ, shape, s.buffer.words)
	}
	return s, err
}

// MakeOutput is NewOutput for an operator that knows the Go type. It returns the elements.
func MakeOutput[T tensor.Element](c *Call, i int, shape tensor.Shape) ([]T, error) {
	t, err := c.NewOutput(i, tensor.TypeOf[T](), shape)
	return tensor.Data[T](t), err
}

// Scratch returns as many elements as the sizes multiply to, with any content, until the Func
// returns.
func Scratch[T tensor.Element](c *Call, sizes ...int) ([]T, error) {
	return MakeOutput[T](c, -1, sizes)
}

// Reserve counts memory that the Func allocates itself, such as texts, until the run ends.
func (c *Call) Reserve(bytes int64) error { return c.pool.reserveBytes(bytes) }

// View makes output i of the elements of an input, without a copy.
func (c *Call) View(i, input int, shape tensor.Shape) error {
	s := c.slots[c.step.in[input]]
	t, err := s.tensor.Reshape(shape)
	if err != nil {
		return err
	}
	if s.buffer != nil {
		s.buffer.refs++
	}
	c.setOutput(i, valueSlot{t, s.buffer})
	return nil
}

// MakeOutputInPlace is MakeOutput for output 0 of an operator that reads each element of an input
// before it writes the one at the same index, and not afterwards. It returns the memory of that
// input if type and length fit and nothing else needs it.
func MakeOutputInPlace[T tensor.Element](c *Call, input int, shape tensor.Shape) ([]T, error) {
	n, err := shape.Len()
	if t := c.Input(input); err != nil || t == nil || t.Type() != tensor.TypeOf[T]() ||
		t.Len() != n || !c.isLastReader(c.step.in[input]) {
		return MakeOutput[T](c, 0, shape)
	}
	return tensor.Data[T](c.Input(input)), c.View(0, input, shape)
}

// isLastReader reports whether this step reads a slot once, and is the last to need its memory.
func (c *Call) isLastReader(slot int) bool {
	b := c.slots[slot].buffer
	return b != nil && b.refs == 1 && countOccurrences(c.step.lastUses, slot) == 1 &&
		countOccurrences(c.step.in, slot) == 1
}

func countOccurrences(list []int, v int) (n int) {
	for _, have := range list {
		if have == v {
			n++
		}
	}
	return n
}
