package standard

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

var scan = op.Operator{
	Name: "Scan", Since: 9, MinIn: 1, MaxIn: op.Many, MaxOut: op.Many, Build: buildScan,
	Attrs: "body num_scan_inputs scan_input_axes scan_input_directions " +
		"scan_output_axes scan_output_directions",
	Results: func(n *op.Node) []tensor.Type {
		if body := n.Body(); body != nil {
			return body.Types
		}
		return nil
	},
}

// scanner runs a body once for each index of an axis. Its inputs are states, then tensors of which
// each step gets a slice, then what the body captures. Its outputs are the last states, then
// tensors to which each step gives a slice.
type scanner struct {
	body    *op.Program
	states  int
	in, out []course
}

// course says how the steps go through a tensor.
type course struct {
	axis     int
	backward bool
}

func buildScan(n *op.Node) (op.Func, error) {
	body, own, scanned := n.Body(), len(n.Inputs)-n.Captured, n.Int("num_scan_inputs", 0)
	if scanned < 1 || scanned > own || len(body.Types) < own-scanned ||
		len(body.Types) < len(n.Outputs) {
		return nil, errors.New("its inputs and outputs do not fit num_scan_inputs and the body")
	}
	s := &scanner{body: body, states: own - scanned}
	for i := range s.states {
		n.Want(i, body.Types[i])
	}
	s.in = courses(n, "scan_input", scanned)
	s.out = courses(n, "scan_output", len(body.Types)-s.states)
	return s.run, nil
}

func courses(n *op.Node, prefix string, count int) []course {
	axes, directions := n.Ints(prefix+"_axes"), n.Ints(prefix+"_directions")
	list := make([]course, count)
	if len(axes) != 0 && len(axes) != count || len(directions) != 0 && len(directions) != count {
		n.Fail(fmt.Errorf("%s_axes and %[1]s_directions need %d numbers", prefix, count))
		return nil
	}
	for i, axis := range axes {
		list[i].axis = axis
	}
	for i, direction := range directions {
		list[i].backward = direction != 0
	}
	return list
}

// track is a tensor that the steps go through, or a state, which is the same place for all.
type track struct {
	whole  *tensor.Tensor
	shape  tensor.Shape // of a slice
	layout array.Layout // of the first step's slice
	stride int
	steps  int
}

func (k course) through(t *tensor.Tensor) (track, error) {
	axis, err := op.Axis(k.axis, t.Rank())
	if err != nil {
		return track{}, err
	}
	rest, strides := others([]int{axis}, t.Rank()), array.Dense(t.Shape()).Strides
	r := track{
		whole: t, shape: array.Pick(t.Shape(), rest),
		layout: array.Layout{Strides: array.Pick(strides, rest)},
		stride: strides[axis], steps: t.Shape()[axis],
	}
	if k.backward {
		r.layout.Start, r.stride = (r.steps-1)*r.stride, -r.stride
	}
	return r, nil
}

func (r *track) at(step int) array.Layout {
	return array.Layout{Start: r.layout.Start + step*r.stride, Strides: r.layout.Strides}
}

// scanning is one run of a scanner.
type scanning struct {
	*scanner
	c       *op.Call
	inputs  []*tensor.Tensor // of the body
	sources []track          // the states, then the scanned inputs
	targets []track          // the states, then from the first step on the scanned outputs
	steps   int
}

func (s *scanner) run(c *op.Call) error {
	r := &scanning{scanner: s, c: c}
	err := r.begin()
	for step := 0; step < r.steps && err == nil; step++ {
		if err = cmp.Or(c.Err(), r.read(step)); err == nil {
			err = c.Run(s.body, r.inputs, func(results []*tensor.Tensor) error {
				return r.write(step, results)
			})
		}
	}
	return err
}

func (r *scanning) begin() error {
	for i := range r.c.Inputs() {
		r.inputs = append(r.inputs, r.c.Input(i))
	}
	for i, t := range r.inputs[:r.states] {
		state, err := extract(r.c, i, t.Shape(), t, array.Dense(t.Shape()))
		if err != nil {
			return err
		}
		fixed := track{whole: state, shape: t.Shape(), layout: array.Dense(t.Shape())}
		r.sources = append(r.sources, fixed)
	}
	r.targets = slices.Clone(r.sources)
	for i, k := range r.in {
		source, err := k.through(r.inputs[r.states+i])
		if err != nil {
			return err
		}
		if source.steps == 0 || i > 0 && source.steps != r.steps {
			return errors.New("the scanned inputs are empty or differ in length")
		}
		r.sources, r.steps = append(r.sources, source), source.steps
	}
	for i, source := range r.sources {
		var err error
		if r.inputs[i], err = r.c.Output(-1, source.whole.Type(), source.shape); err != nil {
			return err
		}
	}
	return nil
}

// read copies a step's inputs. So its results, which may share their memory, can be written in any
// order.
func (r *scanning) read(step int) error {
	for i, s := range r.sources {
		err := array.Copy(r.c, s.shape, r.inputs[i], array.Dense(s.shape), s.whole, s.at(step))
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *scanning) write(step int, results []*tensor.Tensor) error {
	for i, t := range results {
		if i == len(r.targets) {
			if err := r.addTarget(t); err != nil {
				return err
			}
		}
		to := &r.targets[i]
		if !slices.Equal(t.Shape(), to.shape) {
			return fmt.Errorf("output %d of the body changes from %s to %s", i, to.shape, t.Shape())
		}
		err := array.Copy(r.c, to.shape, to.whole, to.at(step), t, array.Dense(to.shape))
		if err != nil {
			return err
		}
	}
	return nil
}

// addTarget makes the next scanned output, of slices like the first step's.
func (r *scanning) addTarget(first *tensor.Tensor) error {
	k := r.out[len(r.targets)-r.states]
	axis, err := op.Axis(k.axis, first.Rank()+1)
	if err != nil {
		return err
	}
	shape := slices.Insert(slices.Clone(first.Shape()), axis, r.steps)
	whole, err := r.c.Output(len(r.targets), first.Type(), shape)
	if err != nil {
		return err
	}
	target, err := k.through(whole)
	r.targets = append(r.targets, target)
	return err
}
