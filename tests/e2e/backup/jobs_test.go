//go:build integration

package backup

import (
	"testing"

	"concordat/node/storage/scrub"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestNodesKnowEachBackupJobOfAnOrganisation(t *testing.T) {
	list := orgs.Found(t)
	alice, bob, stranger := list[0], list[1], orgs.New(t, "stranger")[0]
	node := alice.Client()
	// awaitJobs waits for the number of members whose job with each label is not retired.
	awaitJobs := func(tape, cloud int) {
		t.Helper()
		service.Wait(t, "the nodes know the jobs", func() bool {
			var storage struct{ Nodes []scrub.Report }
			fixture.Check(t, node.GetJSON(t.Context(), "/node/network/storage", &storage))
			members := map[string]map[string]bool{"tape": {}, "cloud": {}}
			for _, report := range storage.Nodes {
				for _, job := range report.BackupJobs {
					if !job.IsRetired {
						members[job.Label][job.MemberID] = true
					}
				}
			}
			return len(members["tape"]) == tape && len(members["cloud"]) == cloud
		})
	}
	at := " --url https://" + alice.Address + " --service-cert " + alice.Path("ca_cert.pem")
	stranger.Run("concordat keygen --name own").Exits(0)
	const accept = " --accept ReaderAdded "
	id := alice.Run("concordat gov new set_reader --name own --vote --output id" + accept + "--cert " +
		stranger.Path("own_cert.pem")).Exits(0).Out
	bob.Run("concordat gov vote --url https://" + alice.Address + accept + id).Exits(0)
	at += " --reader-key own_privk.pem"
	stranger.Run("concordat backup run copy --label cloud" + at).Exits(0)
	alice.Run("concordat backup run ../a-tape --label tape").Exits(0)
	alice.Run("concordat backup run ../a-cloud --label cloud").Exits(0)
	bob.Run("concordat backup run ../b-tape --label tape").Exits(0)
	awaitJobs(2, 1)

	stranger.Run("concordat backup retire --label tape" + at).Exits(1)
	bob.Run("concordat backup retire --label cloud").Exits(1)
	alice.Run("concordat backup retire --label tape").Exits(0).Prints("no longer wait for tape")
	awaitJobs(1, 1)
}
