// run.go has the commands that run a model on this machine.

package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/protocol"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/cli/cmdutil"
)

// memoryFlag is the memory for the tensors of a run, in MiB.
type memoryFlag uint32

func (m *memoryFlag) addFlag(c *cobra.Command) {
	c.Flags().Uint32Var((*uint32)(m), "max-memory", onnx.DefaultMemory>>20,
		"most MiB that the tensors of the run may take")
}

// runInference computes the outputs for a request.
func (m memoryFlag) runInference(ctx context.Context, model *onnx.Model,
	r *protocol.Request) (protocol.Tensors, error) {
	outputs, err := model.Run(ctx, r.Inputs, onnx.Options{
		Threads: runtime.GOMAXPROCS(0), Memory: int64(m) << 20, Outputs: r.Wanted(),
	})
	switch {
	case errors.Is(err, onnx.ErrLimit):
		return nil, fmt.Errorf("%w: raise --max-memory, or send fewer rows", err)
	case errors.Is(err, onnx.ErrInput):
		return nil, cmdutil.Refused(err)
	case err != nil:
		return nil, err
	case protocol.Tensors(outputs).Size() > protocol.MaxOutputBytes:
		return nil, cmdutil.Refused(protocol.ErrOutputsTooLarge)
	}
	return outputs, protocol.Tensors(outputs).Check()
}

// maxMessageBytes bounds the file of a request or an answer. The largest outputs that a node gives
// take several hundred MiB as JSON.
const maxMessageBytes = 1 << 30

// readMessage reads a request or an answer from a file, with or without binary data.
func readMessage[M any](a app, name string, parse func([]byte, string) (*M, error)) (*M, error) {
	body, err := a.ReadAtMost(name, maxMessageBytes)
	if err != nil {
		return nil, err
	}
	length := protocol.JSONLength(body)
	if length == "" {
		if body, err = textfile.Decode(body); err != nil {
			return nil, cmdutil.Usagef("%s: %w", name, err)
		}
	}
	m, err := parse(body, length)
	if err != nil {
		return nil, cmdutil.Usagef("%s: %w", name, err)
	}
	return m, nil
}

func (a app) runCmd() *cobra.Command {
	var memory memoryFlag
	var executor string
	c := &cobra.Command{
		Use: "run MODEL REQUEST", Short: "Run a model on this machine, as a node would",
		Long: "MODEL is an ONNX file. REQUEST is a file with a request of the Open Inference Protocol; - reads standard input. Prints\n" +
			"the answer as JSON, with the same bits as a node's. Exit code 4 means that the model or the request is refused.",
		Example: "  concordat model run loan-risk.onnx request.json",
		Args:    cmdutil.ExactArgs(2, "the model's ONNX file and the request's file"),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runModel(c.Context(), memory, executor, args[0], args[1])
		},
	}
	memory.addFlag(c)
	addExecutorFlag(c, &executor)
	return c
}

func (a app) runModel(ctx context.Context, memory memoryFlag,
	executor, model, request string) error {
	f, err := openHashedModel(model)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := readMessage(a, request, protocol.ParseClientRequest)
	if err != nil {
		return err
	}
	m, err := a.loadModel(ctx, f, executor)
	if err != nil {
		return err
	}
	outputs, err := memory.runInference(ctx, m, r)
	if err != nil {
		return err
	}
	answer := r.Answer(f.modelName(), f.digest, outputs)
	text, err := answer.MarshalJSON()
	if err != nil {
		return err
	}
	return a.Print(answer, func(w io.Writer) { fmt.Fprintf(w, "%s\n", text) })
}

// inspectReport is the output of inspect.
type inspectReport struct {
	Digest    string          `json:"digest"`
	Size      int64           `json:"size"`
	Executor  string          `json:"executor"`
	Memory    int64           `json:"memory"`
	Neural    bool            `json:"needs_avx2"`
	Inputs    []protocol.Port `json:"inputs"`
	Outputs   []protocol.Port `json:"outputs"`
	Operators []string        `json:"operators"`
	Depends   bool            `json:"depends_on_executor"`
	External  []string        `json:"external_data,omitempty"`
}

