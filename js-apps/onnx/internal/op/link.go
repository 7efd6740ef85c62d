package op

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/js-apps/onnx/tensor"
)

// Source is a graph as a file has it: its parts refer to each other by name, and are unchecked.
type Source struct {
	Inputs, Outputs []Port
	Constants       map[string]*Constant
	Nodes           []*SourceNode

	nested bool // it is the body of a node
}

// SourceNode is a node of a Source. An empty name stands for an input or output that is left out.
// An attribute is an int64, float32 or string, a slice of these, a *Constant or a *Source.
type SourceNode struct {
	Op, Domain, Name string
	Inputs, Outputs  []string
	Attrs            map[string]any
}

// Port is a declared input or output. Its type is 0 and its shape nil if the file leaves them open.
type Port struct {
	Name  string
	Type  tensor.Type
	Shape tensor.Shape // -1 for a size that varies
}

// Walk calls f for each node, also for those of the graphs in attributes.
func (s *Source) Walk(f func(*SourceNode)) {
	for _, n := range s.Nodes {
		f(n)
		if body := n.bodyGraph(); body != nil {
			body.Walk(f)
		}
	}
}

func (n *SourceNode) bodyGraph() *Source {
	body, _ := n.Attrs["body"].(*Source)
	return body
}

// captureOuterValues makes the values that a node's body reads from outside further inputs of both.
// It returns their number.
func (n *SourceNode) captureOuterValues() int {
	body := n.bodyGraph()
	if body == nil {
		return 0
	}
	outer := body.undefinedNames()
	for _, name := range outer {
		n.Inputs, body.Inputs = append(n.Inputs, name), append(body.Inputs, Port{Name: name})
	}
	return len(outer)
}

// undefinedNames returns the sorted names that the graph reads and does not define.
func (s *Source) undefinedNames() []string {
	names := map[string]bool{}
	for _, p := range s.Outputs {
		names[p.Name] = true
	}
	for _, n := range s.Nodes {
		reads := n.Inputs
		if body := n.bodyGraph(); body != nil {
			reads = slices.Concat(reads, body.undefinedNames())
		}
		for _, name := range reads {
			names[name] = true
		}
	}
	for _, n := range s.Nodes {
		for _, name := range n.Outputs {
			delete(names, name)
		}
	}
	for _, p := range s.Inputs {
		delete(names, p.Name)
	}
	maps.DeleteFunc(names, func(name string, _ bool) bool {
		return name == "" || s.Constants[name] != nil
	})
	return slices.Sorted(maps.Keys(names))
}

// linker turns the names of a Source into values with types.
type linker struct {
	*Compiler
	graph   Graph
	values  map[string]*Value
	waiting map[string][]*pendingNode // by the name that they lack
	ready   []*pendingNode
}

// pendingNode is a node of which the first inputs are known.
type pendingNode struct {
	*SourceNode
	known    int
	captured int
}

// linkGraph checks a Source, whose inputs all have types, and sorts its nodes.
func (c *Compiler) linkGraph(s *Source) (*Graph, error) {
	l := &linker{Compiler: c, values: map[string]*Value{}, waiting: map[string][]*pendingNode{}}
	for name, constant := range s.Constants {
		l.values[name] = &Value{Name: name, Type: constant.Type, Constant: constant}
	}
	for _, p := range s.Inputs {
		if !p.Type.Valid() {
			return nil, fmt.Errorf("the input %.64q has no type", p.Name)
		}
		v := &Value{Name: p.Name, Type: p.Type}
		if !s.nested {
			v.port = &p
		}
		l.graph.Inputs = append(l.graph.Inputs, v)
		if err := l.defineValue(p.Name, v); err != nil {
			return nil, err
		}
	}
	for _, n := range s.Nodes {
		l.ready = append(l.ready, &pendingNode{SourceNode: n, captured: n.captureOuterValues()})
		if err := l.drainReady(); err != nil {
			return nil, err
		}
	}
	if len(l.waiting) > 0 {
		return nil, l.unresolvedError(s)
	}
	return &l.graph, l.resolveOutputs(s.Outputs)
}

func (l *linker) unresolvedError(s *Source) error {
	name, why := slices.Min(slices.Collect(maps.Keys(l.waiting))), "which depends on a cycle"
	for _, missing := range s.undefinedNames() {
		if l.waiting[missing] != nil {
			name, why = missing, "which nothing defines"
			break
		}
	}
	n := l.waiting[name][0]
	return wrapNodeError(n.Op, n.Name, fmt.Errorf("it reads %.64q, %s", name, why))
}

func wrapNodeError(operator, name string, err error) error {
	if name == "" {
		return fmt.Errorf("%s: %w", operator, err)
	}
	return fmt.Errorf("%s %.64q: %w", operator, name, err)
}

