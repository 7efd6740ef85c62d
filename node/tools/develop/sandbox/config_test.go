package sandbox

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"concordat/tests/fixture"
)

// TestSandboxesAreVirtual: even on confidential machines. A node would need servers for its
// evidence there, which a developer may not reach.
func TestSandboxesAreVirtual(t *testing.T) {
	c := new(Options).nodeConfig(nil, 0)["attestation"].(map[string]any)
	if c["platform"] != "Virtual" {
		t.Errorf("%v", c)
	}
}

// A sandbox takes a new folder or that of an earlier one, which it empties. It touches nothing
// else, and no service that runs.
func TestWorkspaces(t *testing.T) {
	serving := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer serving.Close()
	node := func(pid int, address string) map[string]string {
		return map[string]string{
			"sandbox_common/user0_cert.pem": "", "sandbox_0/node.pid": strconv.Itoa(pid),
			"sandbox_0/rpc_addresses.json": `{"` + rpcInterface + `":"` + address + `"}`,
		}
	}
	for what, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"empty":          {nil, ""},
		"an earlier one": {node(os.Getpid(), "127.0.0.1:1"), ""},
		"one in use":     {node(os.Getpid(), serving.Addr().String()), "is in use by the node at"},
		"foreign files":  {map[string]string{"thesis.txt": "mine"}, "thesis.txt, which no sandbox made"},
		"a strange name": {map[string]string{"sandbox_01/x": "mine"}, "sandbox_01, which no sandbox made"},
	} {
		dir := t.TempDir()
		for name, text := range c.files {
			fixture.Check(t, errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755),
				os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644)))
		}
		err := claimWorkspace(dir, nil)
		if c.want == "" && err != nil || c.want != "" && !fixture.ErrorContains(err, c.want) {
			t.Errorf("%s: %v, want %q", what, err, c.want)
		}
		for name := range c.files {
			_, err := os.Stat(filepath.Join(dir, name))
			fixture.Equal(t, err == nil, c.want != "", what, name, "is there")
		}
	}
}
