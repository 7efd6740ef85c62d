//go:build integration

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture/ports"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// operateFunctions are for the hidden lines of the pages. Each vote is the second of three.
const operateFunctions = `
open_proposal() { concordat gov show | grep -E '^[0-9a-f]{64} Open'; }
bob_votes() { votes bob; }
votes() (
  cd "../$1"
  await open_proposal
  concordat gov vote "$(open_proposal | cut -c1-64)" | grep Accepted
)
removable() {
  concordat call /node/network/removable_nodes | grep "$NODE"
}
follower_is_current() {
  commit=$(curl -s --cacert ca_cert.pem https://127.0.0.1:8000/node/commit | grep -oE '[0-9]+\.[0-9]+')
  concordat follow status | grep -F "verified up to $commit,"
}
# No follower may know more than Alice's, whose copy is recovered.
settle_followers() {
  stop alice_follower bob_follower carol_follower
  concordat follow --once
}
`

// shellWithHome starts a shell that has the program, and keeps profiles out of the user's home.
func shellWithHome(t *testing.T, dir string, env ...string) *manual.Shell {
	home, bin := t.TempDir(), t.TempDir()
	shell := manual.NewShell(t, dir, append(env, "XDG_CONFIG_HOME="+home, "XDG_STATE_HOME="+home)...)
	shell.Exec(fmt.Sprintf(`ln -s %q %q/concordat; export PATH=%[2]q:$PATH`, service.Binary(t), bin))
	return shell
}

// foundInTerminals founds the service of DEPLOY.md. In place of `concordat up`, each node and each
// follower gets a terminal, so that they can stop one by one. The shell stays in Alice's folder.
func foundInTerminals(t *testing.T, list []*orgs.Org) *manual.Shell {
	root := filepath.Dir(list[0].Dir)
	shell := shellWithHome(t, root)
	page := manual.Read(t, "DEPLOY.md").Section(t, "## Found a service").
		Replace("service.invitation --address", "service.invitation --yes --address")
	for i, o := range list {
		page = page.Replace(fmt.Sprint("127.0.0.1:", 8000+i), o.Address)
	}
	var name string
	for line := range strings.Lines(strings.Join(codeBlocks(page, "sh"), "")) {
		switch comment := folderComment.FindStringSubmatch(line); {
		case comment != nil:
			name = comment[1]
			shell.Exec(fmt.Sprintf("cd %q", filepath.Join(root, name)))
		case line == "concordat up\n":
			shell.RunStep(manual.Step{
				Terminal: name, Script: "concordat node --config node/config.json\n",
				Output: "node started",
			})
			shell.RunStep(manual.Step{Terminal: name + "_follower", Script: "concordat follow\n"})
		default:
			shell.Exec(line)
		}
	}
	for _, o := range list {
		shell.Exec(fmt.Sprintf("shows %s_follower 'the service is open'", o.Name))
	}
	shell.Exec(fmt.Sprintf("cd %q; await concordat status", list[0].Dir))
	return shell
}

// operatorShell is in Alice's folder of a service that has just been founded. Its run gives a page
// the addresses of that service.
func operatorShell(t *testing.T) (shell *manual.Shell, run func(manual.Page)) {
	list := orgs.New(t, "alice", "bob", "carol", "added", "moved")
	shell = foundInTerminals(t, list[:3])
	byName := func(o *orgs.Org) string { return strings.Replace(o.Address, "127.0.0.1", "localhost", 1) }
	addresses := []string{
		"127.0.0.1:8000", list[0].Address, "127.0.0.1:8001", list[1].Address,
		"node4.example.com:8000", byName(list[3]), "new.example.com:8000", byName(list[4]),
		"127.0.0.1:8100", "127.0.0.1:0", "127.0.0.1:8500", ports.Address(t),
	}
	shell.Exec(manual.Page{Text: operateFunctions}.Replace(addresses...).Text)
	return shell, func(page manual.Page) { shell.Run(page.Replace(addresses...)) }
}

// Each page begins in a service of its own, as its first lines say.
func TestOperateManual(t *testing.T) {
	t.Parallel()
	// The page's other section is for a service that was founded by hand, which package years has.
	pages := map[string]manual.Page{
		"UPGRADE.md": manual.Read(t, "UPGRADE.md").Section(t, "## Upgrade without downtime"),
	}
	for _, name := range []string{"OPERATE.md", "STUCK.md", "FOLLOWERS.md", "MONITOR.md"} {
		pages[name] = manual.Read(t, name)
	}
	for name, page := range pages {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, run := operatorShell(t)
			run(page)
		})
	}
}

// By the page's text, Bob's proposal is accepted and his programs stop before he starts them anew.
func TestNodesManual(t *testing.T) {
	t.Parallel()
	shell, run := operatorShell(t)
	run(manual.Read(t, "NODES.md").Replace(
		"# bob\nconcordat node move", "cd ../bob\nconcordat node move",
		"```sh\n# bob\nconcordat up", "<!-- test: votes carol; stop bob_follower bob -->\n```sh terminal=bob\nconcordat up"))
	shell.Exec(`shows bob 'this node is part of the service'; await concordat status`)
}

// Package founding runs the section in which all disks are lost, which is another way to recover.
func TestRecoverByHandManual(t *testing.T) {
	t.Parallel()
	shell, run := operatorShell(t)
	page := manual.Read(t, "RECOVER.md")
	run(page.Section(t, "## Back up"))
	run(page.Section(t, "## Recover by hand"))

	// Up to its opening, the recovered service has warned only of the virtual platform.
	shell.Exec(`shows alice 'the private ledger is read'
test -z "$(sed -n '/the private ledger is read/q; /level=[WE]/p' "$terminals/alice.log" | grep -v virtual | tee /dev/stderr)"`)

	for _, name := range []string{"bob", "carol"} { // the text of step 5
		shell.RunStep(manual.Step{Terminal: name, Script: "cd ../" + name + "\nconcordat up\n"})
	}
	shell.Exec(`await sh -c "concordat status | grep '3 of 3 alive'"; await concordat status
shows gateway 127.0.0.1; stop gateway alice_follower; stop alice
concordat ledger verify node/ledger --service-cert ca_cert.pem
concordat backup verify follower --service-cert ca_cert.pem`)
}

func TestConfigureAndRollbackManuals(t *testing.T) {
	t.Parallel()
	address := ports.Address(t)
	shell := shellWithHome(t, t.TempDir(), "CONCORDAT_URL=https://"+address)
	for _, name := range []string{"CONFIGURE.md", "ROLLBACK.md"} {
		shell.Run(manual.Read(t, name).Replace("127.0.0.1:8000", address))
	}
}
