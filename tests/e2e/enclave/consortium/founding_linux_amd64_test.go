//go:build integration

package consortium

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/enclave/standin"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

func TestMain(m *testing.M) { standin.Main(m) }

func TestAConsortiumInEnclaves(t *testing.T) {
	standin.WithEachEGo(t, func(t *testing.T, e *sandbox.Enclave) {
		t.Run("rehearsal", func(t *testing.T) { checkRehearsal(t, e) })
		t.Run("folders", func(t *testing.T) { checkFolders(t, e) })
		t.Run("measurement", func(t *testing.T) { checkOneMeasurement(t, e) })
	})
}

// checkRehearsal takes the newcomer's path through docs/DEPLOY.md, with the lines that
// docs/ENCLAVES.md puts in place of two of them.
func checkRehearsal(t *testing.T, e *sandbox.Enclave) {
	list := orgs.New(t, "alice", "bob", "carol")
	checkout := filepath.Dir(list[0].Dir)
	rehearsal := manual.Read(t, "ENCLAVES.md").Section(t, "### Rehearse in simulation")
	steps := rehearsal.Steps()
	shell := manual.NewShell(t, checkout)
	shell.Exec(fmt.Sprintf(`rmdir alice bob carol; mkdir bin; ln -s %q js-apps
		make() { test "$*" = enclave; ln -s %q bin/enclave-small; }`,
		filepath.Join(fixture.Root(t), "js-apps"), filepath.Dir(e.Program)))
	shell.RunStep(steps[0])

	page := manual.Read(t, "DEPLOY.md")
	plain := strings.Split(page.Section(t, "## Found a service").Steps()[1].Script, "\n")
	changed := strings.Split(steps[1].Script, "\n")
	page = page.Replace(plain[1], changed[1], plain[2], changed[2])
	const warns = "<!-- warns: " // ENCLAVES.md announces one more warning of join
	page = page.Replace(warns, warns+"this program is not the one of the invitation -->\n"+warns)
	for _, o := range list {
		o.UsesUp = true
	}
	run := func(heading string) { orgs.RunPage(t, list, page.Section(t, heading)) }
	run("## Found a service")
	run("## Deploy your app")
	orgs.CutPower(list)
	run("## Survive a power cut")
	run("## Verify a receipt")
	_, banking, _ := strings.Cut(rehearsal.Text, steps[1].Script+"```\n")
	orgs.RunPage(t, list, manual.Page{Text: banking})
	list[0].Run("concordat upgrade plan").Exits(0).Prints("No upgrade is under way.")
	list[0].Run("concordat gov upgrade").Exits(2).PrintsStderr("another program")
	list[0].Run("concordat gov upgrade concordat-enclave").Exits(2).PrintsStderr("build.json")
	for _, o := range list {
		o.Node.Signal(os.Interrupt)
		o.Node.WaitOutput("node stopping")
		fixture.Equal(t, o.Node.WaitExit(), 0, o.Name)
	}
}

// stopEnclave fails for an ordinary node, which does not watch its PID file.
func stopEnclave(o *orgs.Org, line string) {
	o.Run(line).Exits(0)
	o.Node.WaitOutput("node stopping")
	o.Node.WaitExit()
}

// layout is a way to keep a node's files that has worked, or was written, in a release.
type layout struct {
	// prepare has lines of shell that change the folder of `init service`.
	prepare string
	flags   string // of the node; by default those of the systemd unit
	ledger  string
	reboots bool
}

const stripFolder = `sed -i 's|"node/|"|g' node/config.json`

