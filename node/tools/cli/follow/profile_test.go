package follow

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/witness"
	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/memdir"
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
		"": true, "--into copy": true, "--into second": false, "ledger --into copy": false,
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

// A member has one report of the keyring, so the files of a second follower would be in none.
func TestARunBesideTheMembersFollowerIsOneTime(t *testing.T) {
	file := filepath.Join(fixture.Root(t), "ledger", "witness", "testdata", "fork.json")
	signed := fixture.Must(witness.ParseProof(fixture.File(t, file)))(t).Short
	fixture.Equal(t, signed.Member != "", true)
	lastRanAt := func(seconds int64, root *witness.Root) string {
		status := fixture.Must(json.Marshal(memdir.Status{At: time.Unix(seconds, 0)}))(t)
		return fixture.Tree(t, t.TempDir(), map[string]string{
			"follow/lock": "", "memory/status.json": string(status),
			"memory/root.json": string(root.Marshal()),
		})
	}
	f := followFlags{once: true, dir: lastRanAt(2, signed)}
	fixture.Equal(t, f.isOneTime(lastRanAt(3, signed)), true)
	unsigned := fixture.Must(signed.WithSeal(nil))(t)
	for _, own := range []string{"", f.dir, lastRanAt(1, signed), lastRanAt(3, unsigned)} {
		fixture.Equal(t, f.isOneTime(own), false, "as from cron", own)
	}
	f.dir = t.TempDir()
	fixture.Equal(t, f.isOneTime(""), true, "a first run")
}
