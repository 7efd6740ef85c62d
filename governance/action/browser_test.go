//go:build integration

package action_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestRunsInABrowser: the package compiles for one.
func TestRunsInABrowser(t *testing.T) {
	cmd := exec.Command("go", "build", "-o", filepath.Join(t.TempDir(), "action.a"), ".")
	cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