var layouts = map[string]layout{
	"founded under the unit": {ledger: "node/ledger"},
	"founded with a link to itself": {
		prepare: "ln -s . node/node", flags: "--config node/config.json", ledger: "node/ledger",
	},
	"founded one folder deeper": {
		prepare: "mv node deeper; mkdir node; mv deeper node/node",
		flags:   "--config node/config.json --set output_files.pid_file=node.pid",
		ledger:  "node/node/ledger",
	},
	"by hand under the unit": {prepare: stripFolder, ledger: "node/ledger", reboots: true},
	"by hand as in the chart": {
		prepare: stripFolder + `; cd node; mkdir config; mv config.json constitution.js config
			sed -i 's|"constitution.js|"config/constitution.js|' config/config.json`,
		flags: "node --config=config/config.json", ledger: "node/ledger",
	},
	"by hand with data in a folder called node": {
		prepare: stripFolder + `; sed -i 's|"directory": "ledger|"directory": "node/ledger|' node/config.json`,
		ledger:  "node/node/ledger",
	},
}

func checkFolders(t *testing.T, e *sandbox.Enclave) {
	var all sync.WaitGroup // they mostly wait, and a test with its own PATH cannot be parallel
	for name, l := range layouts {
		all.Go(func() { t.Run(name, func(t *testing.T) { checkFolder(t, e, l) }) })
	}
	all.Wait()
}

// checkFolder moves a node's folder to a server by hand, and starts it there. It does what the
// unit says, below a root of its own; tests/systemd runs the unit itself.
func checkFolder(t *testing.T, e *sandbox.Enclave, l layout) {
	alice := foundAlone(t, e)
	root := t.TempDir()
	moved := []string{
		"/opt/ego/bin/", "", "/usr/bin/", "", "/opt/", root + "/opt/", "/var/", root + "/var/",
		"%i", "alice",
	}
	shell := manual.NewShell(t, alice.Dir)
	shell.Exec("(:\n" + l.prepare + ")")
	shell.Exec(fmt.Sprintf(`install -D %[1]q/concordat-enclave %[2]q/opt/concordat/concordat-enclave
		install -d %[2]q/var/lib/concordat/alice
		cp -r node %[2]q/var/lib/concordat/alice`, filepath.Dir(e.Program), root))
	fixture.Check(t, os.RemoveAll(alice.Path("node")))

	unit := fixture.File(t, fixture.Root(t), "node", "deploy", "package", "concordat-sgx@.service")
	setting := func(name string) string {
		_, rest, _ := strings.Cut(string(unit), "\n"+name+"=")
		value, _, _ := strings.Cut(rest, "\n")
		return strings.NewReplacer(moved...).Replace(value)
	}
	server := *alice
	server.Dir = setting("WorkingDirectory")
	start := "OE_SIMULATION=1 " + setting("ExecStart")
	if l.flags != "" {
		program, _, _ := strings.Cut(start, "--config")
		start = program + l.flags
	}
	server.StartEnclave(start)
	alice.Run("concordat join service.invitation --wait").Exits(0)
	if l.reboots {
		alice.StartFollower()
		alice.WaitFollowing()
		stopEnclave(&server, setting("ExecStop"))
		server.StartEnclave(start)
		alice.Run("concordat status --wait").Exits(0).Prints("open")
	}
	stopEnclave(&server, setting("ExecStop"))
	fixture.Equal(t, len(fixture.Find(t, server.Path(l.ledger), "ledger_1*")) > 0, true, l.ledger)
}

// foundAlone writes a folder whose configuration is that of the first release with `init service`.
func foundAlone(t *testing.T, e *sandbox.Enclave) *orgs.Org {
	t.Helper()
	alice := orgs.New(t, "alice")[0]
	var build struct {
		HostData string `json:"host_data"`
	}
	fixture.Decode(t, fixture.File(t, filepath.Dir(e.Program), "build.json"), &build)
	alice.Run("concordat init member alice").Exits(0)
	alice.Run("concordat init service alice.card --address " + alice.Address + " --host-data " +
		build.HostData).Exits(0)
	peer := fmt.Sprint("127.0.0.1:", netip.MustParseAddrPort(alice.Address).Port()+1000)
	fixture.Write(t, alice.Path("node/config.json"), strings.NewReplacer("127.0.0.1:8000",
		alice.Address, "127.0.0.1:9000", peer).Replace(string(fixture.File(t, "testdata/founded.json"))))
	return alice
}
