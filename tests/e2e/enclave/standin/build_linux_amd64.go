package standin

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Script returns the command of a script of the repository, with more variables.
func Script(t testing.TB, env []string, args ...string) *exec.Cmd {
	t.Helper()
	// The cache of go test knows only the files that the test itself has read.
	for _, name := range []string{
		args[0], "tests/run/enclave", "node/cmd/concordat-node/main.go", "node/attest/device/ego.go",
		"node/attest/device/small.json", "node/attest/device/medium.json",
		"node/attest/device/large.json", "js-apps/runtime/engineflags", "node/deploy/go.mod",
		"node/deploy/enclave/main.go", "node/deploy/enclave/record.go",
		"node/deploy/enclave/hostdata.go", "node/deploy/roots/roots.go",
	} {
		fixture.File(t, fixture.Root(t), name)
	}
	cmd := exec.CommandContext(t.Context(), "bash", args...)
	cmd.Dir = fixture.Root(t)
	cmd.Env = append(append(os.Environ(), "BIN="+service.Binary(t), "APP=", "KEY=", "AGAINST="),
		env...)
	return cmd
}

// buildEnclave runs `make enclave` with the EGo on PATH.
func buildEnclave(t *testing.T) *sandbox.Enclave {
	t.Helper()
	out := t.TempDir()
	text, err := Script(t, []string{"OUT=" + out}, "tests/run/enclave", "small").
		CombinedOutput()
	if err != nil || !regexp.MustCompile(`\(MRENCLAVE\) [0-9a-f]{64}\n`).Match(text) {
		t.Fatalf("%v: %s", err, text)
	}
	fixture.Contains(t, string(text), "the JavaScript engine is confined (masked)")
	return fixture.Must(sandbox.FindEnclave(filepath.Join(out, "concordat-enclave")))(t)
}

// Build builds an enclave with the stand-in.
func Build(t *testing.T) *sandbox.Enclave {
	t.Setenv("PATH", Install(t)+":"+os.Getenv("PATH"))
	return buildEnclave(t)
}

// WithEachEGo builds an enclave with the stand-in and runs a test with it, and then does the same
// with the EGo on PATH.
func WithEachEGo(t *testing.T, test func(*testing.T, *sandbox.Enclave)) {
	paths := map[string]string{"seccomp": Install(t) + ":" + os.Getenv("PATH")}
	if _, err := exec.LookPath("ego"); err == nil {
		paths["ego"] = os.Getenv("PATH")
	} else {
		t.Log("ego is not on PATH: nodes run only under the filter")
	}
	for name, path := range paths {
		t.Run(name, func(t *testing.T) {
			t.Setenv("PATH", path)
			test(t, buildEnclave(t))
		})
	}
}
