package cli

import (
	"bytes"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// TestVerifyPrintsTheCauseFirst damages the row of the only node in the first entry. Most later
// signatures then seem to be by a stranger. People see why, and programs get all of it.
func TestVerifyPrintsTheCauseFirst(t *testing.T) {
	dir := copyLedgerWithChange(t, "ledger_1-2.committed", func(b []byte) []byte {
		return bytes.Replace(b, []byte(`"status":"Trusted"`), []byte(`"status":"Tristed"`), 1)
	})
	args := []string{"ledger", "verify", dir, "--service-cert",
		fixture.Dir(t, "ccf-services", "solo_js", "common", "service_cert.pem")}
	runCLI(t, args...).Prints("\n  entries 1 altered, 2 to 172 signed\n")
	args = append(args[:3:3], "--partial", "--untrusted") // without the certificate much more follows
	got := runCLI(t, args...)
	fixture.Contains(t, got.Errs, "not valid")
	lines := strings.Split(got.Out, "\n")
	if got.Code != exitRefused || !strings.HasPrefix(lines[0], "invalid: ledger_1-2.committed, ") ||
		!strings.Contains(lines[0], "(entry 2.1): its content is not what was signed") ||
		!strings.HasPrefix(lines[1], "  therefore invalid: ") ||
		!strings.HasPrefix(lines[1+maxConsequences], "  and ") {
		t.Errorf("exit code %d\n%s", got.Code, got.Out)
	}
	var audit struct{ Findings []auditFinding }
	runCLI(t, append(args, "--output", "json")...).Decode(&audit)
	if len(audit.Findings) < 2+maxConsequences {
		t.Fatalf("%+v", audit)
	}
	for i, f := range audit.Findings[:2+maxConsequences] {
		if (i == 0) != (f.Follows == nil) || i > 0 && *f.Follows != 0 || f.Severity != "invalid" {
			t.Errorf("finding %d: %+v", i, f)
		}
	}
	fixture.Equal(t, audit.Findings[0].Kind, "changed", audit.Findings[0])
}
