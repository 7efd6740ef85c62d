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
	g, err := c.link(s)
	if err != nil {
		return nil, err
	}
	if err := c.each(g, c.fold); err != nil {
		return nil, err
	}
	if c.Rewrite != nil {
		if err := c.Rewrite(g); err != nil {
			return nil, err
		}
	}
	p := newProgram(g.Inputs)
	if err := c.each(g, p.add); err != nil {
		return nil, err
	}
	return p, p.finish(g.Outputs)
}

// each calls f for the live nodes in order.
func (c *Compiler) each(g *Graph, f func(*Node) error) error {
	for _, n := range g.Nodes {
		if n.dead {
			continue
		}
		if err := c.Context.Err(); err != nil {
			return err
		}
		if err := f(n); err != nil {
			return describe(n.Op, n.Name, err)
		}
	}
	g.Nodes = slices.DeleteFunc(g.Nodes, (*Node).Dead)
	return nil
}

// fold computes a node whose inputs are all constant, within what is left of the budget.
func (c *Compiler) fold(n *Node) error {
	if slices.ContainsFunc(n.Inputs, func(v *Value) bool { return v != nil && v.Constant == nil }) {
		return nil
	}
	p := newProgram(nil)
	needed := slices.DeleteFunc(slices.Clone(n.Outputs), func(v *Value) bool {
		return v.reads == 0
	})
	if err := p.add(n); err != nil {
		return err
	}
	if err := p.finish(needed); err != nil {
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
			v.Constant.release(v.reads)
		}
	}
	for i, v := range needed {
		v.Producer, v.slot = nil, 0
		if v.Constant, err = Held(c.Budget, results[i]); err != nil {
			return err
		}
	}
	n.dead = true
	return nil
}

func newProgram(inputs []*Value) *Program {
	p := &Program{start: make([]slot, 1+len(inputs)), inputs: len(inputs)}
	for i, v := range inputs {
		v.slot = 1 + i
	}
	return p
}

// add builds a node as the next step.
func (p *Program) add(n *Node) error {
	if err := n.Reserve(stepSize + slotSize*int64(len(n.Inputs)+len(n.Outputs))); err != nil {
		return err
	}
	run, err := n.build(n)
	n.compiler.Budget.Used -= n.borrowed
	if n.Fail(err); n.err != nil {
		return n.err
	}
	s := step{op: n.Op, run: run, in: make([]int, len(n.Inputs))}
	for i, v := range n.Inputs {
		if v != nil && (n.taken == nil || !n.taken[i]) {
			if s.in[i], err = p.slotOf(v); err != nil {
				return err
			}
		}
	}
	for _, v := range n.Inputs {
		if v != nil && v.Constant != nil {
			if v.reads--; v.slot == 0 {
				v.Constant.release(v.reads)
			}
		}
	}
	for _, v := range n.Outputs {
		v.slot, p.start = len(p.start), append(p.start, slot{})
		s.out, s.types = append(s.out, v.slot), append(s.types, v.Type)
		s.needed = append(s.needed, v.reads > 0)
	}
	p.steps, p.Dense = append(p.steps, s), p.Dense || n.Dense || n.body != nil && n.body.Dense
	return nil
}

// slotOf returns the slot of a value. It loads a constant that has none yet.
func (p *Program) slotOf(v *Value) (int, error) {
	if v.slot != 0 {
		return v.slot, nil
	}
	if v.Constant == nil {
		return 0, fmt.Errorf("%.64q is read before it is computed", v.Name)
	}
	t, err := v.Constant.Tensor()
	v.slot, p.start = len(p.start), append(p.start, slot{tensor: t})
	return v.slot, err
}

// finish names the outputs, and works out after which step each other slot is free.
func (p *Program) finish(outputs []*Value) error {
	for _, v := range outputs {
		slot, err := p.slotOf(v)
		if err != nil {
			return err
		}
		p.outputs, p.Types = append(p.outputs, slot), append(p.Types, v.Type)
	}
	later := make([]bool, len(p.start))
	for _, slot := range p.outputs {
		later[slot] = true
	}
	for i := range slices.Backward(p.steps) {
		s := &p.steps[i]
		for _, slot := range slices.Concat(s.in, s.out) {
			if !later[slot] {
				later[slot], s.last = true, append(s.last, slot)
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
	s := attr[*Source](n, "body", nil)
	if s == nil || len(s.Inputs) != len(n.Inputs) {
		n.Fail(errors.New("it needs a body with as many inputs as it has"))
		return nil
	}
	for i := range s.Inputs {
		if declared := s.Inputs[i].Type; declared != 0 {
			n.Want(i, declared)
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

// Now returns a Call without inputs and outputs, with which Build can use what is written for a
// Func. Its scratch is garbage afterwards, and must fit what is left of the model's memory.
func (n *Node) Now() *Call {
	budget := n.compiler.Budget
	left := &pool{limit: budget.Limit - budget.Used}
	return &Call{Threads: 1, ctx: n.compiler.Context, pool: left, step: &step{}}
}
