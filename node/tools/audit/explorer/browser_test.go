//go:build integration

package explorer

import (
	"os"
	"os/exec"
	"testing"
)

// TestCompilesForBrowsers: an import that no browser has would break the explorer's pages.
func TestCompilesForBrowsers(t *testing.T) {
	cmd := exec.Command("go", "build", ".")
	cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
