//go:build integration

package inference

import (
	"strings"
	"testing"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/protocol"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// shrinking makes 7 of 10 elements, and 6 with the first executor.
var shrinking = onnxtest.Model{
	Inputs:  []onnxtest.Port{{Name: "x", Type: tensor.Float32, Shape: tensor.Shape{10}}},
	Outputs: []onnxtest.Port{{Name: "y"}},
	Weights: map[string]*tensor.Tensor{"scale": tensor.Vector[float32](0.7)},
	Nodes:   []onnxtest.Node{{Op: "Resize", In: "x - scale", Out: "y"}},
}.Bytes()

func TestAnswersOfTheFirstExecutorOutliveANewVote(t *testing.T) {
	w := startService(t, service.Options{Nodes: 1, Users: 1})
	model := saveFile(t, "m.onnx", shrinking)
	zeros := runCommand(t, 0, "", "model", "inspect", model, "--request")
	list := func() string {
		return runCommand(t, 0, "", "model", "list", "--url", w.at.URL, "--service-cert", saveFile(t, "c", w.Cert()))
	}
	w.deploy("m", shrinking, service.Args{"all_users": true, "executor": onnx.Version1})
	old := w.send("user0", "POST /v2/models/m/infer", zeros).Must(200).Contains(`"shape":[6]`)
	fixture.Contains(t, list(), "a new vote for concordat-onnx/2 would answer better\n")

	w.vote("m", shrinking, service.Args{"all_users": true})
	now := w.send("user0", "POST /v2/models/m/infer", zeros).Must(200).Contains(`"shape":[7]`)
	fixture.Equal(t, strings.Contains(list(), "a new vote"), false)
	for _, answer := range []string{old.Body, now.Body} {
		runCommand(t, 0, "is exact", "model", "replay", model, saveFile(t, "r", zeros),
			saveFile(t, "a", answer),
			"--save-claims", saveFile(t, "claims", ""))
		r := fixture.Must(protocol.ParseRequest([]byte(zeros), ""))(t)
		r.Proof = parseResponse(t, answer).Proof
		w.send("user0", "POST /v2/models/m/verify", string(r.JSON())).Must(200).HasValue(true,
			"verified")
	}

	propose := []string{"model", "propose", model, "--licence", "MIT"}
	runCommand(t, 0, onnx.Version, propose...)
	runCommand(t, 0, onnx.Version1, append(propose, "--executor", onnx.Version1)...)
}
