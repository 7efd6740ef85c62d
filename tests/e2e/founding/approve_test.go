//go:build integration

package founding

import (
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
)

// After a power cut the followers stay down. Members need no arguments, and sealing spares their
// shares.
func TestMembersApproveWithoutFollowers(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	for _, o := range list {
		o.WaitFollowing()
		o.Follower.Kill()
	}
	for _, o := range list {
		o.Node.Kill()
	}
	first := list[0].Start("concordat recover approve --yes --accept SilentNodes")
	first.WaitOutput("shows no service yet")
	for _, o := range list {
		o.StartNode()
	}
	first.WaitOutput("it has your vote")
	list[1].Run("concordat recover approve --yes --accept SilentNodes").Exits(0).PrintsOnly("the service is open\n")
	fixture.Equal(t, first.WaitExit(), 0)
	fixture.Equal(t, strings.Contains(first.Output(), "share is handed in"), false, first.Output())
	list[2].Run("concordat recover approve --yes --accept SilentNodes").Exits(0).Prints("nothing to approve")
}
