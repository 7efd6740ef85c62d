package recovery

import (
	"strings"
	"testing"

	"concordat/node/attest/platform"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/rejoin"
	"concordat/tests/fixture"
)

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
		s := &start{nodeLine: strings.Fields(c.line)}
		s.recovery.Folder = new(rejoin.Rebuilt)
		s.flags = &startFlags{newCode: strings.Fields(c.newCode)}
		s.recovery.Folder.Present = &founding.Present{Code: founding.Code{Platform: c.on}}
		err := s.checkProgram(c.unlisted, c.wereTooOld)
		fixture.FailsOrNoError(t, err, c.want, name)
		fixture.Equal(t, fixture.ErrorContains(err, advice), c.want == advice, name)
	}
}
