//go:build integration

package dev

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Dev deploys the files of models as they come and go. A transaction that asked one runs again.
func TestModels(t *testing.T) {
	w := startDev(t)
	model := string(fixture.File(t, "../../../js-apps/loans/models/loan-risk.onnx"))
	fixture.Check(t, os.Mkdir(filepath.Join(w.app, "models"), 0o755))
	w.writeSource("models/risk.onnx", model)
	first := w.waitMatch(`model risk answers in version (\w+)$`)[1]
	w.writeSource("dist/src/note.js", `export function put() {
		const answer = concordat.models.infer("risk", {inputs: [{name: "features", datatype: "FP32", shape: [1, 3], data: [1, 2, 3]}]})
		ccf.kv["notes"].set(ccf.strToBuf("claims"), ccf.strToBuf(answer.parameters.claims))
		ccf.rpc.setClaimsDigest(ccf.crypto.digest("SHA-256", ccf.strToBuf(answer.parameters.claims)))
		return {body: answer.model_version}
	}`)
	w.writeSource("dist/app.json",
		strings.ReplaceAll(endpoints, `"mode"`, `"models": ["risk"], "mode"`))
	service.Wait(t, "the application that asks", func() bool {
		_, version, _ := w.call(http.MethodPut, "/app/note/1", "")
		return version == first
	})
	_, _, id := w.call(http.MethodPut, "/app/note/1", "")
	if code, out, errs := w.inspect("--inspect", id); code != 0 || !strings.Contains(out, "same: it wrote") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}

	w.writeSource("models/risk.onnx", "no model")
	w.waitMatch(`model risk is not changed: the service refused the model`)
	w.expectResponse(first)
	w.writeSource("models/risk.onnx", model+"\x32\x01x") // with a line of documentation
	w.expectResponse(w.waitMatch(`model risk answers in version (\w+)$`)[1])
	fixture.Check(t, os.Remove(filepath.Join(w.app, "models", "risk.onnx")))
	w.waitMatch(`model risk is removed$`)
	fixture.Equal(t, len(fixture.Must(w.user.Models(t.Context()))(t)), 0)
}
