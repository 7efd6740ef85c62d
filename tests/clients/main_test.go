//go:build integration

// Package clients uses the built-in applications with their official clients, unmodified.
// tests/run/clients installs those, and runs these tests.
package clients

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

var tools = flag.String("tools", "", "the folder in which tests/run/clients has the clients")

func TestMain(m *testing.M) { service.Main(m) }

// clientTimeout ends a client that polls for ever.
const clientTimeout = 5 * time.Minute

// guarded returns a command that ends before it reaches any address but loopback. It inherits no
// variable that could name a proxy, an account or another host.
func guarded(t *testing.T, program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
	t.Cleanup(cancel)
	guard := filepath.Join(fixture.Root(t), "tests/clients/guard")
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "TMPDIR=" + t.TempDir(),
		"PYTHONPATH=" + guard, "PYTHONPYCACHEPREFIX=" + filepath.Join(*tools, "pycache"),
		"NODE_OPTIONS=--import=" + filepath.Join(guard, "loopback.mjs"),
	}
	return cmd
}

// python returns a guarded Python that has the packages of NAME-requirements.txt.
func python(t *testing.T, name string, args ...string) *exec.Cmd {
	return guarded(t, filepath.Join(*tools, name, "bin/python"), args...)
}

// mustRun runs a command that must succeed, and returns all that it printed.
func mustRun(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func needClients(t *testing.T) {
	t.Helper()
	if *tools == "" {
		fixture.Missing(t, "the tools of `make clients`")
	}
}
