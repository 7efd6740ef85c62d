package neural

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/kernel"
	"concordat/js-apps/onnx/internal/op"
)

// An rnnCell is a kind of recurrent operator.
type rnnCell struct {
	gates    int
	defaults []string             // the activations of one direction
	advance  func(timeStep) error // computes the next state
}

var (
	simpleCell = rnnCell{1, []string{"Tanh"}, timeStep.advanceRNN}
	gruCell    = rnnCell{3, []string{"Sigmoid", "Tanh"}, timeStep.advanceGRU}
	lstmCell   = rnnCell{4, []string{"Sigmoid", "Tanh", "Tanh"}, timeStep.advanceLSTM}
)

type activationFunc func(dst, x []float32)

var activations = map[string]activationFunc{
	"Sigmoid": kernel.Sigmoid, "Tanh": kernel.Tanh, "Relu": kernel.Relu,
}

// readActivations returns the functions of all directions. Those of gates clip their argument.
func (k rnnCell) readActivations(n *op.Node, directions int) ([]activationFunc, error) {
	names, limit := n.Texts("activations"), n.Float("clip", 0)
	if len(names) == 0 {
		names = slices.Repeat(k.defaults, directions)
	}
	if len(names) < directions*len(k.defaults) || n.HasAttr("clip") && !(limit > 0) {
		return nil, errors.New("it has too few activations, or clip is not positive")
	}
	list := make([]activationFunc, directions*len(k.defaults))
	for i := range list {
		if list[i] = activations[names[i]]; list[i] == nil {
			return nil, fmt.Errorf("the activation %.64q is not supported", names[i])
		}
		if ofGate := i%len(k.defaults) < 2; ofGate && limit > 0 {
			list[i] = withClip(list[i], limit)
		}
	}
	return list, nil
}

func withClip(f activationFunc, limit float32) activationFunc {
	return func(dst, x []float32) {
		for i, v := range x {
			dst[i] = min(max(v, -limit), limit)
		}
		f(dst, dst)
	}
}

// A timeStep computes next from state, for the whole batch. It may leave anything in the rows of
// sequences that have ended.
type timeStep struct {
	*recurrentRun
	direction, number int
}

func (s timeStep) applyActivation(function int, dst, x []float32) {
	s.functions[s.direction*len(s.defaults)+function](dst, x)
}

// projectHidden returns the product of a hidden state and the weights of a gate, with its bias.
func (s timeStep) projectHidden(gate int, hidden []float32) ([]float32, error) {
	sums := cyclicRow(s.sums, gate, s.batch*s.size)
	return sums, s.hidden.selectMatrix(s.direction*s.gates+gate).
		multiplyRows(s.c, sums, hidden, s.batch, s.gateBias(s.direction, 1, gate))
}

// addInput adds what X contributes to a gate.
func (s timeStep) addInput(gate int, sums []float32) {
	projected := cyclicRow(s.projected, gate, s.steps*len(sums))
	for b := range s.batch {
		if x, _, ok := s.rowIndices(s.direction, s.number, b); ok {
			kernel.Add(cyclicRow(sums, b, s.size), cyclicRow(sums, b, s.size),
				cyclicRow(projected, x, s.size))
		}
	}
}

// gateInput returns the argument of a gate's activation.
func (s timeStep) gateInput(gate int, hidden []float32) ([]float32, error) {
	sums, err := s.projectHidden(gate, hidden)
	s.addInput(gate, sums)
	return sums, err
}

func (s timeStep) advanceRNN() error {
	sums, err := s.gateInput(0, s.state[0])
	s.applyActivation(0, s.next[0], sums)
	return err
}

func (s timeStep) advanceGRU() error {
	hidden, next := s.state[0], s.next[0]
	update, err1 := s.gateInput(0, hidden)
	reset, err2 := s.gateInput(1, hidden)
	s.applyActivation(0, update, update)
	s.applyActivation(0, reset, reset)
	candidate, err3 := s.candidateInput(reset)
	s.applyActivation(1, candidate, candidate)
	for i, z := range update {
		next[i] = float32((1-z)*candidate[i]) + float32(z*hidden[i])
	}
	return cmp.Or(err1, err2, err3)
}

// candidateInput returns the argument of a GRU's last gate. It may overwrite reset.
func (s timeStep) candidateInput(reset []float32) ([]float32, error) {
	const gate = 2
	if !s.linearBeforeReset {
		kernel.Mul(reset, reset, s.state[0])
		return s.gateInput(gate, reset)
	}
	sums, err := s.projectHidden(gate, s.state[0])
	kernel.Mul(sums, sums, reset)
	s.addInput(gate, sums)
	return sums, err
}

func (s timeStep) advanceLSTM() error {
	input, err1 := s.gateInput(0, s.state[0])
	output, err2 := s.gateInput(1, s.state[0])
	forget, err3 := s.gateInput(2, s.state[0])
	candidate, err4 := s.gateInput(3, s.state[0])
	memory, hidden, nextMemory := s.state[1], s.next[0], s.next[1]
	s.activateLSTMGate(0, input, memory)
	s.activateLSTMGate(2, forget, memory)
	s.applyActivation(1, candidate, candidate)
	kernel.Mul(forget, forget, memory)
	kernel.Mul(input, input, candidate)
	kernel.Add(nextMemory, forget, input)
	s.activateLSTMGate(1, output, nextMemory)
	s.applyActivation(2, hidden, nextMemory)
	kernel.Mul(hidden, hidden, output)
	return cmp.Or(err1, err2, err3, err4)
}

// activateLSTMGate activates a gate of an LSTM, after it has added the cell's state through the
// peephole.
func (s timeStep) activateLSTMGate(gate int, sums, memory []float32) {
	if all := floatInput(s.c, peepholes); all != nil {
		weights := cyclicRow(all, 3*s.direction+gate, s.size)
		for i, v := range memory {
			sums[i] += float32(weights[i%s.size] * v)
		}
	}
	s.applyActivation(0, sums, sums)
}
