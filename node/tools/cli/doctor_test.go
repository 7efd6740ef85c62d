package cli

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// runDoctor runs the command, and returns its exit code and the state of each finding.
func runDoctor(t *testing.T, args ...string) (code int, states map[string]string) {
	t.Helper()
	var result struct {
		Ready    bool
		Findings []struct{ About, State, Message string }
	}
	code = runCLI(t, append([]string{"doctor", "--output", "json"}, args...)...).
		Decode(&result).Code
	if result.Ready != (code == exitOK) {
		t.Errorf("ready is %v, and the exit code %d", result.Ready, code)
	}
	states = map[string]string{}
	for _, f := range result.Findings {
		if states[f.About] != "fault" {
			states[f.About] = f.State
		}
	}
	return code, states
}

// newCRL makes a list of revoked certificates.
func newCRL(t *testing.T) []byte {
	t.Helper()
	key := fixture.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	return fixture.Must(x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour),
	}, &x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}, key))(t)
}

func TestDoctorExaminesWhatANodeNeeds(t *testing.T) {
	busy := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer busy.Close()
	answer := newCRL(t) // the cache of Intel's collateral, on this machine like all addresses here
	cache := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(answer)
	}))
	defer cache.Close()
	dir := t.TempDir()
	file := filepath.Join(dir, "config.json")
	config := fmt.Sprintf(`{"network": {"node_to_node_interface": {"bind_address": "127.0.0.1:0"},
		"rpc_interfaces": {"main": {"bind_address": "127.0.0.1:0"}}},
		"attestation": {"platform": "Virtual", "pccs_url": %q},
		"ledger": {"directory": %q, "free_space_warning": "0B", "free_space_reserve": "0B"},
		"output_files": {"pid_file": %q},
		"command": {"type": "Join", "service_certificate_file": %q,
			"join": {"target_rpc_address": "127.0.0.1:1"}}}`,
		cache.URL, filepath.Join(dir, "ledger"), filepath.Join(dir, "node.pid"),
		fixture.Save(t, "service_cert.pem", pki.Service(t, keys.ValidForDays(time.Now(), 90)).PEM))
	fixture.Write(t, file, config)
	code, found := runDoctor(t, "--config", file)
	for _, about := range []string{"ports", "files", "certificates", "collateral"} {
		if code != exitOK || found[about] != "ok" {
			t.Errorf("exit code %d: %s: %s", code, about, found[about])
		}
	}
	answer = []byte("please log in")
	code, found = runDoctor(t, "--config", file,
		"--set", "network.rpc_interfaces.main.bind_address="+busy.Addr().String())
	if code != exitError || found["ports"] != "fault" || found["collateral"] != "fault" {
		t.Errorf("exit code %d: %v", code, found)
	}
	runCLI(t, "doctor", "--set", "a=b").Exits(exitUsage)
}
