package op

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Key names an operator.
type Key struct{ Domain, Name string }

// Compiler makes programs of the graphs of one model.
type Compiler struct {
	Context   context.Context
	Operators map[Key]*Operator
	Opsets    map[string]int // by domain
	Rewrite   Rewrite        // may be nil
	Budget    *Budget
	V1        bool // the executor is concordat-onnx/1

	// What Compile has found out.
	UsesV2   bool // the two executors treat a node differently
	Examples []Example
}

// About the memory of a step and its Func, and that of each of its inputs and outputs.
const (
	stepSize = 512
	slotSize = 48
)

// Compile checks a graph, folds its constants, rewrites it and builds its nodes.
func (c *Compiler) Compile(s *Source) (*Program, error) {
	g, err := c.linkGraph(s)
	if err != nil {
		return nil, err
	}
	if err := c.forEachLiveNode(g, c.foldConstants); err != nil {
		return nil, err
	}
	if c.Rewrite != nil {
		if err := c.Rewrite(g); err != nil {
			return nil, err
		}
	}
	p := newProgram(g.Inputs)
	if err := c.forEachLiveNode(g, p.addStep); err != nil {
		return nil, err
	}
	return p, p.bindOutputs(g.Outputs)
}

// forEachLiveNode calls f for the live nodes in order.
func (c *Compiler) forEachLiveNode(g *Graph, f func(*Node) error) error {
	for _, n := range g.Nodes {
		if n.dead {
			continue
		}
		if err := c.Context.Err(); err != nil {
			return err
		}
		if err := f(n); err != nil {
			return wrapNodeError(n.Op, n.Name, err)
		}
	}
	g.Nodes = slices.DeleteFunc(g.Nodes, (*Node).IsDead)
	return nil
}

// foldConstants computes a node whose inputs are all constant, within what is left of the budget.
func (c *Compiler) foldConstants(n *Node) error {
	if slices.ContainsFunc(n.Inputs, func(v *Value) bool { return v != nil && v.Constant == nil }) {
		return nil
	}
	p := newProgram(nil)
	needed := slices.DeleteFunc(slices.Clone(n.Outputs), func(v *Value) bool {
		return v.reads == 0
	})
	if err := p.addStep(n); err != nil {
		return err
	}
	if err := p.bindOutputs(needed); err != nil {
		return err
	}
	results, err := p.Run(c.Context, nil, 1, c.Budget.Limit-c.Budget.Used)
	if failed := new(stepError); errors.As(err, &failed) {
		return failed.err
	} else if err != nil {
		return err
	}
	for _, v := range n.Inputs {
		if v != nil {
			v.slot = 0
			v.Constant.releaseMemory(v.reads)
		}
	}
	for i, v := range needed {
		v.Producer, v.slot = nil, 0
		if v.Constant, err = NewMemoryConstant(c.Budget, results[i]); err != nil {
			return err
		}
	}
	n.dead = true
	return nil
}

func newProgram(inputs []*Value) *Program {
	p := &Program{initialSlots: make([]valueSlot, 1+len(inputs)), inputs: len(inputs)}
	for i, v := range inputs {
		v.slot = 1 + i
	}
	return p
}

// addStep builds a node as the next step.
func (p *Program) addStep(n *Node) error {
	if err := n.Reserve(stepSize + slotSize*int64(len(n.Inputs)+len(n.Outputs))); err != nil {
		return err
	}
	run, err := n.build(n)
	n.compiler.Budget.Used -= n.borrowed
	if n.Fail(err); n.err != nil {
		return n.err
	}
	s := programStep{op: n.Op, run: run, in: make([]int, len(n.Inputs))}
	for i, v := range n.Inputs {
		if v != nil && (n.taken == nil || !n.taken[i]) {
			if s.in[i], err = p.assignSlot(v); err != nil {
				return err
			}
		}
	}
	for _, v := range n.Inputs {
		if v != nil && v.Constant != nil {
			if v.reads--; v.slot == 0 {
				v.Constant.releaseMemory(v.reads)
			}
		}
	}
	for _, v := range n.Outputs {
		v.slot, p.initialSlots = len(p.initialSlots), append(p.initialSlots, valueSlot{})
		s.out, s.types = append(s.out, v.slot), append(s.types, v.Type)
		s.needed = append(s.needed, v.reads > 0)
	}
	p.steps, p.NeedsFastKernels = append(p.steps, s), p.NeedsFastKernels || n.NeedsFastKernels ||
		n.body != nil && n.body.NeedsFastKernels
	return nil
}

// assignSlot returns the slot of a value. It loads a constant that has none yet.
func (p *Program) assignSlot(v *Value) (int, error) {
	if v.slot != 0 {
		return v.slot, nil
	}
	if v.Constant == nil {
		return 0, fmt.Errorf("%.64q is read before it is computed", v.Name)
	}
	t, err := v.Constant.Tensor()
	v.slot, p.initialSlots = len(p.initialSlots), append(p.initialSlots, valueSlot{tensor: t})
	return v.slot, err
}

// bindOutputs names the outputs, and works out after which step each other slot is free.
func (p *Program) bindOutputs(outputs []*Value) error {
	for _, v := range outputs {
		slot, err := p.assignSlot(v)
		if err != nil {
			return err
		}
		p.outputs, p.Types = append(p.outputs, slot), append(p.Types, v.Type)
	}
	later := make([]bool, len(p.initialSlots))
	for _, slot := range p.outputs {
		later[slot] = true
	}
	for i := range slices.Backward(p.steps) {
		s := &p.steps[i]
		for _, slot := range slices.Concat(s.in, s.out) {
			if !later[slot] {
				later[slot], s.lastUses = true, append(s.lastUses, slot)
			}
		}
	}
	return nil
}

// Body returns the program of the graph in the attribute body, whose inputs have the types of the
// node's own. It returns nil after an error.
func (n *Node) Body() *Program {
	if n.body != nil || n.err != nil {
		return n.body
	}
	s := typedAttr[*Source](n, "body", nil)
	if s == nil || len(s.Inputs) != len(n.Inputs) {
		n.Fail(errors.New("it needs a body with as many inputs as it has"))
		return nil
	}
	for i := range s.Inputs {
		if declared := s.Inputs[i].Type; declared != 0 {
			n.RequireType(i, declared)
		}
		s.Inputs[i].Type = n.Type(i)
	}
	s.nested = true
	body, err := n.compiler.Compile(s)
	if n.Fail(err); n.err == nil {
		n.body = body
	}
	return n.body
}

// LoadTimeCall returns a Call without inputs and outputs, with which Build can use what is written
// for a Func. Its scratch is garbage afterwards, and must fit what is left of the model's memory.
func (n *Node) LoadTimeCall() *Call {
	budget := n.compiler.Budget
	left := &bufferPool{limit: budget.Limit - budget.Used}
	return &Call{Threads: 1, ctx: n.compiler.Context, pool: left, step: &programStep{}}
}
