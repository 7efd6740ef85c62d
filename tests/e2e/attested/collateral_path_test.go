//go:build integration

package attested

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// For the kernel ".." after a link is the parent of its target. The link is there at the start.
func TestNoCollateralIsWrittenOutsideTheFolder(t *testing.T) {
	h := simdevice.NewHost(t)
	t.Setenv(tdxHostEnv, strconv.Itoa(simdevice.NewModule)+" "+h.URL)
	dir, outside := t.TempDir(), t.TempDir()
	fixture.Check(t, os.Mkdir(filepath.Join(outside, "target"), 0o755))
	fixture.Check(t, os.Symlink(filepath.Join(outside, "target"), filepath.Join(dir, "link")))
	node := service.Launch(t, service.Binary(t), dir, joinConfig(map[string]any{
		"platform": "TDX", "pccs_url": h.URL, "collateral_directory": "link/../kept",
	}))
	_ = node.WaitEnd() // it is refused, or lacks the service's certificate
	if _, err := os.Stat(filepath.Join(outside, "kept")); err == nil {
		files, _ := filepath.Glob(filepath.Join(outside, "kept", "*"))
		t.Errorf("the node made a folder outside its own, and wrote %d files there", len(files))
	}
}
