package founding

import (
	"strings"
	"testing"

	"concordat/node/attest/platform"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
)

func TestAfterAnUpgradeJoinAdvisesTheRunningProgram(t *testing.T) {
	digest := fixture.Must(founding.ProgramDigest())(t)
	own := founding.Code{Platform: platform.Virtual, HostData: digest}
	other := founding.Code{Platform: platform.Virtual, HostData: strings.Repeat("5f", 32)}
	for name, c := range map[string]struct {
		invited  founding.Code
		running  []founding.Code
		hostData string
		warns    bool
	}{
		"upgraded to this one":   {other, []founding.Code{own}, own.HostData, false},
		"half way":               {other, []founding.Code{other, own}, own.HostData, false},
		"upgraded from this one": {own, []founding.Code{other}, other.HostData, true},
		"no node answers":        {other, nil, "", true},
	} {
		var said strings.Builder
		a := app{&cmdutil.App{Stdio: cmdutil.Stdio{Err: &said}}}
		fixture.Equal(t, a.adviseRunningCode(&c.invited, c.running).HostData, c.hostData, name)
		fixture.Equal(t, strings.Contains(said.String(), "warning"), c.warns, name)
	}
}
