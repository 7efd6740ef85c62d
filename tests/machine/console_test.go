//go:build integration

package machine

import (
	"testing"

	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/tamper"
	"concordat/tests/fixture"
)

// On TDX the digests are in the firmware. The test of `concordat image check` has SEV-SNP.
func TestTheImageForTDXBootsWithAConsole(t *testing.T) {
	dir, _ := vmImage(t, image.TDX)
	b := fixture.Must(tamper.WithConsole(dir, t.TempDir()))(t)
	p := tamperStart(t, b, fixture.Save(t, "data.img", make([]byte, 4096)))
	tamperExpect(t, p.String(), tamper.Started)
	fixture.Contains(t, p.String(), "Linux version")
}
