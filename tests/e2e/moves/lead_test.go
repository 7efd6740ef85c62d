//go:build integration

package moves

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// awaitPrimary returns the organisation whose node leads, once that is one of some.
func (c *consortium) awaitPrimary(some ...*orgs.Org) *orgs.Org {
	c.Helper()
	found := -1
	service.Wait(c, "one of the expected nodes leads", func() bool {
		found = slices.IndexFunc(some, func(o *orgs.Org) bool {
			a, err := o.Client().Do(c.Context(), "GET", "/node/primary", nil, nil)
			return err == nil && a.Err() == nil
		})
		return found >= 0
	})
	return some[found]
}

func TestAnOperatorMovesTheLead(t *testing.T) {
	c := found(t)
	alice, bob, carol := c.list[0], c.list[1], c.list[2]
	c.await(alice, "concordat status --probe", "all is well", "3 of 3 alive")
	c.awaitPrimary(alice)

	bob.Run("concordat node standby --url https://" + alice.Address).Exits(1).
		PrintsStderr("Only this node's operator")
	bob.Run("concordat node standby --operator-cert operator_cert.pem").Exits(2)
	bob.Run("concordat node handover").Exits(0).Prints("is not the primary")

	bob.Run("concordat node standby").Exits(0).Prints("is on standby")
	c.await(alice, "concordat status --url https://"+alice.Address, "all is well", "bob's node",
		"is on standby")
	alice.Run("concordat node handover").Exits(0).Prints("has handed over")
	c.awaitPrimary(carol)
	carol.Run("concordat node standby").Exits(0)
	c.awaitPrimary(alice)
	carol.Run("concordat node standby --off").Exits(0).Prints("may lead again")

	// A server has only node/, and its node is on standby after a restart too.
	stop(bob)
	bob.StartUp()
	bob.Node.WaitOutput("this node is on standby")
	c.await(alice, "concordat status", "all is well", "3 of 3 alive", "bob's node", "is on standby")
	fixture.Check(t, os.Remove(bob.Path("operator_privk.pem")))
	bob.Run("concordat node standby --off --profile none --service-cert ca_cert.pem --url https://" +
		bob.Address).Exits(0)
	if _, err := os.Stat(bob.Path("node/state/standby")); err == nil {
		t.Error("the next start would put the node on standby again")
	}

	stop(carol)
	addresses := fixture.Must(filepath.Glob(alice.Path("*.nodes")))(t)[0]
	fixture.Check(t, os.Remove(addresses))
	alice.Run("concordat status --probe").Exits(3).Prints("carol's node", "fails the probe (address)")
	alice.Run("concordat node standby --off").Exits(0)
	if _, err := os.Stat(addresses); err == nil {
		t.Error("a command wrote to the folder, whose disk may be the one that is frozen")
	}
}

func TestAMajorityOfOperatorsKeepsTheLeadAway(t *testing.T) {
	c := found(t)
	alice, bob, carol := c.list[0], c.list[1], c.list[2]
	c.await(alice, "concordat status", "all is well", "3 of 3 alive")
	bob.Run("concordat node oppose zoe").Exits(2)
	bob.Run("concordat node oppose alice").Exits(0).Prints("once a majority")
	stop(bob)
	bob.StartUp()
	c.await(alice, "concordat status", "all is well", "3 of 3 alive")
	c.awaitPrimary(alice)
	carol.Run("concordat node oppose alice").Exits(0)
	c.awaitPrimary(bob, carol)

	stop(alice)
	alice.StartUp()
	c.await(bob, "concordat status", "3 of 3 alive", "a majority opposes alice's node")
	c.awaitPrimary(bob, carol).Run("concordat node handover").Exits(0)
	c.awaitPrimary(bob, carol)
	bob.Run("concordat node oppose alice --off").Exits(0).Prints("no longer")
	bob.Run("concordat node standby").Exits(0)
	carol.Run("concordat node standby").Exits(0)
	c.awaitPrimary(alice)
}
