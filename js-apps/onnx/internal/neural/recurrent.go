// recurrent.go runs RNN, GRU and LSTM over sequences. cell.go has their single steps.

package neural

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// The inputs of the recurrent operators after X.
const (
	inputWeights = iota + 1
	hiddenWeights
	biases
	sequenceLengths
	initialHidden
	initialCell
	peepholes
)

// recurrentOp is a built RNN, GRU or LSTM node. Its weights are one matrix for each direction and
// gate.
type recurrentOp struct {
	rnnCell
	directions        int
	reverse           bool // the last direction goes backwards
	batchFirst        bool
	linearBeforeReset bool
	hiddenSize        int              // 0 if the node leaves it to the weights
	functions         []activationFunc // of all directions
	w, r              rightOperand[packedMatrices]
}

func (k rnnCell) buildRecurrent(n *op.Node) (op.Func, error) {
	for i := range n.Inputs {
		if i != sequenceLengths {
			n.RequireType(i, tensor.Float32)
		}
	}
	n.RequireType(sequenceLengths, tensor.Int32)
	direction := enumAttr(n, "direction", "forward", "reverse", "bidirectional")
	r := &recurrentOp{
		rnnCell: k, directions: 1, reverse: direction != "forward", batchFirst: n.Bool("layout", false),
		linearBeforeReset: n.Bool("linear_before_reset", false), hiddenSize: n.Int("hidden_size", 0),
	}
	if direction == "bidirectional" {
		r.directions = 2
	}
	if n.Bool("input_forget", false) {
		return nil, errors.New("input_forget is not supported")
	}
	var err1, err2, err3 error
	r.functions, err1 = k.readActivations(n, r.directions)
	r.w, err2 = loadOperandAt(n, inputWeights, r.weightLayout)
	r.r, err3 = loadOperandAt(n, hiddenWeights, r.weightLayout)
	return r.run, cmp.Or(err1, err2, err3)
}

func (r *recurrentOp) weightLayout(w tensor.Shape) (weightLayout, error) {
	if len(w) != 3 || w.Product() == 0 || w[0] != r.directions || w[1]%r.gates != 0 ||
		r.hiddenSize != 0 && w[1]/r.gates != r.hiddenSize {
		return weightLayout{}, fmt.Errorf("weights of the shape %s do not fit the attributes", w)
	}
	return weightLayout{w[0] * r.gates, w[2], w[1] / r.gates, true}, nil
}

// recurrentRun is one run of a node.
type recurrentRun struct {
	*recurrentOp
	c                  *op.Call
	steps, batch, size int
	input, hidden      packedMatrices
	lengths            []int32 // nil if all sequences have all steps

	y     []float32    // nil if it is not needed
	final [2][]float32 // the hidden state and that of the cell, for all directions

	projected []float32    // the products of X, by gate
	sums      []float32    // of one step, by gate
	state     [2][]float32 // of one direction
	next      [2][]float32
}

func (r *recurrentOp) run(c *op.Call) error {
	s := &recurrentRun{recurrentOp: r, c: c, lengths: tensor.Data[int32](c.Input(sequenceLengths))}
	err := s.checkShapes()
	if err == nil {
		err = s.allocateBuffers()
	}
	for d := 0; d < r.directions && s.batch > 0 && err == nil; d++ {
		err = s.runDirection(d)
	}
	return err
}

// checkShapes finds the sizes, and compares all inputs with them.
func (s *recurrentRun) checkShapes() error {
	c, x := s.c, s.c.Input(0).Shape()
	w, err1 := s.weightLayout(s.w.operandShape(c))
	r, err2 := s.weightLayout(s.r.operandShape(c))
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if len(x) != 3 || x[2] != w.k || r.k != w.n || r.n != w.n {
		return fmt.Errorf("the shape %s and those of the weights do not fit each other", x)
	}
	if s.steps, s.batch, s.size = x[0], x[1], w.n; s.batchFirst {
		s.steps, s.batch = s.batch, s.steps
	}
	if slices.ContainsFunc(s.lengths, func(n int32) bool { return n < 0 || int(n) > s.steps }) {
		return fmt.Errorf("the length of a sequence is not from 0 to %d", s.steps)
	}
	for _, i := range []int{initialHidden, initialCell} {
		if t := c.Input(i); t != nil && !slices.Equal(t.Shape(), s.stateShape()) {
			return fmt.Errorf("input %d is %s: expected the shape %s", i, t, s.stateShape())
		}
	}
	s.input, err1 = s.w.getOrPack(c, w.packInput)
	s.hidden, err2 = s.r.getOrPack(c, r.packInput)
	return cmp.Or(err1, err2, checkInputLen(c, biases, 2*w.count*s.size),
		checkInputLen(c, sequenceLengths, s.batch),
		checkInputLen(c, peepholes, 3*s.directions*s.size))
}

