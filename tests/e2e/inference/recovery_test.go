//go:build integration

package inference

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestARecoveredServiceGivesAndVerifiesTheSameAnswer(t *testing.T) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	var folders []string
	s.Adjust = func(config map[string]any) {
		config["models"] = map[string]any{"read_only_directories": folders}
	}
	n, model := s.Found(), loanRisk(t)
	post := func(path, body string) (r *service.Reply) {
		service.Wait(t, "the node has the model", func() bool {
			r = service.Send(t, service.HTTP(t, s.Cert, nil), http.MethodPost,
				fixture.Must(n.URL())(t)+"/app/v2/models/risk/"+path, nil, body)
			return r.Status != http.StatusServiceUnavailable
		})
		return r.Must(200)
	}
	s.Pass(n, s.OpenAction(), service.Action{Name: "set_model", Args: service.Args{
		"name": "risk", "digest": fmt.Sprintf("%x", sha256.Sum256(model)), "size": len(model),
		"licence": "for tests", "anyone": true,
	}})
	runCommand(t, 0, "is ready", "model", "upload", saveFile(t, "risk.onnx", model),
		"--url", fixture.Must(n.URL())(t), "--service-cert", s.CertFile(),
		"--member-cert", s.File("member0_cert.pem"), "--member-key", saveFile(t, "key", s.Members[0].Key))
	first := parseResponse(t, post("infer", request).Body)

	s.KillAll()
	folders = []string{filepath.Join(n.Dir, "models")}
	n = s.Recover(n.Files())
	s.Reopen(n, s.Members[0])
	expectEqualExceptSalt(t, first.Claims, parseResponse(t, post("infer", request).Body).Claims)
	post("verify", verifyRequest(t, request, first.Proof)).IsJSON(`{"verified":true}`)
	url := fixture.Must(n.URL())(t)
	verifyInferenceReceipt(t, s.Cert, fetchReceipt(t, s.Cert, url, first.Transaction), first.Claims)
}
