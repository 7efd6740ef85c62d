//go:build integration

package powercut

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Afterwards the service loses power, and its members' new keys must open a backup.
func TestTheVoteForTheUpgradeBringsTheDefaults(t *testing.T) {
	t.Parallel()
	c, _ := foundWithRelease(t)
	alice, bob, carol := c.orgs[0], c.orgs[1], c.orgs[2]
	stranger := service.HTTP(t, fixture.File(t, c.authority), nil)
	expect := func(path string, status int) {
		t.Helper()
		c.poll(path, func() error {
			for _, o := range c.orgs {
				if r := service.Send(t, stranger, "GET", "https://"+o.Address+path, nil, ""); r.Status != status {
					return fmt.Errorf("the node of %s answers %d", o.Name, r.Status)
				}
			}
			return nil
		})
	}
	const members = "/gov/service/members?api-version=2024-07-01"

	proposal := strings.TrimSpace(bob.Run("concordat gov upgrade --vote --output id").Exits(0).Out)
	c.waitPrints("concordat gov diff "+proposal, "CutOff", "alice", "Prometheus", "TLS 1.2")
	expect("/node/metrics", 200)
	carol.Run("concordat gov vote " + proposal).Exits(0).Prints("Accepted").PrintsStderr("CutOff")
	expect("/node/metrics", 401)
	c.restartWith("", alice)
	expect(members, 200) // the other two would give it anyway
	c.restartWith("", bob, carol)
	expect(members, 401)
	c.waitPrints("concordat status", "gov recovery-key", "all is well")

	for _, o := range c.orgs {
		old := fixture.File(t, o.Path("member_enc_privk.pem"))
		for range 2 {
			o.Run("concordat gov recovery-key").Exits(0).Prints("your recovery key is hybrid")
		}
		fixture.Equal(t, string(fixture.File(t, o.Path("member_enc_privk.pem.rsa"))), string(old))
		fixture.Check(t, os.Remove(o.Path("member_enc_privk.pem.rsa")))
	}
	c.waitPrints("concordat status", "stay secret if RSA")
	c.cutWithFollowers()
	c.checkWell()
	expect(members, 401)
	alice.Run("concordat backup run backup").Exits(0)
	alice.Run("concordat recover rehearse backup --member " + bob.Path("member") + " --member " +
		carol.Path("member")).Exits(0)
	fixture.Equal(t, strings.Count(c.audit(), "set_hybrid_recovery_key") >= len(c.orgs), true)
}
