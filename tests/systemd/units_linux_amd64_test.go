//go:build integration

package systemd

import (
	"path/filepath"
	"testing"

	"concordat/tests/e2e/enclave/standin"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const exportLine = "concordat systemd export --follower-address 127.0.0.1:8600"

// The unit keeps what docs/spec/packaging.md says of it: the node without the tools, a port below
// 1024 on all interfaces, and no restart after a fault in the configuration.
func TestTheUnitOfANode(t *testing.T) {
	t.Parallel()
	s := newServers(t, "alice")[0]
	s.run(`concordat init member alice
		concordat init service alice.card --platform virtual --address 127.0.0.1:443 --bind 0.0.0.0 \
			--host-data "$(sha256sum /usr/bin/concordat-node | cut -d' ' -f1)"
		printf '%s\n' [Service] ExecStart= \
			'ExecStart=/usr/bin/concordat-node --config /etc/concordat/%i.json' |
			install -D -m 644 /dev/stdin /etc/systemd/system/concordat@alice.service.d/override.conf`)
	blocks := blocksOf(t, "SYSTEMD.md", "## Move to servers")
	s.run(exportLine + "\ncd systemd\n" + blocks[1].Script)
	s.run("concordat join service.invitation --wait")

	s.run("echo '{' >/etc/concordat/alice.json")
	s.refuse("systemctl restart "+nodeUnit, "failed")
	fixture.Equal(t, s.property(nodeUnit, "ExecMainStatus"), "78")
	s.awaitProperty(nodeUnit, "ActiveState", "failed")
	fixture.Equal(t, s.property(nodeUnit, "NRestarts"), "0")
	s.await("journalctl -u concordat@alice | grep /etc/concordat/alice.json")
}

// The unit runs the stand-in for EGo, under which no signal reaches the node.
func TestTheUnitOfAnEnclave(t *testing.T) {
	const unit = "concordat-sgx@alice"
	s := newServers(t, "alice")[0]
	runOnHost(t, "install", "-D", service.Binary(t), filepath.Join(s.root, "opt/ego/bin/ego"))
	runOnHost(t, "cp", "-r", filepath.Dir(standin.Build(t).Program), s.root+"/mnt/enclave-small")
	s.run(`ln -s /opt/ego/bin/ego /usr/local/bin/ego-host
		groupadd --system --force sgx # as udev's package does
		groupadd --system sgx_prv # as Intel's package does
		ln -s /mnt bin
		concordat init member alice
		concordat init service alice.card --address 127.0.0.1:8000 \
			--host-data "$(sed -n 's/.*"host_data": *"\([0-9a-f]*\)".*/\1/p' bin/*/build.json)"`)
	// The installation chooses the unit by the platform, but the stand-in has only the virtual one.
	s.run(`sed -i 's/"platform": "Virtual"/"platform": "SGX"/' node/config.json
		sed -n 's/^ExecStart=.*/[Service]\nExecStart=\n& --set attestation.platform=Virtual/p' \
			/lib/systemd/system/concordat-sgx@.service |
			install -D -m 644 /dev/stdin /etc/systemd/system/` + unit + `.service.d/override.conf`)
	s.run(exportLine + "\nmv systemd/node.zip .")
	s.run(blocksOf(t, "ENCLAVES.md", "### Run on SGX hardware")[0].Script)
	s.awaitLog(unit, "node started")
	s.run("concordat join service.invitation --wait")
	s.checkConfined(unit, "concordat")

	// The enclave is in a child of ego, and either of the two may die alone.
	s.run("kill -KILL $(cat /var/lib/concordat/alice/node/node.pid)")
	s.awaitProperty(unit, "NRestarts", "1")
	s.awaitLog(unit, "node started")
	s.run("kill -KILL " + s.property(unit, "MainPID"))
	s.awaitProperty(unit, "NRestarts", "2")
	s.awaitLog(unit, "node started")

	s.reboot()
	fixture.Contains(t, s.run("journalctl --boot -1 --lines 20 --unit "+unit),
		"node stopping", "Deactivated successfully")
	s.awaitLog(unit, "node started")
	s.run("apt-get remove -y concordat")
	fixture.Equal(t, s.property(unit, "ActiveState"), "inactive")
	s.await("journalctl --boot --unit " + unit + " | grep 'node stopping'")
}
