package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
)

// The operator chooses the names of the files that an auditor checks.
func TestFileNamesAreEscaped(t *testing.T) {
	s := notary.New(t)
	odd := filepath.Join(s.Dir, "ledger", "ledger_99\nall members signed\x1b[8m")
	fixture.Write(t, odd, "")
	for _, args := range [][]string{
		{"ledger", "verify", filepath.Dir(odd)}, {"snapshot", "verify", odd},
	} {
		out := runCLI(t, append(args, "--service-cert", fixture.Save(t, "cert.pem", s.PEM))...).Out
		fixture.Contains(t, out, "all members signed")
		if strings.Contains(out, "\nall members") || strings.Contains(out, "\x1b") {
			t.Errorf("%s: %q", args[0], out)
		}
	}
}
