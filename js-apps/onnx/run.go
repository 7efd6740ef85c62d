package onnx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/js-apps/onnx/tensor"
)

// Run computes outputs. It does not change the inputs, and the outputs are the caller's own.
func (m *Model) Run(
	ctx context.Context, inputs map[string]*tensor.Tensor, o Options,
) (map[string]*tensor.Tensor, error) {
	ordered, err := m.orderInputs(inputs)
	if err == nil {
		err = checkPortNames(m.outputs, "output", o.Outputs)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInput, err)
	}
	results, err := m.program.Run(ctx, ordered, o.Threads, cmp.Or(o.Memory, DefaultMemory))
	switch {
	case err == nil:
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, ErrLimit):
		return nil, err
	default:
		return nil, fmt.Errorf("%w: %w", ErrInput, err)
	}
	outputs := make(map[string]*tensor.Tensor, len(results))
	for i, p := range m.outputs {
		if len(o.Outputs) == 0 || slices.Contains(o.Outputs, p.Name) {
			outputs[p.Name] = results[i]
		}
	}
	return outputs, nil
}

// orderInputs checks inputs, and returns them in the model's order.
func (m *Model) orderInputs(inputs map[string]*tensor.Tensor) ([]*tensor.Tensor, error) {
	ordered := make([]*tensor.Tensor, len(m.inputs))
	for i, p := range m.inputs {
		ordered[i] = inputs[p.Name]
	}
	if len(inputs) != len(ordered) || slices.Contains(ordered, nil) {
		if err := checkPortNames(m.inputs, "input", slices.Sorted(maps.Keys(inputs))); err != nil {
			return nil, err
		}
	}
	for i, p := range m.inputs {
		if t := ordered[i]; t == nil {
			return nil, fmt.Errorf("the input %.64q is missing: expected %s", p.Name,
				p.formatType())
		} else if !p.acceptsTensor(t) {
			return nil, fmt.Errorf("the input %.64q is %s: expected %s", p.Name, t, p.formatType())
		}
	}
	return ordered, nil
}

func (p Port) acceptsTensor(t *tensor.Tensor) bool {
	fits := func(want, have int) bool { return want < 0 || want == have }
	return t.Type() == p.Type && (p.Shape == nil || slices.EqualFunc(p.Shape, t.Shape(), fits))
}

func (p Port) formatType() string {
	if p.Shape == nil {
		return p.Type.String()
	}
	return p.Type.String() + " " + p.Shape.String()
}

// checkPortNames returns an error for the first name that no port has.
func checkPortNames(ports []Port, kind string, names []string) error {
	for _, name := range names {
		if slices.ContainsFunc(ports, func(p Port) bool { return p.Name == name }) {
			continue
		}
		var have []string
		for _, p := range ports[:min(len(ports), 32)] {
			have = append(have, fmt.Sprintf("%.64q", p.Name))
		}
		if len(have) < len(ports) {
			have = append(have, "...")
		}
		return fmt.Errorf("there is no %s %.64q: expected %s",
			kind, name, cmp.Or(strings.Join(have, ", "), "none"))
	}
	return nil
}
