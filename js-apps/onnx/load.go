package onnx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"concordat/js-apps/onnx/internal/file"
	"concordat/js-apps/onnx/internal/ml"
	"concordat/js-apps/onnx/internal/neural"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// Load reads and checks a model. It reads weights piece by piece, and does not keep r.
func Load(ctx context.Context, r io.ReaderAt, size int64, limits Limits) (*Model, error) {
	if size < 0 || size > MaxFileSize {
		return nil, fmt.Errorf("%w: a file has at most %d bytes", ErrModel, MaxFileSize)
	}
	if limits.Executor != "" && !Supports(limits.Executor) {
		return nil, fmt.Errorf("%w: this program has no executor %.40q", ErrModel, limits.Executor)
	}
	source := &errorTrackingReader{r: r}
	m, err := compileModel(ctx, source, size, limits)
	source.r = nil
	switch {
	case source.err != nil:
		return nil, fmt.Errorf("reading the model: %w", source.err)
	case err == nil:
		return m, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	return nil, fmt.Errorf("%w: %w", ErrModel, err)
}

// errorTrackingReader keeps the error of a reader, which is no fault of the model.
type errorTrackingReader struct {
	r   io.ReaderAt
	err error
}

func (w *errorTrackingReader) ReadAt(p []byte, at int64) (int, error) {
	n, err := w.r.ReadAt(p, at)
	if n < len(p) {
		w.err = cmp.Or(err, io.ErrUnexpectedEOF)
	}
	return n, err
}

func compileModel(ctx context.Context, r io.ReaderAt, size int64, limits Limits) (*Model, error) {
	budget := &op.Budget{Limit: cmp.Or(limits.Memory, DefaultMemory)}
	f, err := file.Read(ctx, r, size, budget)
	if err != nil {
		return nil, err
	}
	m := &Model{opsets: f.Opsets, longestText: f.LongestText}
	if m.operators, err = checkOperators(f); err != nil {
		return nil, err
	}
	if m.inputs, err = convertPorts(f.Graph.Inputs, budget); err != nil {
		return nil, err
	}
	if m.outputs, err = convertPorts(f.Graph.Outputs, budget); err != nil {
		return nil, err
	}
	if len(m.outputs) == 0 {
		return nil, errors.New("it has no output")
	}
	c := op.Compiler{
		Context: ctx, Operators: operators, Opsets: f.Opsets, Rewrite: neural.FuseNodes,
		Budget: budget, V1: limits.Executor == Version1, UsesV2: f.Float16,
	}
	if c.V1 && f.Float16 {
		return nil, fmt.Errorf("float16: %w", op.ErrNeedsV2)
	}
	if m.program, err = c.Compile(f.Graph); err != nil {
		return nil, err
	}
	if err := m.describeOutputs(f.Graph, budget); err != nil {
		return nil, err
	}
	m.memory, m.usesV2, m.examples = budget.Used-f.Parsed, c.UsesV2, c.Examples
	return m, nil
}

// checkOperators returns the names of a file's operators, or an error with those that are unknown.
func checkOperators(f *file.Model) ([]string, error) {
	known, unknown := map[string]bool{}, map[string]bool{}
	f.Graph.Walk(func(n *op.SourceNode) {
		if operators[op.Key{Domain: n.Domain, Name: n.Op}] != nil {
			known[n.Op] = true
		} else if len(unknown) < 32 {
			unknown[fmt.Sprintf("%.64q", strings.TrimPrefix(n.Domain+"."+n.Op, "."))] = true
		}
	})
	if len(unknown) > 0 {
		names := strings.Join(slices.Sorted(maps.Keys(unknown)), ", ")
		return nil, fmt.Errorf("these operators are not supported: %s", names)
	}
	for _, domain := range []string{op.Standard, op.ML} {
		if have := f.Opsets[domain]; have > newestOpset[domain] {
			return nil, fmt.Errorf("it has opset %d of %s: export it for %d or an earlier one",
				have, cmp.Or(domain, "ai.onnx"), newestOpset[domain])
		}
	}
	return slices.Sorted(maps.Keys(known)), nil
}

// Limits of a model's inputs, and of its outputs.
const (
	maxPorts    = 4096
	maxNameSize = 1024
)

// portSize is about the memory of a port without its name.
const portSize = 256

func convertPorts(declared []op.Port, budget *op.Budget) ([]Port, error) {
	if len(declared) > maxPorts {
		return nil, fmt.Errorf("it has more than %d inputs or outputs", maxPorts)
	}
	list, seen := make([]Port, len(declared)), map[string]bool{"": true}
	for i, p := range declared {
		if seen[p.Name] || len(p.Name) > maxNameSize || !utf8.ValidString(p.Name) {
			return nil, fmt.Errorf("the name %.64q is empty, too long, not UTF-8 or not unique",
				p.Name)
		}
		if err := budget.Reserve(portSize + int64(len(p.Name))); err != nil {
			return nil, err
		}
		seen[p.Name], list[i] = true, Port{Name: p.Name, Type: p.Type, Shape: p.Shape}
	}
	return list, nil
}

// describeOutputs adds what a file need not declare: types, and the columns of a ZipMap.
func (m *Model) describeOutputs(s *op.Source, budget *op.Budget) error {
	labels := ml.ZipMapLabels(s)
	for i := range m.outputs {
		p := &m.outputs[i]
		if p.Type, p.Labels = m.program.Types[i], labels[p.Name]; p.Labels != nil {
			p.Shape = tensor.Shape{-1, p.Labels.Len()}
			if err := budget.Reserve(p.Labels.Size()); err != nil {
				return err
			}
		}
	}
	return nil
}