func (s *recurrentRun) stateShape() tensor.Shape {
	if s.batchFirst {
		return tensor.Shape{s.batch, s.directions, s.size}
	}
	return tensor.Shape{s.directions, s.batch, s.size}
}

func (s *recurrentRun) allocateBuffers() (err error) {
	const scratch = -1
	zeros := func(output int, shape ...int) []float32 {
		data, failed := op.MakeOutput[float32](s.c, output, shape)
		err = cmp.Or(err, failed)
		clear(data)
		return data
	}
	if s.c.NeedsOutput(0) && s.batchFirst {
		s.y = zeros(0, s.batch, s.steps, s.directions, s.size)
	} else if s.c.NeedsOutput(0) {
		s.y = zeros(0, s.steps, s.directions, s.batch, s.size)
	}
	s.projected = zeros(scratch, s.gates, s.steps, s.batch, s.size)
	s.sums = zeros(scratch, s.gates, s.batch, s.size)
	for i := range s.final {
		s.final[i] = zeros(1+i, s.stateShape()...)
		s.state[i], s.next[i] = zeros(scratch, s.batch, s.size), zeros(scratch, s.batch, s.size)
	}
	return err
}

// stateRow returns the number of a row in the initial and final states.
func (s *recurrentRun) stateRow(direction, b int) int {
	if s.batchFirst {
		return b*s.directions + direction
	}
	return direction*s.batch + b
}

// rowIndices returns the rows of X and Y that sequence b has in a step. ok is false after its end.
func (s *recurrentRun) rowIndices(direction, step, b int) (x, y int, ok bool) {
	length := s.steps
	if s.lengths != nil {
		length = int(s.lengths[b])
	}
	t := step
	if s.reverse && direction == s.directions-1 {
		t = length - 1 - step
	}
	if s.batchFirst {
		return b*s.steps + t, (b*s.steps+t)*s.directions + direction, step < length
	}
	return t*s.batch + b, (t*s.directions+direction)*s.batch + b, step < length
}

// gateBias returns that of a gate for the input (side 0) or for the hidden state (side 1), or nil.
func (s *recurrentRun) gateBias(direction, side, gate int) []float32 {
	at := ((direction*2+side)*s.gates + gate) * s.size
	return sliceOrNil(floatInput(s.c, biases), at, at+s.size)
}

// runDirection goes through all sequences in one direction.
func (s *recurrentRun) runDirection(direction int) error {
	rows := s.steps * s.batch
	for g := 0; g < s.gates && rows > 0; g++ {
		err := s.input.selectMatrix(direction*s.gates+g).multiplyRows(s.c,
			cyclicRow(s.projected, g, rows*s.size),
			floatInput(s.c, 0), rows, s.gateBias(direction, 0, g))
		if err != nil {
			return err
		}
	}
	for i, state := range s.state {
		clear(state)
		for b, initial := 0, floatInput(s.c, initialHidden+i); b < s.batch && initial != nil; b++ {
			copy(cyclicRow(state, b, s.size), cyclicRow(initial, s.stateRow(direction, b), s.size))
		}
	}
	for number := range s.steps {
		if err := cmp.Or(s.c.Err(), s.advance(timeStep{s, direction, number})); err != nil {
			return err
		}
		s.storeNextState(direction, number)
	}
	return nil
}

// storeNextState takes the next state of the sequences that have not ended.
func (s *recurrentRun) storeNextState(direction, step int) {
	for b := range s.batch {
		_, y, ok := s.rowIndices(direction, step, b)
		if !ok {
			continue
		}
		for i, next := range s.next {
			copy(cyclicRow(s.state[i], b, s.size), cyclicRow(next, b, s.size))
			copy(cyclicRow(s.final[i], s.stateRow(direction, b), s.size),
				cyclicRow(next, b, s.size))
		}
		if s.y != nil {
			copy(cyclicRow(s.y, y, s.size), cyclicRow(s.next[0], b, s.size))
		}
	}
}
