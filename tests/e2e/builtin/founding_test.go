//go:build integration

package builtin

import (
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestAServiceIsFoundedWithOne(t *testing.T) {
	alice := orgs.New(t, "alice")[0]
	alice.Run("concordat init member alice").Exits(0)
	found := "concordat init service alice.card --address " + alice.Address + " --builtin "
	alice.Run(found + "other").Exits(2).PrintsStderr("transparency")
	alice.Run(found + "transparency").Exits(0).Prints("admits no statement until members vote")
	alice.StartNode()
	fixture.Equal(t, alice.Start("concordat join service.invitation --wait").WaitExit(), 0)
	c := alice.Client()
	service.RetryUntil(t, "the service names its issuer", func() error {
		a, err := c.Do(t.Context(), "GET", "/.well-known/transparency-configuration", nil, nil)
		if err == nil {
			fixture.Contains(t, a.Body, alice.Address)
		}
		return err
	})
}
