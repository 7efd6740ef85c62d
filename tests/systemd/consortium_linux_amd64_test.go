//go:build integration

package systemd

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/manual"
)

// The units of a server's organisation, in lines for that server.
const (
	nodeUnit     = "concordat@$name"
	followerUnit = "concordat-follow@$name"
	bothUnits    = nodeUnit + " " + followerUnit
)

const joinedLine = "this node is part of the service"

// consortium is the three organisations of the manual.
type consortium struct {
	t                 *testing.T
	servers           []*server
	alice, bob, carol *server
	proposal          string // the id of the latest one
}

func TestAConsortiumUnderSystemd(t *testing.T) {
	t.Parallel()
	servers := newServers(t, "alice", "bob", "carol")
	c := &consortium{t: t, servers: servers, alice: servers[0], bob: servers[1], carol: servers[2]}
	c.runSection("## Found a service")
	c.awaitHealth()
	c.runSection("## Deploy your app")
	for _, event := range []func(){
		c.moveToUnits, c.runProxy, c.restartJournal, c.killUnits, c.rebootOneServer,
		c.approveByHand, c.adoptExports, c.loseNodeDisk, c.upgradePackages, c.cutPower,
	} {
		event()
		c.awaitHealth()
		fixture.Contains(t, c.alice.run("concordat call /app/notes/1 --as dave"), "pay the rent")
		c.alice.run(`concordat call /app/notes/2 --as dave -X PUT -d '{"text": "a"}' --save-receipt new.json
			concordat receipt verify new.json --service-cert ca_cert.pem; rm new.json`)
	}
	c.bob.checkBackup()
	c.alice.run("rm -r node; ln -s /var/lib/concordat/alice/node")
	c.runSection("## Verify a receipt")
	c.removePackage()
}

// runSection runs a section of DEPLOY.md, in which comments name the organisations.
func (c *consortium) runSection(heading string) {
	for _, step := range blocksOf(c.t, "DEPLOY.md", heading) {
		var names []string
		var out string
		for line := range strings.SplitSeq(strings.TrimSpace(step.Script), "\n") {
			if list, ok := strings.CutPrefix(line, "# "); ok {
				names = strings.Split(list, ", ")
				continue
			}
			for _, s := range c.servers {
				if slices.Contains(names, s.name) {
					out += c.runLine(s, line) + "\n"
				}
			}
		}
		if strings.HasSuffix(step.Script, "concordat up\n") {
			c.alice.awaitLog("terminal", strings.TrimSpace(step.Output))
		} else {
			fixture.Equal(c.t, step.Lacks(out), "", "the line that the output lacks")
		}
	}
}

var proposalState = regexp.MustCompile(`(?m)^([0-9a-f]{64}) (Open|Accepted)`)

// runLine does what a reader does with a line of the manual.
func (c *consortium) runLine(s *server, line string) string {
	if line == "concordat up" {
		s.run("systemd-run --unit terminal --same-dir --uid root --property KillMode=mixed " + line)
		s.awaitLog("terminal", "node started")
		return ""
	}
	if strings.HasPrefix(line, "concordat join ") {
		line += " --yes"
	}
	out := s.run(strings.Replace(line, " ID", " "+c.proposal, 1))
	if m := proposalState.FindStringSubmatch(out); m != nil {
		c.proposal = m[1]
		for _, s := range c.servers { // no reader types faster than a node replicates
			s.await("concordat gov show " + m[1] + " | grep " + m[2])
		}
	}
	return out
}

// awaitHealth waits until each organisation finds all nodes and its own follower well.
func (c *consortium) awaitHealth() {
	c.t.Helper()
	for _, s := range c.servers {
		s.await(`out=$(concordat status) && [[ $out = *"3 of 3 alive"* ]] || { echo "$out"; false; }`)
	}
}

// ownLines returns Alice's lines of the manual for any server's organisation.
func ownLines(step manual.Step) string { return strings.ReplaceAll(step.Script, "alice", "$name") }

