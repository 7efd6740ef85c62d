package gov_test

import (
	"strings"
	"testing"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

// A profile chooses the service also for a key that flags name, so that is said too.
func TestSigningNamesTheProfileAtATerminal(t *testing.T) {
	flags := startService(t, &fakeService{status: "Committed"})
	t.Chdir(t.TempDir())
	p := &profile.Profile{Name: "bank", URLs: flags[1:2], ServiceCert: flags[3]}
	fixture.Check(t, p.Write(profile.FolderFile))
	atTerminal(t, "", append([]string{"gov", "withdraw", "p1"}, flags[4:]...)...).
		Exits(cmdutil.ExitOK).PrintsStderr("using the profile bank, for " + flags[1])
	flags[4:].gov(t, "withdraw", "p1").Exits(cmdutil.ExitOK).PrintsNoStderr()
	got := atTerminal(t, "", "gov", "show").Exits(cmdutil.ExitOK)
	fixture.Equal(t, strings.Contains(got.Errs, "profile"), false, got)
}
