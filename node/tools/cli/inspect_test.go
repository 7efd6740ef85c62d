package cli

import (
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

// An auditor has no recorded requests, and sees what the ledger has.
func TestInspectALedgerFromElsewhere(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "solo_js")
	line := []string{
		"dev", "--workspace", filepath.Join(t.TempDir(), "none"),
		"--inspect", "2.30", "--ledger", filepath.Join(service, "ledger"),
	}
	for _, member := range []string{"member0", "member1", "member2"} {
		line = append(line, "--recovery-key",
			filepath.Join(service, "common", member+"_enc_privk.pem"))
	}
	runCLI(t, line...).Exits(exitOK).PrintsNoStderr().
		Prints("records[0] = after rekey 1 private 0\nnot run again: its request was not kept")
}
