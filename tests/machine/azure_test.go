//go:build integration

// azure_test.go makes Azure's evidence with the commands of a real TPM emulator. The paravisor's
// report around its key is made under a test's own root.

package machine

import (
	"crypto/rand"
	"crypto/sha256"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-tpm/tpm2/transport"

	"concordat/node/attest"
	"concordat/node/attest/azure"
	"concordat/node/attest/fetch"
	"concordat/node/attest/platform"
	"concordat/tests/fixture"
	"concordat/tests/simdevice"
)

// azureStartTPM starts an empty TPM, which ends with the test, and returns its socket.
func azureStartTPM(t *testing.T) string {
	if _, err := exec.LookPath("swtpm"); err != nil {
		fixture.Missing(t, "swtpm")
	}
	dir := t.TempDir()
	socket := filepath.Join(dir, "tpm")
	swtpm := exec.CommandContext(t.Context(), "swtpm", "socket", "--tpm2", "--tpmstate", "dir="+dir,
		"--server", "type=unixio,path="+socket, "--flags", "not-need-init,startup-clear")
	fixture.Check(t, swtpm.Start())
	t.Cleanup(func() { _ = swtpm.Wait() }) // the context killed it
	fixture.Eventually(t, "the TPM's socket", func() bool {
		conn, err := simdevice.DialTPM(socket)
		return err == nil && conn.Close() == nil
	})
	return socket
}

func TestAzureEvidenceOfATPM(t *testing.T) {
	socket := azureStartTPM(t)
	withTPM := func(use func(transport.TPMCloser)) { // it serves one connection at a time
		conn := fixture.Must(simdevice.DialTPM(socket))(t)
		defer conn.Close()
		use(conn)
	}
	m := fixture.Must(simdevice.StartAzure(""))(t)
	o := platform.Options{
		Devices: *m.Devices(), EndorsementsFile: fixture.Save(t, "endorsements", m.File()),
		Fetch: &fetch.Fetcher{Now: time.Now}, Random: rand.Reader, Log: fixture.Quiet,
	}
	o.Devices.TPM = func() (azure.Device, error) {
		conn, err := simdevice.DialTPM(socket)
		return azure.NewTPM(conn), err
	}
	verifyNextNode := func() (*attest.Claims, error) {
		p := fixture.Must(platform.Open(t.Context(), o))(t)
		return m.Verifiers().Verify(fixture.Must(p.Attest(attest.BindKey([]byte("key"))))(t))
	}
	fixture.Fails(t, fixture.Err(platform.Open(t.Context(), o)), "not a confidential machine")

	event := []byte("the initramfs")
	withTPM(func(conn transport.TPMCloser) {
		key := fixture.Must(simdevice.CreateQuoteKey(conn))(t)
		report := fixture.Must(m.ParavisorReport(key))(t)
		padded := append(report, make([]byte, 2000-len(report))...) // Azure pads it too
		fixture.Check(t, simdevice.StoreParavisorReport(conn, padded))
		fixture.Check(t, azure.NewTPM(conn).ExtendPCR9(event))
	})
	var zero [sha256.Size]byte
	digest := sha256.Sum256(event)
	listed := azure.HostData(zero, zero, sha256.Sum256(slices.Concat(zero[:], digest[:])))
	c := fixture.Must(verifyNextNode())(t)
	if c.HostData != listed || !c.BoundTo([]byte("key")) {
		t.Errorf("%+v, want the host data %s", c, listed)
	}
	if fixture.Must(verifyNextNode())(t).HostData == listed {
		t.Error("a second process of the same boot shows the listed host data")
	}
}
