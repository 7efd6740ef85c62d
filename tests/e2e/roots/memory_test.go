//go:build integration

package roots

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// vaultScript signs as docs/GOVERN.md shows it, while there is no file "locked".
const vaultScript = `#!/bin/sh
[ ! -e locked ] || exit 1
sed 's/.*"value":"\([^"]*\)".*/\1/' | base64 -d > digest.$$
openssl pkeyutl -sign -inkey key.pem -in digest.$$ | openssl asn1parse -inform DER |
  awk -F: '/INTEGER/ {printf "%96s", $4}' | tr ' ' 0 | basenc -d --base16 |
  basenc --base64url -w0 | sed 's/.*/{"value":"&"}/'
`

func TestAMemoryWithAVaultNeverGoesBack(t *testing.T) {
	c := foundConsortium(t)
	alice, bob, carol := c.orgs[0], c.orgs[1], c.orgs[2]
	fixture.Check(t, os.WriteFile(alice.file("vault"), []byte(vaultScript), 0o700))
	fixture.Write(t, alice.file("locked"), "")
	older, first := c.copyLedger()
	withVault := []string{"--member-key", "", "--signer", "./vault"}
	alice.startFollower(c.endpointAt(c.first), withVault...)
	alice.waitStatus(3, "ALERT trouble", "--signer", "remembered up to 2.")
	fixture.Check(t, os.Remove(alice.file("locked")))
	alice.waitRemembered(c.first)
	alice.waitStatus(0, "no alerts")
	c.first.Kill()
	alice.stop()

	// A ballot that was signed by hand is checked when it is sent.
	n := c.Recover(older)
	at := c.endpointAt(n)
	id := proposalID.FindString(bob.runAsMember(at, 0, "Open", "gov", "propose",
		c.openingProposalFile()))
	sign := alice.command()
	sign.Path, sign.Stdin = alice.file("vault"), strings.NewReader(alice.run(0, "value",
		"gov", "vote", id, "--prepare", "vote.request", "--member-cert", alice.cert(),
		"--url", at.url, "--service-cert", at.cert))
	fixture.Write(t, alice.file("answer.json"), fixture.Must(sign.Output())(t))
	alice.run(4, "the transactions from "+first.String(), "gov", "vote", "--finish", "vote.request",
		"--signature", "answer.json", "--url", at.url, "--service-cert", at.cert)

	// The others open the service, and the follower's copy is lost. Its memory alone refuses.
	c.Reopen(n, bob.Member, carol.Member)
	memory := memdir.In(alice.dir()).File()
	seen := string(fixture.File(t, memory))
	for _, name := range []string{"ledger", "follow"} {
		fixture.Check(t, os.RemoveAll(filepath.Join(alice.dir(), name)))
	}
	c.WriteValues(n, 20)
	alice.startFollower(at, withVault...)
	alice.waitStatus(4, "ALERT turned_back", "the memory stays as it is",
		"verified up to 4.")
	fixture.Equal(t, string(fixture.File(t, memory)), seen)
}

// The memory is checked against the certificate that the connection trusts. A second read of the
// file could find another one, and finds nothing in a pipe.
func TestTheServicesCertificateIsReadOnce(t *testing.T) {
	c := foundConsortium(t)
	alice, at := c.orgs[0], c.endpointAt(c.first)
	propose := alice.command("gov", "new", "trigger_ledger_chunk", "--vote", "--url", at.url,
		"--service-cert", "/dev/stdin", "--member-cert", alice.cert(), "--member-key", "key.pem")
	propose.Stdin = strings.NewReader(string(c.Cert))
	out, err := propose.CombinedOutput()
	fixture.Equal(t, err == nil, true, string(out))
}

// `node replace` votes for the id that the service names, which may be that of the opening.
func TestNoCommandVotesWithoutTheMemory(t *testing.T) {
	c := foundConsortium(t)
	alice := c.orgs[0]
	older, first := c.copyLedger()
	alice.startFollower(c.endpointAt(c.first))
	alice.waitRemembered(c.first)
	c.first.Kill()
	n := c.Recover(older)
	c.VoteToOpen(n) // from now on a node that joins has to wait
	c.Join(n, drill.NodeFiles{})
	service.RetryUntil(t, "the node waits", func() error {
		at := c.endpointAt(n)
		return alice.command("node", "replace", "--old", n.ID, "--url", at.url,
			"--service-cert", at.cert).Run()
	})
	alice.runAsMember(c.endpointAt(n), 4, "the transactions from "+first.String(), "node",
		"replace",
		"--old", n.ID, "--vote")
}
