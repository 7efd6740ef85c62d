package founding

import (
	"os"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// The manual's lines put the files where the units look for them. There is no systemd here, so
// the test starts node and follower as the units say, below a root of its own.
func TestTheUnitsFindAFoundedFolder(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	alice.Run(foundLine(alice)).Exits(0)
	root := t.TempDir()
	moved := []string{"/etc/", root + "/etc/", "/var/", root + "/var/", "%i", "alice"}
	shell := manual.NewShell(t, alice.Dir)
	shell.Exec(`chown() { test -d "$3"; }; systemctl() { [[ $3 = concordat*@alice ]]; }`)
	shell.Run(manual.Read(t, "DEPLOY.md").Section(t, "## Run under systemd").Replace(moved...))

	fixture.Check(t, os.RemoveAll(alice.Dir))
	start := func(file string) *orgs.Process {
		unit := fixture.File(t, fixture.Root(t), "node", "deploy", "package", file)
		setting := func(name string) string {
			_, rest, _ := strings.Cut(string(unit), "\n"+name+"=")
			value, _, _ := strings.Cut(rest, "\n")
			return strings.NewReplacer(moved...).Replace(value)
		}
		server := *alice
		server.Dir = setting("WorkingDirectory")
		return server.Start(strings.TrimPrefix(setting("ExecStart"), "/usr/bin/"))
	}
	start("concordat@.service")
	start("concordat-follow@.service").WaitOutput("the service is open")
}
