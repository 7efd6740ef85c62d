//go:build integration

package enclave

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/enclave/standin"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestNodesRunWithTheSystemCallsOfEGo(t *testing.T) {
	standin.WithEachEGo(t, func(t *testing.T, e *sandbox.Enclave) {
		t.Run("service", func(t *testing.T) { checkServiceLifecycle(t, e) })
		t.Run("sandbox", func(t *testing.T) { checkDevEnclave(t, e) })
	})
}

// checkServiceLifecycle takes a service of three nodes from its founding to a recovery.
func checkServiceLifecycle(t *testing.T, e *sandbox.Enclave) {
	s := newService(t, e)
	first := s.Found()
	s.Add(first, drill.NodeFiles{})
	s.Add(first, drill.NodeFiles{})
	s.Pass(first, drill.App(), s.OpenAction())
	s.WaitOpen()
	for _, n := range s.Nodes {
		n.Signal(syscall.SIGPIPE) // as a write to a connection that the peer has closed does
	}
	s.WriteValues(s.Leader(), 30)
	s.VerifyWrites(s.Leader(), s.Written(), "")
	model := uploadModel(t, s)

	killPrimary(t, s)
	s.WriteValues(s.Leader(), 25)
	service.Wait(t, "a snapshot", func() bool {
		return len(fixture.Find(t, s.Leader().Files().Snapshots, "*.committed")) > 0
	})
	joined := s.Add(s.Leader(), drill.NodeFiles{})
	fixture.Contains(t, joined.Log(), "starting from a snapshot")
	s.CheckLatestValues(joined)
	model.expectInference(t, s, joined)
	joined.WaitWholeLedger()
	s.KillAll()

	recovered := s.Recover(joined.Files())
	s.Reopen(recovered, s.Members[0])
	s.CheckLatestValues(recovered)
	s.WriteValues(recovered, 3)
	s.VerifyWrites(recovered, s.Written(), "")
	endRunawayScripts(t, s, recovered)
	stopByPIDFile(t, recovered)
	s.Verify(recovered.Files().Ledger)
}

// newService returns a service whose nodes name only files in their folders.
func newService(t *testing.T, e *sandbox.Enclave) *drill.Service {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	s.Adjust = func(config map[string]any) {
		config["snapshots"] = map[string]any{"tx_count": 20}
		config["attestation"] = map[string]any{"platform": "Virtual"}
		service.ConfigObject(service.Interfaces(config),
			"primary_rpc_interface")["enabled_operator_features"] = []string{
			"LedgerChunkRead", "SnapshotRead",
		}
		var command map[string]any
		text := strings.ReplaceAll(string(fixture.Encode(t, config["command"])), s.Dir+"/", "")
		fixture.Decode(t, []byte(text), &command)
		config["command"] = command
	}
	s.Launcher = func(dir string, flags ...string) (*exec.Cmd, error) {
		if err := os.CopyFS(filepath.Join(dir, "common"), os.DirFS(s.File(""))); err != nil {
			return nil, err
		}
		return e.Command(dir, flags...)
	}
	return s
}

// killPrimary uses SIGTERM, which a node under EGo cannot handle. An ordinary node would exit with
// code 0, so this also shows that the nodes run without signals.
func killPrimary(t *testing.T, s *drill.Service) {
	t.Helper()
	primary := s.Leader()
	primary.Signal(syscall.SIGTERM)
	if err := primary.WaitEnd(); err == nil || err.Error() != "signal: terminated" {
		t.Fatalf("after SIGTERM: %v", err)
	}
}

func stopByPIDFile(t *testing.T, n *drill.Node) {
	t.Helper()
	code, out := service.Run(t, "enclave", "stop", filepath.Join(n.Dir, "node.pid"), "--timeout",
		service.Timeout.String())
	if code != 0 || n.State() != "" {
		t.Errorf("enclave stop: exit code %d, and the node is %q: %s", code, n.State(), out)
	}
	fixture.Check(t, n.WaitEnd())
}

