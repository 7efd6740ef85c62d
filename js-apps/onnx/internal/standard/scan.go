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

var scanOperator = op.Operator{
	Name: "Scan", Since: 9, MinIn: 1, MaxIn: op.Variadic, MaxOut: op.Variadic, Build: buildScan,
	Attrs: "body num_scan_inputs scan_input_axes scan_input_directions " +
		"scan_output_axes scan_output_directions",
	Results: func(n *op.Node) []tensor.Type {
		if body := n.Body(); body != nil {
			return body.Types
		}
		return nil
	},
}

// scanOp runs a body once for each index of an axis. Its inputs are states, then tensors of which
// each step gets a slice, then what the body captures. Its outputs are the last states, then
// tensors to which each step gives a slice.
type scanOp struct {
	body    *op.Program
	states  int
	in, out []scanAxis
}

// scanAxis says how the steps go through a tensor.
type scanAxis struct {
	axis     int
	backward bool
}

func buildScan(n *op.Node) (op.Func, error) {
	body, own, scanned := n.Body(), len(n.Inputs)-n.Captured, n.Int("num_scan_inputs", 0)
	if scanned < 1 || scanned > own || len(body.Types) < own-scanned ||
		len(body.Types) < len(n.Outputs) {
		return nil, errors.New("its inputs and outputs do not fit num_scan_inputs and the body")
	}
	s := &scanOp{body: body, states: own - scanned}
	for i := range s.states {
		n.RequireType(i, body.Types[i])
	}
	s.in = readScanAxes(n, "scan_input", scanned)
	s.out = readScanAxes(n, "scan_output", len(body.Types)-s.states)
	return s.run, nil
}

func readScanAxes(n *op.Node, prefix string, count int) []scanAxis {
	axes, directions := n.Ints(prefix+"_axes"), n.Ints(prefix+"_directions")
	list := make([]scanAxis, count)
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

// scanView is a tensor that the steps go through, or a state, which is the same place for all.
type scanView struct {
	whole  *tensor.Tensor
	shape  tensor.Shape // of a slice
	layout array.Layout // of the first step's slice
	stride int
	steps  int
}

func (k scanAxis) newView(t *tensor.Tensor) (scanView, error) {
	axis, err := op.NormalizeAxis(k.axis, t.Rank())
	if err != nil {
		return scanView{}, err
	}
	rest, strides := otherAxes([]int{axis}, t.Rank()), array.DenseLayout(t.Shape()).Strides
	r := scanView{
		whole: t, shape: array.Pick(t.Shape(), rest),
		layout: array.Layout{Strides: array.Pick(strides, rest)},
		stride: strides[axis], steps: t.Shape()[axis],
	}
	if k.backward {
		r.layout.Start, r.stride = (r.steps-1)*r.stride, -r.stride
	}
	return r, nil
}

func (r *scanView) layoutAtStep(step int) array.Layout {
	return array.Layout{Start: r.layout.Start + step*r.stride, Strides: r.layout.Strides}
}

// scanRun is one run of a scanOp.
type scanRun struct {
	*scanOp
	c       *op.Call
	inputs  []*tensor.Tensor // of the body
	sources []scanView       // the states, then the scanned inputs
	targets []scanView       // the states, then from the first step on the scanned outputs
	steps   int
}

func (s *scanOp) run(c *op.Call) error {
	r := &scanRun{scanOp: s, c: c}
	err := r.prepareInputs()
	for step := 0; step < r.steps && err == nil; step++ {
		if err = cmp.Or(c.Err(), r.readStepInputs(step)); err == nil {
			err = c.RunBody(s.body, r.inputs, func(results []*tensor.Tensor) error {
				return r.writeStepOutputs(step, results)
			})
		}
	}
	return err
}

func (r *scanRun) prepareInputs() error {
	for i := range r.c.InputCount() {
		r.inputs = append(r.inputs, r.c.Input(i))
	}
	for i, t := range r.inputs[:r.states] {
		state, err := copyToOutput(r.c, i, t.Shape(), t, array.DenseLayout(t.Shape()))
		if err != nil {
			return err
		}
		fixed := scanView{whole: state, shape: t.Shape(), layout: array.DenseLayout(t.Shape())}
		r.sources = append(r.sources, fixed)
	}
	r.targets = slices.Clone(r.sources)
	for i, k := range r.in {
		source, err := k.newView(r.inputs[r.states+i])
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
		if r.inputs[i], err = r.c.NewOutput(-1, source.whole.Type(), source.shape); err != nil {
			return err
		}
	}
	return nil
}

// readStepInputs copies a step's inputs. So its results, which may share their memory, can be
// written in any order.
func (r *scanRun) readStepInputs(step int) error {
	for i, s := range r.sources {
		err := array.Copy(r.c, s.shape, r.inputs[i], array.DenseLayout(s.shape), s.whole,
			s.layoutAtStep(step))
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *scanRun) writeStepOutputs(step int, results []*tensor.Tensor) error {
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
		err := array.Copy(r.c, to.shape, to.whole, to.layoutAtStep(step), t,
			array.DenseLayout(to.shape))
		if err != nil {
			return err
		}
	}
	return nil
}

// addTarget makes the next scanned output, of slices like the first step's.
func (r *scanRun) addTarget(first *tensor.Tensor) error {
	k := r.out[len(r.targets)-r.states]
	axis, err := op.NormalizeAxis(k.axis, first.Rank()+1)
	if err != nil {
		return err
	}
	shape := slices.Insert(slices.Clone(first.Shape()), axis, r.steps)
	whole, err := r.c.NewOutput(len(r.targets), first.Type(), shape)
	if err != nil {
		return err
	}
	target, err := k.newView(whole)
	r.targets = append(r.targets, target)
	return err
}
