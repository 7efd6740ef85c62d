package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/attest/platform"
	"concordat/node/tools/cli/founding"
	folders "concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
)

func writeFiles(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	for name, text := range files {
		fixture.Check(t, os.MkdirAll(filepath.Dir(name), 0o755))
		fixture.Check(t, os.WriteFile(name, []byte(text), 0o644))
	}
}

func TestAnImageRecoversFromACopyOfTheFolder(t *testing.T) {
	writeFiles(t, map[string]string{"node/ledger/ledger_1": "entries"})
	dir := fixture.Must(copyNodeFolder())(t)
	fixture.Equal(t, string(fixture.File(t, dir, "node/ledger/ledger_1")), "entries")
}

func TestOnlyListedOrNamedCodeBeginsARecovery(t *testing.T) {
	t.Chdir(t.TempDir())
	const tooOld, advice = "ran a release before", "-- PROGRAM"
	for name, c := range map[string]struct {
		on                      platform.Kind
		line, unlisted, newCode string
		wereTooOld              bool
		want                    string
	}{
		"this program, listed":       {on: platform.Virtual, wereTooOld: true},
		"this program, named":        {on: platform.Virtual, unlisted: "a", newCode: "a"},
		"this program, unlisted":     {on: platform.Virtual, unlisted: "a", newCode: "b", want: advice},
		"no advice for an old one":   {on: platform.Virtual, unlisted: "a", wereTooOld: true, want: "--new-code a"},
		"the backup's program":       {on: platform.Virtual, line: "node", unlisted: "a"},
		"an old program":             {on: platform.Virtual, line: "node", wereTooOld: true, want: tooOld},
		"an old enclave":             {on: platform.SGX, wereTooOld: true, want: tooOld},
		"an old image":               {on: platform.SNP, wereTooOld: true, want: tooOld},
		"new code for an old backup": {on: platform.SNP, newCode: "a", wereTooOld: true},
	} {
		s := &start{nodeLine: strings.Fields(c.line), folder: new(founding.Rebuilt)}
		s.flags = &startFlags{newCode: strings.Fields(c.newCode)}
		s.folder.Present = &folders.Present{Code: folders.Code{Platform: c.on}}
		err := s.checkProgram(c.unlisted, c.wereTooOld)
		fixture.FailsOrNoError(t, err, c.want, name)
		fixture.Equal(t, fixture.ErrorContains(err, advice), c.want == advice, name)
	}
}

func TestAReplacedLedgerIsKept(t *testing.T) {
	writeFiles(t, map[string]string{
		"node/ledger/ledger_1": "short", "best/ledger_1": "long",
		"node/ledger.partial/ledger_1": "of an interrupted run",
	})
	fixture.Check(t, replaceLedger(t.Context(), "best"))
	fixture.Equal(t, string(fixture.File(t, "node/ledger/ledger_1")), "long")
	kept := fixture.Must(filepath.Glob("node/before-recovery-*/ledger/ledger_1"))(t)
	fixture.Equal(t, len(kept), 1)
	fixture.Equal(t, string(fixture.File(t, kept[0])), "short")
}
