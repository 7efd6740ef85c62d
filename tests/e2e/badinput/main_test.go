//go:build integration

// Package badinput sends bad input to a node and to the offline tools: real processes, real files,
// real TLS. Whatever comes in, the response is clear, nothing is written, and nothing crashes.
package badinput

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

func runConcordat(t *testing.T, dir string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	cmd := service.Command(t, args...)
	cmd.Dir = dir
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if strings.Contains(errs.String(), "goroutine ") || strings.Contains(errs.String(), "panic:") {
		t.Fatalf("%v panicked:\n%s", args, errs.String())
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

func writeFile(t *testing.T, dir, name, text string) {
	t.Helper()
	fixture.Check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
}