// moveToUnits moves one organisation after the other from `concordat up` to the units. Carol does
// it by hand.
func (c *consortium) moveToUnits() {
	for _, s := range c.servers {
		c.awaitHealth()
		s.await("concordat follow status | grep 'it signs with its own key'")
		s.run("systemctl stop terminal")
		if s == c.carol {
			s.installByHand()
		} else {
			s.exportAndInstall()
		}
		s.checkConfined(nodeUnit, "concordat")
		s.checkConfined(followerUnit, "concordat-follow")
	}
	c.alice.refuse("concordat follow --once", "run under systemd")
	c.carol.refuse("concordat follow --once", "is ahead of this folder")
	for _, user := range []string{"concordat", "concordat-backup"} {
		c.alice.refuse("runuser -u "+user+" -- ls /var/lib/concordat-follow/alice", "Permission denied")
	}
	c.alice.refuse("runuser -u concordat-backup -- cat /etc/concordat/alice.backup", "Permission denied")
	c.alice.refuse("ls /var/lib/concordat-follow/alice/{member,operator}*_privk.pem", "No such file")
	c.alice.refuse("cd /var/lib/concordat-follow/alice; concordat status", "belongs to another user")
	c.alice.refuse("runuser -u nobody -- concordat systemd install node.zip", "only root")

	// The member's commands need no rights of root.
	c.alice.run(`cp -r . /tmp/member; chown -R nobody: /tmp/member; cd /tmp/member
		runuser -u nobody -- env HOME=/tmp/member concordat follow status | grep 'its own key'`)
}

// exportAndInstall runs the lines of the manual. The servers share a network, so each follower has
// a port of its own.
func (s *server) exportAndInstall() {
	blocks := blocksOf(s.t, "SYSTEMD.md", "## Move to servers")
	address := fmt.Sprint("127.0.0.1:", 8600+int(s.name[0]-'a'))
	s.run(strings.Replace(blocks[0].Script, "follower.example.com:8600", address, 1))
	s.run("cd systemd\n" + blocks[1].Script + blocks[2].Script)
	s.awaitLog(nodeUnit, joinedLine)
	s.run(blocks[3].Script + "test ! -e follower")
	s.checkBackup()
}

// checkBackup does what the timer does.
func (s *server) checkBackup() {
	s.run(`systemctl is-enabled concordat-backup@$name.timer
		systemctl start concordat-backup@$name.service
		test "$(stat -c %U /mnt/backup/service_cert.pem)" = concordat-backup
		concordat backup verify /mnt/backup`)
}

// installByHand copies the folders to the units without an export. Servers that were set up before
// 0.7.0 have their files so, and must go on working.
func (s *server) installByHand() {
	s.run("chown -R nobody: .") // as if an ordinary user had founded the service
	s.run(`install -D -m 644 node/config.json /etc/concordat/$name.json
		install -d /var/lib/concordat/$name
		cp -r node /var/lib/concordat/$name
		chown -R concordat: /var/lib/concordat/$name
		systemctl enable --now concordat@$name`)
	s.run(`install -d -m 700 /var/lib/concordat-follow/$name
		tar -c --exclude=./node --exclude='member*_privk.pem' . | tar -x -C /var/lib/concordat-follow/$name
		chown -R concordat-follow: /var/lib/concordat-follow/$name
		systemctl enable --now concordat-follow@$name`)
	s.exports = "export CONCORDAT_MEMORY=/var/lib/concordat-follow/$name/follower"
	s.awaitLog(nodeUnit, joinedLine)
	s.await(s.exports + `
		chown -R root: .
		rm -rf node/keyring follower/keyring
		concordat status
		concordat follow status`)
}

// adoptExports takes Carol's server from the set-up by hand to exports, with a change of hers.
func (c *consortium) adoptExports() {
	c.carol.run(`sed -i '0,/{/s//{"node_client_interface": "127.0.0.1",/' /etc/concordat/carol.json`)
	c.carol.exports = ""
	c.carol.exportAndInstall()
	c.carol.run("grep node_client_interface /etc/concordat/carol.json")
}

// loseNodeDisk also plants a link, which must not lead root's installation to another file.
func (c *consortium) loseNodeDisk() {
	c.bob.run(`systemctl kill --signal KILL ` + nodeUnit + `; systemctl stop ` + nodeUnit + `
		rm -r /var/lib/concordat/bob/node; runuser -u concordat -- ln -s /etc /var/lib/concordat/bob/node
		concordat systemd export`)
	c.bob.refuse("concordat systemd install systemd/node.zip", "permission denied")
	c.bob.run("rm /var/lib/concordat/bob/node; concordat systemd install systemd/node.zip")
	c.bob.awaitLog(nodeUnit, joinedLine)
}