func sendRequest(t *testing.T, s *drill.Service, n *drill.Node,
	method, path, body string) *service.Reply {
	t.Helper()
	web := service.HTTP(t, s.Cert, nil)
	defer web.CloseIdleConnections()
	return service.Send(t, web, method, fixture.Must(n.URL())(t)+path,
		http.Header{"Content-Type": {"application/json"}}, body)
}

// runawayScripts are scripts that end only by a limit.
const runawayScripts = `export function run(request) {
	switch (request.query) {
	case "loop": while (true) {}
	case "heap": for (const all = [];;) all.push(new ArrayBuffer(1 << 20));
	case "stack": return run(request) + 1;
	}
	return { body: "alive" };
}`

func endRunawayScripts(t *testing.T, s *drill.Service, n *drill.Node) {
	t.Helper()
	s.Pass(n, drill.Action{Name: "set_js_app", Args: service.Args{"bundle": service.Args{
		"modules": []any{service.Args{"name": "m.js", "module": runawayScripts}},
		"metadata": service.Args{"endpoints": service.Args{"/run": service.Args{"get": service.Args{
			"js_module": "m.js", "js_function": "run", "mode": "readonly", "openapi": service.Args{},
			"forwarding_required": "never", "authn_policies": []string{"no_auth"},
		}}}},
	}}})
	for query, message := range map[string]string{
		"loop": "took too long", "heap": "Exception thrown", "stack": "Exception thrown",
	} {
		sendRequest(t, s, n, http.MethodGet, "/app/run?"+query, "").
			Must(http.StatusInternalServerError).Contains(message)
		sendRequest(t, s, n, http.MethodGet, "/app/run", "").Must(http.StatusOK).Text("alive")
	}
}

// modelDigest is the digest of a model that looks its input up in a table of squares.
type modelDigest string

func uploadModel(t *testing.T, s *drill.Service) modelDigest {
	t.Helper()
	file := (&onnxtest.Model{
		Inputs:  []onnxtest.Port{{Name: "x", Type: tensor.Int64, Shape: tensor.Shape{-1}}},
		Outputs: []onnxtest.Port{{Name: "y", Type: tensor.Float32, Shape: tensor.Shape{-1}}},
		Weights: map[string]*tensor.Tensor{"squares": tensor.Vector[float32](0, 1, 4, 9)},
		Nodes:   []onnxtest.Node{{Op: "Gather", In: "squares x", Out: "y"}},
	}).Bytes()
	digest := fmt.Sprintf("%x", sha256.Sum256(file))
	s.Pass(s.Leader(), drill.Action{Name: "set_model", Args: service.Args{
		"name": "squares", "digest": digest, "size": len(file), "licence": "MIT", "anyone": true,
	}})
	name, key := filepath.Join(t.TempDir(), "squares.onnx"), filepath.Join(t.TempDir(), "key.pem")
	fixture.Check(t, os.WriteFile(name, file, 0o600))
	fixture.Check(t, os.WriteFile(key, s.Members[0].Key, 0o600))
	if code, out := service.Run(t, "model", "upload", name, "--url",
		fixture.Must(s.Leader().URL())(t), "--service-cert", s.CertFile(),
		"--member-cert", s.File("member0_cert.pem"), "--member-key", key); code != 0 {
		t.Fatalf("model upload: exit code %d: %s", code, out)
	}
	return modelDigest(digest)
}

// expectInference waits until a node has fetched the model, and calls it there.
func (m modelDigest) expectInference(t *testing.T, s *drill.Service, n *drill.Node) {
	t.Helper()
	service.RetryUntil(t, "the node has the model", func() error {
		return n.Get("/app/v2/models/squares", new(any))
	})
	sendRequest(t, s, n, http.MethodPost, "/app/v2/models/squares/infer",
		`{"inputs": [{"name": "x", "datatype": "INT64", "shape": [1], "data": [3]}]}`).
		Must(http.StatusOK).Contains(string(m), `"data":[9]`)
}
