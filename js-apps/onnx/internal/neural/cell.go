package neural

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
)

// A cell is a kind of recurrent operator.
type cell struct {
	gates    int
	defaults []string         // the activations of one direction
	advance  func(step) error // computes the next state
}

var (
	simpleCell = cell{1, []string{"Tanh"}, step.simple}
	gruCell    = cell{3, []string{"Sigmoid", "Tanh"}, step.gru}
	lstmCell   = cell{4, []string{"Sigmoid", "Tanh", "Tanh"}, step.lstm}
)

type activation func(dst, x []float32)

var activations = map[string]activation{
	"Sigmoid": kernel.Sigmoid, "Tanh": kernel.Tanh, "Relu": kernel.Relu,
}

// activations returns the functions of all directions. Those of gates clip their argument.
func (k cell) activations(n *op.Node, directions int) ([]activation, error) {
	names, limit := n.Texts("activations"), n.Float("clip", 0)
	if len(names) == 0 {
		names = slices.Repeat(k.defaults, directions)
	}
	if len(names) < directions*len(k.defaults) || n.Has("clip") && !(limit > 0) {
		return nil, errors.New("it has too few activations, or clip is not positive")
	}
	list := make([]activation, directions*len(k.defaults))
	for i := range list {
		if list[i] = activations[names[i]]; list[i] == nil {
			return nil, fmt.Errorf("the activation %.64q is not supported", names[i])
		}
		if ofGate := i%len(k.defaults) < 2; ofGate && limit > 0 {
			list[i] = clipped(list[i], limit)
		}
	}
	return list, nil
}

func clipped(f activation, limit float32) activation {
	return func(dst, x []float32) {
		for i, v := range x {
			dst[i] = min(max(v, -limit), limit)
		}
		f(dst, dst)
	}
}

// A step computes next from state, for the whole batch. It may leave anything in the rows of
// sequences that have ended.
type step struct {
	*sequences
	direction, number int
}

func (s step) activate(function int, dst, x []float32) {
	s.functions[s.direction*len(s.defaults)+function](dst, x)
}

// recur returns the product of a hidden state and the weights of a gate, with its bias.
func (s step) recur(gate int, hidden []float32) ([]float32, error) {
	sums := row(s.sums, gate, s.batch*s.size)
	return sums, s.hidden.only(s.direction*s.gates+gate).
		apply(s.c, sums, hidden, s.batch, s.bias(s.direction, 1, gate))
}

// addInput adds what X contributes to a gate.
func (s step) addInput(gate int, sums []float32) {
	projected := row(s.projected, gate, s.steps*len(sums))
	for b := range s.batch {
		if x, _, ok := s.rows(s.direction, s.number, b); ok {
			kernel.Add(row(sums, b, s.size), row(sums, b, s.size), row(projected, x, s.size))
		}
	}
}

// gate returns the argument of a gate's activation.
func (s step) gate(gate int, hidden []float32) ([]float32, error) {
	sums, err := s.recur(gate, hidden)
	s.addInput(gate, sums)
	return sums, err
}

func (s step) simple() error {
	sums, err := s.gate(0, s.state[0])
	s.activate(0, s.next[0], sums)
	return err
}

func (s step) gru() error {
	hidden, next := s.state[0], s.next[0]
	update, err1 := s.gate(0, hidden)
	reset, err2 := s.gate(1, hidden)
	s.activate(0, update, update)
	s.activate(0, reset, reset)
	candidate, err3 := s.candidate(reset)
	s.activate(1, candidate, candidate)
	for i, z := range update {
		next[i] = float32((1-z)*candidate[i]) + float32(z*hidden[i])
	}
	return cmp.Or(err1, err2, err3)
}

// candidate returns the argument of a GRU's last gate. It may overwrite reset.
func (s step) candidate(reset []float32) ([]float32, error) {
	const gate = 2
	if !s.linearBeforeReset {
		kernel.Mul(reset, reset, s.state[0])
		return s.gate(gate, reset)
	}
	sums, err := s.recur(gate, s.state[0])
	kernel.Mul(sums, sums, reset)
	s.addInput(gate, sums)
	return sums, err
}

func (s step) lstm() error {
	input, err1 := s.gate(0, s.state[0])
	output, err2 := s.gate(1, s.state[0])
	forget, err3 := s.gate(2, s.state[0])
	candidate, err4 := s.gate(3, s.state[0])
	memory, hidden, nextMemory := s.state[1], s.next[0], s.next[1]
	s.open(0, input, memory)
	s.open(2, forget, memory)
	s.activate(1, candidate, candidate)
	kernel.Mul(forget, forget, memory)
	kernel.Mul(input, input, candidate)
	kernel.Add(nextMemory, forget, input)
	s.open(1, output, nextMemory)
	s.activate(2, hidden, nextMemory)
	kernel.Mul(hidden, hidden, output)
	return cmp.Or(err1, err2, err3, err4)
}

// open activates a gate of an LSTM, after it has added the cell's state through the peephole.
func (s step) open(gate int, sums, memory []float32) {
	if all := floats(s.c, peepholes); all != nil {
		weights := row(all, 3*s.direction+gate, s.size)
		for i, v := range memory {
			sums[i] += float32(weights[i%s.size] * v)
		}
	}
	s.activate(0, sums, sums)
}
