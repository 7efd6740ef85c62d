package follow

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/tests/fixture"
)

func TestOnlyTheProfilesOwnFollowerSigns(t *testing.T) {
	t.Chdir(t.TempDir())
	p := &profile.Profile{
		URLs: []string{"https://127.0.0.1:1"}, MemberCert: "c.pem", MemberKey: "k.pem",
		RecoveryKey: "r.pem", Memory: "copy",
	}
	fixture.Check(t, p.Write(profile.FolderFile))
	for line, signs := range map[string]bool{
		"": true, "--to copy": true, "--to second": false, "ledger --to copy": false,
	} {
		a := app{&cmdutil.App{Env: func(string) string { return "" }}}
		var f followFlags
		c := &cobra.Command{}
		c.SetContext(t.Context())
		f.addFlags(c)
		f.watch.addFlags(c)
		cmdutil.UseProfile(c)
		fixture.Check(t, c.ParseFlags(strings.Fields(line)))
		fixture.Check(t, a.ApplyProfile(c))
		fixture.Must(a.sourcesOfProfile(c, &f, c.Flags().Args()))(t)
		fixture.Equal(t, !f.watch.signer.IsManual(), signs, line)
		fixture.Equal(t, len(f.recoveryKeys), 0, line) // the feed would have private rows
	}
}
