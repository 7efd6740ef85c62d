package founding

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// decided matches what a command prints of a proposal, with its id and its transaction.
var decided = regexp.MustCompile(`(?m)^([0-9a-f]{64}) .*\(transaction ([\d.]+), committed\)`)

// The newcomer's path through docs/DEPLOY.md.
func TestAppPowerCutAndReceipt(t *testing.T) {
	t.Parallel()
	list, _ := orgs.Found(t)
	page, proposal := manual.Read(t, "DEPLOY.md"), ""
	run := func(heading string) {
		t.Helper()
		for _, step := range page.Section(t, heading).Steps() {
			step.Script = strings.ReplaceAll(step.Script, " ID\n", " "+proposal+"\n")
			_, out := orgs.RunStep(t, list, step)
			if m := decided.FindStringSubmatch(out); m != nil {
				proposal = m[1]
				for _, o := range list { // no reader types faster than a node replicates
					id := fixture.Must(ledger.ParseTxID(m[2]))(t)
					fixture.Check(t, o.Client().WaitCommitted(t.Context(), id))
				}
			}
		}
	}
	run("## Deploy your app")
	for _, o := range list {
		o.WaitFollowing()
		o.Follower.Kill()
	}
	for _, o := range list {
		o.Node.Kill()
	}
	run("## Survive a power cut")
	checkOpen(t, list, 1)
	run("## Verify a receipt")
	// The folder's service_cert.pem is of the service before.
	list[0].Run("concordat backup run ../backup").Exits(0)
	list[0].Run("concordat backup verify ../backup").Exits(0).Prints("the backup is valid")
}

// The manual's lines put a node's files where the unit looks for them. There is no systemd here, so
// the test starts the node as the unit says, below a root of its own.
func TestTheUnitFindsAFoundedNode(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	alice.Run(foundLine(alice)).Exits(0)
	root := t.TempDir()
	moved := []string{"/etc/", root + "/etc/", "/var/", root + "/var/", "%i", "alice"}
	shell := manual.NewShell(t, alice.Dir)
	shell.Exec(`chown() { test -d "$3"; }; systemctl() { test "$3" = concordat@alice; }`)
	shell.Run(manual.Read(t, "DEPLOY.md").Section(t, "## Run under systemd").Replace(moved...))

	unit := fixture.File(t, fixture.Root(t), "node", "deploy", "package", "concordat@.service")
	setting := func(name string) string {
		_, rest, _ := strings.Cut(string(unit), "\n"+name+"=")
		value, _, _ := strings.Cut(rest, "\n")
		return strings.NewReplacer(moved...).Replace(value)
	}
	fixture.Check(t, os.RemoveAll(alice.Path("node")))
	server := *alice
	server.Dir = setting("WorkingDirectory")
	server.Start(strings.TrimPrefix(setting("ExecStart"), "/usr/bin/"))
	alice.Run("concordat join service.invitation --wait").Exits(0).
		PrintsStderr("the service is open")
}
