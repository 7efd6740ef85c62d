//go:build integration

package multinode

import (
	"crypto/sha256"
	"encoding/hex"
	"os/exec"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
	"concordat/tests/service"
)

// concordat-node founds a service, and `concordat node` joins it. Each is primary for a while.
func TestBothProgramsServeInOneService(t *testing.T) {
	whole := service.Binary(t)
	w := startService(t, service.Options{
		Nodes: 1, Binary: engine.Build(t, "./node/cmd/concordat-node", "-tags=nodeonly"),
		JoinerBinary: whole,
	})
	founder := w.Leader()
	digest := sha256.Sum256(fixture.File(t, whole))
	w.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{
		"host_data": hex.EncodeToString(digest[:]),
	}})
	w.Join()
	w.Write(w.Join(), 5)
	w.Write(founder, 5)
	fixture.Equal(t, w.ReadAll(), 10, "values")

	w.Kill(founder)
	w.Write(w.Leader(), 5)
	fixture.Equal(t, w.ReadAll(), 15, "values")
	w.auditLedgers()
}

// With the tag nodeonly, an application in Go serves its endpoints and has no tools.
func TestANodeOnlyApplicationServes(t *testing.T) {
	program := engine.Build(t, "./tests/apps/goloans/cmd/loans", "-tags=nodeonly")
	tool := exec.CommandContext(t.Context(), program, "keygen", "--help")
	out, _ := tool.CombinedOutput()
	fixture.Equal(t, tool.ProcessState.ExitCode(), 2, "exit code of a tool:", string(out))

	s := service.Start(t, service.Options{Nodes: 1, Binary: program})
	var document struct{ Paths map[string]any }
	s.Get(s.Leader(), "/app/api", &document)
	if document.Paths["/app/loans/{id}"] == nil {
		t.Errorf("the node has the endpoints %v", document.Paths)
	}
}
