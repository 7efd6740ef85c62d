//go:build integration

// Package models follows the file of a model through the life of a service: the vote, the upload,
// nodes that die and join, a backup and a recovery.
package models

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// secretText is in the file of every model of these tests.
const secretText = "the_secret_weights"

// model is a file on the disk.
type model struct {
	path, digest string
	bytes        []byte
}

// newModel writes a model of 2.4 MB, so that it has several parts and blocks. With the operator
// Gather it looks its input up in a table of the multiples of a step.
func newModel(t testing.TB, name, op string, step float32) *model {
	table := make([]float32, 600_000)
	for i := range table {
		table[i] = float32(i) * step
	}
	m := &model{path: filepath.Join(t.TempDir(), name+".onnx")}
	m.bytes = (&onnxtest.Model{
		Inputs:  []onnxtest.Port{{Name: "x", Type: tensor.Int64, Shape: tensor.Shape{-1}}},
		Outputs: []onnxtest.Port{{Name: "y", Type: tensor.Float32, Shape: tensor.Shape{-1}}},
		Weights: map[string]*tensor.Tensor{secretText: tensor.Vector(table...)},
		Nodes:   []onnxtest.Node{{Op: op, In: secretText + " x", Out: "y"}},
	}).Bytes()
	m.digest = fmt.Sprintf("%x", sha256.Sum256(m.bytes))
	fixture.Check(t, os.WriteFile(m.path, m.bytes, 0o600))
	return m
}

// voteAction returns the action that lets anybody call the model.
func (m *model) voteAction(name string) service.Action {
	return service.Action{Name: "set_model", Args: service.Args{
		"name": name, "digest": m.digest, "size": len(m.bytes), "licence": "MIT", "anyone": true,
	}}
}

func (m *model) uploadPath(name string) string {
	return "/gov/models/" + name + "/versions/" + m.digest + "/upload"
}

// expectInference waits until a node has loaded a model from its own file, and answers with that
// step. The model's digest must be in the response.
func (m *model) expectInference(t testing.TB, c *client.Client, name string, step float32) {
	t.Helper()
	const request = `{"inputs":[{"name":"x","datatype":"INT64","shape":[2],"data":[3,599998]}]}`
	var answer struct {
		Version string `json:"model_version"`
		Outputs []struct{ Data []float32 }
	}
	service.RetryUntil(t, "model "+name+" answers", func() error {
		c.Close() // a session that forwarded a request sends its reads to the primary, too
		if err := c.GetJSON(t.Context(), "/app/v2/models/"+name, new(any)); err != nil {
			return err
		}
		a, err := c.Do(t.Context(), http.MethodPost, "/app/v2/models/"+name+"/infer",
			http.Header{"Content-Type": {"application/json"}}, []byte(request))
		if err != nil {
			return err
		}
		if a.Status != http.StatusOK {
			return fmt.Errorf("%d %s", a.Status, a.Body)
		}
		return json.Unmarshal(a.Body, &answer)
	})
	if answer.Version != m.digest || len(answer.Outputs) != 1 ||
		!slices.Equal(answer.Outputs[0].Data, []float32{3 * step, 599998 * step}) {
		t.Fatalf("model %s answers %+v, want the version %s", name, answer, m.digest)
	}
}

// waitModelFiles waits until a folder has so many whole files of models and no others, and returns
// them.
func waitModelFiles(t testing.TB, dir string, count int) (files []string) {
	t.Helper()
	service.RetryUntil(t, fmt.Sprintf("%s has %d models", dir, count), func() error {
		files = fixture.Must(filepath.Glob(filepath.Join(dir, "models", "*")))(t)
		if len(files) != count || slices.ContainsFunc(files, func(name string) bool {
			return !strings.HasSuffix(name, ".sealed")
		}) {
			return fmt.Errorf("it has %q", files)
		}
		return nil
	})
	return files
}

// expectNoPlaintext looks through all files below a folder.
func expectNoPlaintext(t testing.TB, dir string) {
	t.Helper()
	fixture.Check(t, filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil // nodes rename files meanwhile
		}
		if b, _ := os.ReadFile(path); strings.Contains(string(b), secretText) {
			t.Errorf("%s has plain bytes of a model", path)
		}
		return nil
	}))
}

// expectExit runs a command, and checks its exit code and some words of its output.
func expectExit(t testing.TB, want int, words string, args ...string) {
	t.Helper()
	if code, out := service.Run(t, args...); code != want || !strings.Contains(out, words) {
		t.Fatalf("%q ended with %d, want %d and %q:\n%s", args, code, want, words, out)
	}
}
