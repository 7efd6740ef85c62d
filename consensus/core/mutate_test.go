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

const giveWayFile = "consensus/core/giveway.go"

// The first two put back what release 0.6.0 did.
func TestMutationsOfTheOrder(t *testing.T) {
	mutant.Gate(t, []mutant.Bug{
		{"a node on standby waits for the last resort", giveWayFile, "if c.health.own.Stall.Disables() {\n\t\treturn waited", "if c.health.own.Stall.Disables() || c.health.own.Standby {\n\t\treturn waited"},
		{"a leader on standby hands over to any node that is not", giveWayFile, "return r.ShouldReplace(h.own) && id != c.lead.received.other &&", "return h.own.Standby && !r.Standby && !r.Probation || r.ShouldReplace(h.own) &&"},
		{"followers need a quorum against a leader that admits its stall", "consensus/core/objections.go", "p.report.Rank() == wellness.LastRank ||", "false ||"},
	}, "-test.run", "TestLeadershipComesToRest")
}

func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.run",
		"TestElectionCommitIsPublishedAfterFirstSignature|TestAJoinedNodeWaitsUntilItsOriginIsConfirmed")
}
