package founding

import (
	"os"
	"strings"
	"testing"

	"concordat/node/tools/follow"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// The manual's lines put the files where the units look for them. There is no systemd here, so
// the test starts node and follower as the units say, below a root of its own. The follower's own
// key then brings the service back.
func TestTheUnitsFindAFoundedFolder(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	alice.Run(foundLine(alice)).Exits(0)
	alice.StartUp()
	waitSignsWith(t, alice, follow.SignsWithOwnKey)
	alice.Node.Signal(os.Interrupt)
	fixture.Equal(t, alice.Node.WaitExit(), 0)
	root := t.TempDir()
	moved := []string{"/etc/", root + "/etc/", "/var/", root + "/var/", "%i", "alice"}
	shell := manual.NewShell(t, alice.Dir)
	shell.Exec(`chown() { test -d "$3"; }; systemctl() { [[ $3 = concordat*@alice ]]; }`)
	shell.Run(manual.Read(t, "DEPLOY.md").Section(t, "## Run under systemd").Replace(moved...))

	fixture.Check(t, os.RemoveAll(alice.Dir))
	start := func(file string) *orgs.Org {
		unit := fixture.File(t, fixture.Root(t), "node", "deploy", "package", file)
		setting := func(name string) string {
			_, rest, _ := strings.Cut(string(unit), "\n"+name+"=")
			value, _, _ := strings.Cut(rest, "\n")
			return strings.NewReplacer(moved...).Replace(value)
		}
		server := *alice
		server.Dir = setting("WorkingDirectory")
		server.Start(strings.TrimPrefix(setting("ExecStart"), "/usr/bin/"))
		return &server
	}
	start("concordat@.service")
	c := start("concordat-follow@.service").Client()
	service.Wait(t, "the service is open after a recovery", func() bool {
		info, err := c.ServiceInfo(t.Context())
		return err == nil && info.Status == "Open" && info.RecoveryCount == 1
	})
}