// checkConfined checks that a unit's restrictions are in force. In a container, systemd silently
// leaves out those that it cannot apply, and a test without them would prove little.
func (s *server) checkConfined(unit, user string) {
	fixture.Contains(s.t, s.run("cd /proc/"+s.property(unit, "MainPID")+`
		stat -c 'user %U.' .
		grep NoNewPrivs status
		filters() { sed -n 's/^Seccomp_filters://p' "$1"; }
		test $(filters status) -gt $(filters /proc/1/status)
		findmnt --tab-file mountinfo --output TARGET,OPTIONS /`),
		"user "+user+".", "NoNewPrivs:\t1", " ro,")
}

// runProxy follows PROXY.md on Alice's server, and then moves the proxy to a socket.
func (c *consortium) runProxy() {
	const unit = "concordat-proxy@payments"
	c.alice.run("concordat attest verify https://127.0.0.1:8000 --pin service.pin.json --allow virtual")
	c.alice.run(strings.NewReplacer("user0", "dave", "www-data", "root").
		Replace(blocksOf(c.t, "PROXY.md", "## Run under systemd")[0].Script))
	c.alice.await(`exec 3<>/dev/tcp/127.0.0.1/8300
		printf 'PUT /app/notes/3 HTTP/1.0\r\nhost: localhost\r\ncontent-length: 12\r\n\r\n{"text":"a"}' >&3
		grep 'X-Concordat-Verified: proof' <&3`)
	c.alice.run("concordat receipt verify /var/lib/concordat-proxy/payments/proofs/*.proof --service-cert ca_cert.pem")
	c.alice.checkConfined(unit, "concordat-proxy")

	const socket = "/run/concordat-proxy/payments/proxy.sock"
	c.alice.run("sed -i 's|--listen-users root|--listen unix:" + socket + " --listen-group|' /etc/concordat/payments.proxy; systemctl restart " + unit)
	c.alice.await("runuser -u nobody -g concordat-proxy -- test -w " + socket)
	c.alice.run("runuser -u nobody -- test ! -w " + socket)
	c.alice.refuse("runuser -u nobody -g concordat-proxy -- ls /var/lib/concordat-proxy/payments", "Permission denied")
	c.alice.run("systemctl disable --now " + unit + "; rm service.pin.json")
	fixture.Equal(c.t, c.alice.property(unit, "Result"), "success")
}

// restartJournal does what an upgrade of systemd does. The log must go on after it.
func (c *consortium) restartJournal() {
	before := c.alice.property(bothUnits, "MainPID")
	c.alice.run("systemctl daemon-reexec; systemctl restart systemd-journald")
	fixture.Equal(c.t, c.alice.property(bothUnits, "MainPID"), before)
	c.alice.run(`echo 'FOLLOW_FLAGS=--listen 127.0.0.1:8500' >/etc/concordat/alice.follow
		systemctl restart ` + bothUnits)
	c.alice.await("journalctl -u concordat@alice | grep 'node stopping'")
	c.alice.awaitLog(nodeUnit, joinedLine)
	c.alice.await(": </dev/tcp/127.0.0.1/8500")
}

func (c *consortium) killUnits() {
	c.bob.run("systemctl kill --kill-whom main --signal KILL " + bothUnits)
	c.bob.awaitProperty(nodeUnit, "NRestarts", "1")
	c.bob.awaitProperty(followerUnit, "NRestarts", "1")
	c.bob.awaitLog(nodeUnit, joinedLine)
}

func (c *consortium) rebootOneServer() {
	c.carol.reboot()
	c.carol.awaitLog(nodeUnit, joinedLine)
	fixture.Contains(c.t, c.carol.run("journalctl --boot -1 --unit 'concordat*'"),
		"node stopping", "concordat@carol.service: Deactivated successfully",
		"concordat-follow@carol.service: Deactivated successfully")
}

// cutPower kills all processes of all servers, and boots them again.
func (c *consortium) cutPower() {
	for _, s := range c.servers {
		s.cutPower()
	}
	for _, s := range c.servers {
		s.boot()
	}
}