func (l *linker) defineValue(name string, v *Value) error {
	if name == "" {
		return nil
	}
	if l.values[name] != nil {
		return fmt.Errorf("%.64q is defined twice", name)
	}
	l.values[name] = v
	l.ready = append(l.ready, l.waiting[name]...)
	delete(l.waiting, name)
	return nil
}

func (l *linker) isDefined(name string) bool { return name == "" || l.values[name] != nil }

// drainReady adds the nodes whose inputs are known, and lets the others wait.
func (l *linker) drainReady() error {
	for len(l.ready) > 0 {
		p := l.ready[0]
		l.ready = l.ready[1:]
		for p.known < len(p.Inputs) && l.isDefined(p.Inputs[p.known]) {
			p.known++
		}
		if p.known < len(p.Inputs) {
			l.waiting[p.Inputs[p.known]] = append(l.waiting[p.Inputs[p.known]], p)
		} else if err := l.addNode(p); err != nil {
			return wrapNodeError(p.Op, p.Name, err)
		}
	}
	return nil
}

func (l *linker) addNode(p *pendingNode) error {
	o := l.Operators[Key{p.Domain, p.Op}]
	if o == nil {
		return errors.New("the operator is not supported")
	}
	n := &Node{
		Op: p.Op, Domain: p.Domain, Name: p.Name, Opset: l.Opsets[p.Domain], Attrs: p.Attrs,
		Captured: p.captured, build: o.Build, compiler: l.Compiler,
	}
	for _, name := range trimOmitted(p.Inputs) {
		n.Inputs = append(n.Inputs, l.values[name])
	}
	outputs := trimOmitted(p.Outputs)
	if err := o.validateNode(n, len(outputs)); err != nil {
		return err
	}
	if v := n.aliasedValue(outputs[0]); v != nil {
		return l.defineValue(outputs[0], v)
	}
	types := []tensor.Type{n.Type(0)}
	if o.Results != nil {
		types = o.Results(n)
	}
	if len(types) == 0 || slices.Contains(types, 0) {
		n.Fail(errors.New("the types of its outputs are not known"))
	}
	for i := 0; i < len(outputs) && n.err == nil; i++ {
		v := &Value{Name: outputs[i], Type: types[min(i, len(types)-1)], Producer: n}
		n.Outputs = append(n.Outputs, v)
		n.Fail(l.defineValue(v.Name, v))
	}
	l.graph.Nodes = append(l.graph.Nodes, n)
	return n.err
}

// aliasedValue returns the output of a node that computes nothing. So weights in a Constant node,
// and those that several layers share through Identity, stay in the file until they are packed.
func (n *Node) aliasedValue(name string) *Value {
	if c, ok := n.Attrs["value"].(*Constant); ok && n.Op == "Constant" && len(n.Attrs) == 1 {
		return &Value{Name: name, Type: c.Type, Constant: c}
	}
	if n.Op == "Identity" {
		return n.Inputs[0]
	}
	return nil
}

func trimOmitted(names []string) []string {
	for len(names) > 0 && names[len(names)-1] == "" {
		names = names[:len(names)-1]
	}
	return names
}

// validateNode compares a node with what its operator declares.
func (o *Operator) validateNode(n *Node, outputs int) error {
	needed := o.MinIn
	if o.MaxIn == Variadic {
		needed = max(needed, len(n.Inputs))
	}
	switch since := max(o.Since, 1); {
	case o.needsV2 && !n.V2():
		return ErrNeedsV2
	case n.Opset < since:
		return fmt.Errorf("the model has opset %d, and %d or later is needed", n.Opset, since)
	case len(n.Inputs) > max(o.MinIn, o.MaxIn):
		return fmt.Errorf("it has %d inputs, and takes %d", len(n.Inputs), max(o.MinIn, o.MaxIn))
	case len(n.Inputs) < needed || slices.Contains(n.Inputs[:needed], nil):
		return fmt.Errorf("it needs %d inputs", needed)
	case outputs == 0 || outputs > max(o.MaxOut, 1):
		return fmt.Errorf("it has %d outputs, and gives 1 to %d", outputs, max(o.MaxOut, 1))
	}
	known := strings.Fields(o.Attrs)
	for _, name := range slices.Sorted(maps.Keys(n.Attrs)) {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the attribute %.64q is not supported", name)
		}
	}
	return nil
}

// resolveOutputs finds the graph's outputs, and counts the reads of all that they need.
func (l *linker) resolveOutputs(ports []Port) error {
	for _, p := range ports {
		v := l.values[p.Name]
		if v == nil {
			return fmt.Errorf("nothing defines the output %.64q", p.Name)
		}
		if p.Type != 0 && p.Type != v.Type {
			return fmt.Errorf("the output %.64q is declared as %s, and is %s", p.Name, p.Type,
				v.Type)
		}
		v.reads++
		l.graph.Outputs = append(l.graph.Outputs, v)
	}
	for _, n := range slices.Backward(l.graph.Nodes) {
		if n.dead = !n.hasReadOutput(); !n.dead {
			addReads(n.Inputs)
		}
	}
	return nil
}
