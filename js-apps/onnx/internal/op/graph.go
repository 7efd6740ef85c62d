package op

import (
	"slices"

	"concordat/js-apps/onnx/tensor"
)

// Value is a tensor of the graph: an input, a constant, or the output of a node.
type Value struct {
	Name     string
	Type     tensor.Type
	Constant *Constant // nil if it is known only in a run
	Producer *Node     // nil for inputs and constants

	port  *Port // of an input of the model
	reads int   // by live nodes, and as an output of the graph
	slot  int   // its slot in a run, from 1 on
}

// Reads returns how often nodes read the value. An output of the graph counts as one more.
func (v *Value) Reads() int { return v.reads }

// ProducedBy returns the node that computes v if its operator is a standard one of that name, or
// nil. Fusions match their pattern with it, from its last node upwards. v may be nil.
func (v *Value) ProducedBy(operator string) *Node {
	if v == nil || v.Producer == nil || v.Producer.Op != operator || v.Producer.Domain != Standard {
		return nil
	}
	return v.Producer
}

// Graph is a model's nodes, each after those whose outputs it reads.
type Graph struct {
	Nodes   []*Node
	Inputs  []*Value
	Outputs []*Value
}

// Rewrite changes a graph after its types are known and its constants are folded, and before any
// other node is built. Nodes have their number of inputs and the names of their attributes checked.
type Rewrite func(g *Graph) error

// Replace makes n compute its outputs from other inputs, by another Build and under another name.
// The inputs must be computed before n. Nodes whose outputs are then not read are never built;
// their attributes can still be read.
func (n *Node) Replace(name string, build Build, inputs ...*Value) {
	old := n.Inputs
	n.Op, n.build, n.Inputs = name, build, slices.Clone(inputs)
	addReads(inputs)
	dropReads(old)
}

func addReads(values []*Value) {
	for _, v := range values {
		if v != nil {
			v.reads++
		}
	}
}

// IsDead reports whether a rewrite has made the node needless.
func (n *Node) IsDead() bool { return n.dead }

// dropReads takes one read from each value, and ends the nodes whose outputs have none left.
func dropReads(values []*Value) {
	for todo := slices.Clone(values); len(todo) > 0; {
		v := todo[len(todo)-1]
		if todo = todo[:len(todo)-1]; v == nil {
			continue
		}
		v.reads--
		if n := v.Producer; v.reads == 0 && n != nil && !n.dead && !n.hasReadOutput() {
			n.dead = true
			todo = append(todo, n.Inputs...)
		}
	}
}

func (n *Node) hasReadOutput() bool {
	return slices.ContainsFunc(n.Outputs, func(v *Value) bool { return v.reads > 0 })
}