func (a app) inspectCmd() *cobra.Command {
	var request bool
	var executor string
	c := &cobra.Command{
		Use: "inspect MODEL", Short: "Show a model's inputs and outputs, and whether nodes can run it",
		Long: "Loads an ONNX file as a node would. Prints the digest that members vote for, the inputs, outputs and operators, and the\n" +
			"memory that it takes. A size of -1 varies. Exit code 4 means that nodes would refuse the model.",
		Example: "  concordat model inspect loan-risk.onnx\n" +
			"  concordat model inspect loan-risk.onnx --request > request.json",
		Args: cmdutil.ExactArgs(1, "the model's ONNX file"),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runInspect(c.Context(), args[0], executor, request)
		},
	}
	c.Flags().BoolVar(&request, "request", false,
		"print only a request that fits the model, of zeros and known categories")
	addExecutorFlag(c, &executor)
	return c
}

func (a app) runInspect(ctx context.Context, name, executor string, request bool) error {
	f, err := openHashedModel(name)
	if err != nil {
		return err
	}
	defer f.Close()
	m, err := a.loadModel(ctx, f, executor)
	if err != nil {
		return err
	}
	if request {
		return a.printSampleRequest(m)
	}
	out := inspectReport{
		f.digest, f.size, cmp.Or(executor, onnx.Version), m.Memory(), m.NeedsFastKernels(),
		protocol.Ports(m.Inputs()), protocol.Ports(m.Outputs()), m.Operators(),
		m.DependsOnExecutor(), f.External(),
	}
	return a.Print(out, func(w io.Writer) { out.writeText(w, name) })
}

func (c *inspectReport) writeText(w io.Writer, name string) {
	fmt.Fprintf(w, "%s can be run by %s\n", name, c.Executor)
	fmt.Fprintf(w, "  digest    %s\n", c.Digest)
	fmt.Fprintf(w, "  size      %d bytes, %d in memory\n", c.Size, c.Memory)
	if len(c.External) > 0 {
		fmt.Fprintf(w, "  packed    with the external data %q\n", c.External)
	}
	writePorts(w, "input", c.Inputs)
	writePorts(w, "output", c.Outputs)
	fmt.Fprintf(w, "  operators %s\n", escape.Line(strings.Join(c.Operators, " ")))
	if c.Depends {
		fmt.Fprintf(w, "  depends   on the executor: %s refuses it, or may answer wrongly\n", onnx.Version1)
	}
	if c.Neural {
		fmt.Fprintln(w, "  served    only by nodes whose processor has AVX2 and FMA")
	}
}

func writePorts(w io.Writer, kind string, ports []protocol.Port) {
	for _, p := range ports {
		shape := p.Shape.String()
		if p.Shape == nil {
			shape = "of any shape"
		}
		fmt.Fprintf(w, "  %-9s %s %s %s\n", kind, escape.Line(p.Name), protocol.Datatype(p.Type), shape)
	}
}

// maxSampleBytes bounds the bytes of the tensors that inspect makes from the shapes in a file.
const maxSampleBytes = 64 << 20

// printSampleRequest prints a request with 1 for each size that varies.
func (a app) printSampleRequest(m *onnx.Model) error {
	r, total := protocol.Request{Inputs: protocol.Tensors{}}, int64(0)
	for _, p := range m.Inputs() {
		shape := slices.Clone(p.Shape)
		for i, size := range shape {
			if size < 0 {
				shape[i] = 1
			}
		}
		size, err := tensor.Size(p.Type, shape)
		if total += size; err != nil || total > maxSampleBytes {
			return fmt.Errorf("the inputs take more than %d MiB: write the request yourself", maxSampleBytes>>20)
		}
		if r.Inputs[p.Name], err = tensor.Zeros(p.Type, shape); err != nil {
			return err
		}
	}
	for _, e := range m.Examples() {
		applyExample(r.Inputs[e.Input], e)
	}
	_, err := fmt.Fprintf(a.Out, "%s\n", r.JSON())
	return err
}

// applyExample writes an example into its column of an input.
func applyExample(t *tensor.Tensor, e onnx.Example) {
	width := t.Shape()[max(t.Rank()-1, 0):].Product()
	for _, text := range tensor.Data[string](e.Value) {
		fillColumn(tensor.Data[string](t), width, e.Column, text)
	}
	for _, n := range tensor.Data[int64](e.Value) {
		fillColumn(tensor.Data[int64](t), width, e.Column, n)
		fillColumn(tensor.Data[int32](t), width, e.Column, int32(n))
		fillColumn(tensor.Data[float32](t), width, e.Column, float32(n))
		fillColumn(tensor.Data[float64](t), width, e.Column, float64(n))
	}
}

// fillColumn sets a column of all rows, or all columns if it is negative.
func fillColumn[T any](data []T, width, column int, v T) {
	for i := range data {
		if column < 0 || i%width == column {
			data[i] = v
		}
	}
}
