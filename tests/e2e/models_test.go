package e2e

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var (
	python = flag.String("python", "", "Python with the packages of tests/onnx/requirements.txt")
	hub    = flag.Bool("hub", true, "also run the lines that download from Hugging Face")
)

// modelsPage needs Python with its packages, which tests/run/models installs.
const modelsPage = "MODELS.md"

// Runs the page for data scientists, and then what else tritonclient can do.
func TestModelsManual(t *testing.T) {
	if *python == "" {
		t.Skip("tests/run/models runs this, with Python")
	}
	root := fixture.Root(t)
	text := string(fixture.File(t, root, "docs", modelsPage))
	first, rest, _ := strings.Cut(text, "## From Hugging Face")
	download, end, _ := strings.Cut(rest, "## The end")
	want := []string{
		"risk.onnx can be run by concordat-onnx/2", "input     features FP32 [-1,4]",
		`"data":[0,0,0,0]`, `{"model_name":"risk"`, "Accepted: 2 ballots", "model risk is ready",
		`"platform":"onnx_onnxv1"`, `"name":"probabilities"`, `{"error":"`, "features",
		"probabilities [[0.", "beside them: model_name model_version outputs parameters receipt",
		"answer.json is exact: this program", "receipt.json is valid", "early.json is exact",
		"late.json is valid", "not those of its claims", "exit code 4", "exit code 4",
		"answer.json is exact: a node", "receipt.json is valid", `{"transactions":["`, "called by ",
		"recorded-answer.json is exact",
	}
	if !*hub {
		download = ""
	} else {
		want = append(want, "input     input_ids INT64 [-1,-1]", "model minilm is ready",
			"similarity to the first: 0.6 and 0.1", "vectors.json is exact", "receipt.json is valid")
	}
	client := "PYTHONPATH=. python - < \"$TRITON_TEST\"\n"
	port := fmt.Sprint(freePorts(t, 1))
	script := scriptWithPort(port, slices.Concat(shellBlocks(first+download), []string{client},
		shellBlocks(end)))
	expectInOrder(t, runScript(t, fakeCheckout(t), "set -euo pipefail\n"+script,
		"CONCORDAT_URL=https://127.0.0.1:"+port, "PIP_NO_INDEX=1",
		"TRITON_TEST="+filepath.Join(root, "tests", "e2e", "testdata", "triton.py"),
		"PATH="+filepath.Dir(*python)+string(os.PathListSeparator)+os.Getenv("PATH")),
		append(want, "tritonclient is content")...)
}
