// Package digests compares the outputs of small models with a table of their SHA-256. The table is
// the same for every processor and build; tests/run/onnx-bits runs the test on four of them.
package digests

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/internal/ml"
	"concordat/js-apps/onnx/internal/neural"
	"concordat/js-apps/onnx/internal/standard"
	"concordat/js-apps/onnx/internal/text"
	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	_ "concordat/tests/fixture/watchdog"
)

const table = "testdata/digests.txt"

var add = flag.Bool("add", false, "append the digests of new models to the table")

// digest runs a model, and hashes its outputs in order.
func digest(t *testing.T, m *model, threads int) string {
	file := m.Bytes()
	loaded, err := onnx.Load(t.Context(), bytes.NewReader(file), int64(len(file)),
		onnx.Limits{Executor: m.executor})
	if err != nil {
		t.Fatal(err)
	}
	outputs, err := loaded.Run(t.Context(), m.inputs, onnx.Options{Threads: threads})
	if err != nil {
		t.Fatal(err)
	}
	hash := sha256.New()
	for _, port := range m.Outputs {
		y := outputs[port.Name]
		fmt.Fprintf(hash, "%s %q %x\n", y, tensor.Data[string](y), y.Bytes())
	}
	return fmt.Sprintf("%x", hash.Sum(nil))
}

// A digest never changes: receipts name their executor, and auditors compute their outputs again.
func TestOutputsHaveTheBitsOfTheTable(t *testing.T) {
	lines, err := os.ReadFile(table)
	if err != nil {
		t.Fatal(err)
	}
	all, want := models(), map[string]string{}
	for line := range strings.Lines(string(lines)) {
		sum, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if want[name] = sum; all[name] == nil {
			t.Errorf("the model %q of the table is gone", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t.Run(name, func(t *testing.T) {
			if *add && want[name] == "" {
				want[name] = digest(t, all[name], 1)
				lines = fmt.Appendf(lines, "%s  %s\n", want[name], name)
			}
			for _, threads := range []int{1, 3} {
				if got := digest(t, all[name], threads); got != want[name] {
					t.Errorf("with %d threads the digest is %s, want %q", threads, got, want[name])
				}
			}
		})
	}
	if *add {
		if err := os.WriteFile(table, lines, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// exact are the operators that only move, compare or choose elements, and so cannot round.
const exact = `
	And ArrayFeatureExtractor Binarizer CategoryMapper Concat Constant ConstantOfShape Equal Expand
	FeatureVectorizer Gather GatherElements GatherND Greater GreaterOrEqual Identity Imputer IsInf
	IsNaN LabelEncoder Less LessOrEqual Not OneHot OneHotEncoder Or Pad Scan Shape Slice Split
	Squeeze StringNormalizer Tile Tokenizer Trilu Unsqueeze Where Xor ZipMap`

func TestEveryOperatorThatComputesIsInAModel(t *testing.T) {
	var used []onnxtest.Node
	for _, m := range models() {
		used = append(used, m.Nodes...)
	}
	all := slices.Concat(standard.Operators, neural.Operators, ml.Operators, text.Operators)
	for _, o := range all {
		name := strings.TrimPrefix(o.Domain+"."+o.Name, ".")
		if !slices.Contains(strings.Fields(exact), o.Name) &&
			!slices.ContainsFunc(used, func(n onnxtest.Node) bool { return n.Op == name }) {
			t.Errorf("no model has %s", name)
		}
	}
}
