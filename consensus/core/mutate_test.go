package core

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const statusFile = "consensus/core/status.go"

// mutations are bugs that take so rare an order of events that the seeds of tests/sim miss them.
// The scenarios of this package bring that order about.
var mutations = []mutant.Bug{
	{"tell what an election commits", statusFile, "s.Lead == raft.None || s.GetTerm() != c.groupCommit.View", "s.GetTerm() == 0"},
	{"tell an origin that only an election commits", statusFile, " || c.commitIndex == c.unconfirmedOrigin", ""},
}

func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.run",
		"TestElectionCommitIsPublishedAfterFirstSignature|TestAJoinedNodeWaitsUntilItsOriginIsConfirmed")
}