// approveByHand recovers while no follower runs, so Alice names her backup. Carol's approval as
// root leaves a checkpoint in her follower's memory, which the follower must be able to read and to
// remove.
func (c *consortium) approveByHand() {
	c.alice.checkBackup()
	for _, s := range c.servers {
		s.run("systemctl disable " + followerUnit)
	}
	c.cutPower()
	c.alice.refuse("concordat recover approve", "your follower does not answer")
	// Alice's command waits for Carol's approval.
	c.alice.run("concordat recover approve /mnt/backup --yes --accept SilentNodes >approve.log 2>&1 &")
	c.carol.run(`concordat recover approve --yes --accept SilentNodes
		ls "$CONCORDAT_MEMORY"/memory/checkpoints/*-voted.json`)
	fixture.Equal(c.t, c.carol.run(`stat -c %U "$CONCORDAT_MEMORY"/memory/{checkpoints,losses} | uniq`),
		"concordat-follow")
	for _, s := range c.servers {
		s.run("systemctl enable --now " + followerUnit)
	}
	c.carol.await(`! ls "$CONCORDAT_MEMORY"/memory/checkpoints/*-voted.json`)
}

// repackScript makes a later version of the package, with another measurement and another unit.
// tests/e2e/years upgrades between real releases.
const repackScript = `umask 022
dpkg-deb --raw-extract /mnt/dist/concordat_*_amd64.deb /tmp/later
cd /tmp/later
sed -i '/^Version:/s/$/.1/' DEBIAN/control
rm -f DEBIAN/md5sums
echo >>usr/bin/concordat
sed -i '/^Description=/s/$/, upgraded/' usr/lib/systemd/system/concordat@.service
dpkg-deb -Znone --build . /srv`

func (c *consortium) upgradePackages() {
	blocks := blocksOf(c.t, "SYSTEMD.md", "## Upgrade the package")
	c.alice.run(repackScript)
	version := c.alice.run("sed -n 's/^Version: //p' /tmp/later/DEBIAN/control")
	for i := range blocks {
		blocks[i].Script = strings.ReplaceAll(blocks[i].Script, "VERSION", version)
	}
	for _, s := range c.servers { // each keeps the previous package
		s.run("ln ../*.deb .; cp /mnt/dist/concordat_*_amd64.deb .")
	}
	c.runLine(c.alice, blocks[0].Script)
	c.runLine(c.bob, "concordat gov vote ID")
	install, restart, _ := strings.Cut(ownLines(blocks[1]), "\n")
	// Carol is first. She has not voted, so her follower would alert her to the code of the others.
	for _, s := range slices.Backward(c.servers) {
		c.awaitHealth()
		before := s.property(bothUnits, "MainPID")
		s.run(install)
		fixture.Equal(c.t, s.property(bothUnits, "MainPID"), before, "an upgrade restarts nothing")
		fixture.Contains(c.t, s.property(nodeUnit, "Description"), "upgraded")
		s.run(restart)
		s.awaitLog(nodeUnit, joinedLine)
		for pid := range strings.FieldsSeq(s.property(bothUnits, "MainPID")) {
			s.run("cmp /proc/" + pid + "/exe /srv/alice/new/usr/bin/concordat")
		}
	}
	c.awaitHealth()
	c.runLine(c.alice, blocksOf(c.t, "UPGRADE.md", "### End the trial")[0].Script)
	c.runLine(c.bob, "concordat gov vote ID")
	c.alice.await("concordat upgrade plan | grep 'No other code may join.'")
}

// removePackage checks that a removal stops the units, and leaves all that they need.
func (c *consortium) removePackage() {
	c.carol.run("apt-get purge -y concordat")
	for _, unit := range []string{nodeUnit, followerUnit} {
		fixture.Equal(c.t, c.carol.property(unit, "ActiveState"), "inactive", unit)
		fixture.Equal(c.t, c.carol.property(unit, "LoadState"), "not-found", unit)
	}
	c.carol.run("apt-get install ../*.deb; systemctl start " + bothUnits)
	c.carol.awaitLog(nodeUnit, joinedLine)
	c.awaitHealth()
}
