//go:build integration

package founding

import (
	"testing"
)

func TestAProposerWhoVotesSeesTheSeriousWarnings(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob")
	alice := list[0]
	seatAll(t, list)
	for _, o := range list {
		o.StartFollower()
	}
	for _, o := range list {
		o.WaitFollowing()
	}
	alice.Run("concordat gov new set_recovery_threshold --threshold 1 --vote").Exits(4).
		PrintsStderr("WARNING DecryptsAlone")
}
