//go:build integration

// Package onnx compares the executor with the official cases of ONNX, and with onnxruntime. The
// scripts beside this file write the cases; tests/run/onnx runs them and then these tests.
package onnx

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

var (
	folder = flag.String("cases", "", "the folder that the scripts have written")
	update = flag.Bool("update", false, "write "+othersFile+" again")
)

const othersFile = "others.txt"

// example is a case as folder.py writes it.
type example struct {
	Inputs, Outputs, Labels map[string]array
	Rtol, Atol              float64
}

type array struct {
	Type  tensor.Type
	Shape tensor.Shape
	Data  []byte
	Texts []string
}

func (a array) tensor(t *testing.T) *tensor.Tensor {
	if a.Type == tensor.String {
		return fixture.Must(tensor.New(a.Shape, a.Texts))(t)
	}
	return fixture.Must(tensor.FromBytes(a.Type, a.Shape, a.Data))(t)
}

// forEachCase runs f on the cases of a script, with the path of their files without its ending.
func forEachCase(t *testing.T, script string, least int, f func(t *testing.T, path string)) {
	if *folder == "" {
		fixture.Missing(t, "the cases of `make onnx`")
	}
	files := fixture.Must(filepath.Glob(filepath.Join(*folder, script, "*.onnx")))(t)
	if len(files) < least {
		t.Fatalf("%s has written %d cases, not %d or more", script, len(files), least)
	}
	for _, file := range files {
		path := strings.TrimSuffix(file, ".onnx")
		t.Run(filepath.Base(path), func(t *testing.T) { f(t, path) })
	}
}

func loadModel(t *testing.T, path string) (*onnx.Model, error) {
	file := fixture.File(t, path+".onnx")
	return onnx.Load(t.Context(), bytes.NewReader(file), int64(len(file)), onnx.Limits{})
}

func readExample(t *testing.T, path string) (e example) {
	fixture.Decode(t, fixture.File(t, path+".json"), &e)
	return e
}

func (e example) inputs(t *testing.T, m *onnx.Model) map[string]*tensor.Tensor {
	inputs := map[string]*tensor.Tensor{}
	for _, p := range m.Inputs() {
		inputs[p.Name] = e.Inputs[p.Name].tensor(t)
	}
	return inputs
}

// compareOutputs runs a model twice, the second time with two threads and in used memory. It
// returns how the outputs differ from those that the case expects.
func compareOutputs(t *testing.T, m *onnx.Model, path string) (all error) {
	e := readExample(t, path)
	inputs := e.inputs(t, m)
	first := fixture.Must(m.Run(t.Context(), inputs, onnx.Options{}))(t)
	second := fixture.Must(m.Run(t.Context(), inputs, onnx.Options{Threads: 2}))(t)
	fixture.Equal(t, len(first), len(e.Outputs), "outputs")
	for _, p := range m.Outputs() {
		if err := e.near(first[p.Name], e.Outputs[p.Name].tensor(t)); err != nil {
			all = errors.Join(all, fmt.Errorf("%s: %w", p.Name, err))
		}
		fixture.Equal(t, second[p.Name].Equal(first[p.Name]), true, "the second run's "+p.Name)
		want, ok := e.Labels[p.Name]
		if ok && (p.Labels == nil || !p.Labels.Equal(want.tensor(t))) {
			t.Errorf("%s has other labels", p.Name)
		}
	}
	for name, input := range inputs {
		fixture.Equal(t, input.Equal(e.Inputs[name].tensor(t)), true, "unchanged: "+name)
	}
	return all
}

func (e example) near(got, want *tensor.Tensor) error {
	switch {
	case got.String() != want.String():
		return fmt.Errorf("got %s, want %s", got, want)
	case got.Type() == tensor.Float32:
		return near(tensor.Data[float32](got), tensor.Data[float32](want), e.Rtol, e.Atol)
	case got.Type() == tensor.Float64:
		return near(tensor.Data[float64](got), tensor.Data[float64](want), e.Rtol, e.Atol)
	case !got.Equal(want):
		return fmt.Errorf("got %.64x %.9q, want %.64x %.9q",
			got.Bytes(), tensor.Data[string](got), want.Bytes(), tensor.Data[string](want))
	}
	return nil
}

func near[T tensor.Float](got, want []T, rtol, atol float64) error {
	for i := range got {
		g, w := float64(got[i]), float64(want[i])
		within := !math.IsInf(w, 0) && math.Abs(g-w) <= atol+rtol*math.Abs(w)
		if !within && g != w && !(math.IsNaN(g) && math.IsNaN(w)) {
			return fmt.Errorf("element %d is %v, want %v", i, got[i], want[i])
		}
	}
	return nil
}

func expectPass(t *testing.T, path string) {
	fixture.Check(t, compareOutputs(t, fixture.Must(loadModel(t, path))(t), path))
}

func TestExportedModelsAnswerAsInOnnxruntime(t *testing.T) {
	forEachCase(t, "exported", 80, expectPass)
}

func TestSingleNodesAnswerAsInOnnxruntime(t *testing.T) {
	forEachCase(t, "single", 400, expectPass)
}

func TestNeuralNodesAnswerAsInOnnxruntime(t *testing.T) {
	forEachCase(t, "neural", 600, expectPass)
}

// knownDifferences has the cases that run and give other results than expected, and why.
var knownDifferences = map[string]string{
	`^logsoftmax_small_log_probability_.*_expanded`: "differs: the graph takes the logarithm of " +
		"1 + x, which is rounded to 1",
}

func knownDifference(name string) string {
	for pattern, why := range knownDifferences {
		if regexp.MustCompile(pattern).MatchString(name) {
			return why
		}
	}
	return ""
}

// A case passes, or othersFile says why not.
func TestOfficialCases(t *testing.T) {
	others, all := map[string][]string{}, 0
	forEachCase(t, "official", 2000, func(t *testing.T, path string) {
		all++
		name := filepath.Base(path)
		m, err := loadModel(t, path)
		if errors.Is(err, onnx.ErrModel) {
			others[refusalReason(err)] = append(others[refusalReason(err)], name)
			return
		}
		if err = compareOutputs(t, fixture.Must(m, err)(t), path); err != nil &&
			knownDifference(name) != "" {
			others[knownDifference(name)] = append(others[knownDifference(name)], name)
		} else {
			fixture.Check(t, err)
		}
	})
	if all < 2000 {
		return // only some cases were chosen
	}
	list := formatOthers(others, all)
	if *update {
		fixture.Write(t, othersFile, list)
	}
	if list != string(fixture.File(t, othersFile)) {
		t.Errorf("%s is out of date: run with -update, and read the difference", othersFile)
	}
}

var names = regexp.MustCompile(`^the model is refused: ((the weights )?".*?": )?`)

func refusalReason(err error) string { return names.ReplaceAllString(err.Error(), "") }

func formatOthers(others map[string][]string, all int) string {
	var b strings.Builder
	passed := all
	for _, why := range slices.Sorted(maps.Keys(others)) {
		b.WriteString("\n" + why)
		column := math.MaxInt32
		for _, name := range others[why] {
			if column += 1 + len(name); column > 100 {
				b.WriteString("\n ")
				column = 2 + len(name)
			}
			b.WriteString(" " + name)
		}
		b.WriteString("\n")
		passed -= len(others[why])
	}
	return fmt.Sprintf("Of the %d operator cases of the Python package onnx, %d pass.\n"+
		"Unless it says \"differs\", a reason below is why Load refuses the model.\n%s",
		all, passed, &b)
}
