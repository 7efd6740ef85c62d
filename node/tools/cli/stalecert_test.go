package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// A founded folder keeps the service_cert.pem of the founding, and a power cut outdates it.
func TestRefusedReceiptPointsToTheAuthority(t *testing.T) {
	r, _ := recordedReceipt(t, "recover_twice_log", "epoch2_6.83.json")
	stale := fixture.File(t, filepath.Join(fixture.Dir(t, "ccf-services", "owner_p256"),
		"common", "service_cert.pem"))
	name := fixture.Save(t, "receipt.json", r.Marshal())
	t.Chdir(t.TempDir())
	fixture.Write(t, "service_cert.pem", string(stale))
	hints := func(flags ...string) bool {
		got := runCLI(t, append([]string{"receipt", "verify", name}, flags...)...).Exits(exitRefused)
		return strings.Contains(got.Errs, "--service-cert ca_cert.pem")
	}
	fixture.Equal(t, hints(), false, "without an authority")
	fixture.Write(t, "ca_cert.pem", "")
	fixture.Equal(t, hints(), true, "beside an authority")
	fixture.Equal(t, hints("--service-cert", "service_cert.pem"), false, "with a named certificate")
}
