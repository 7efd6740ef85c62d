package boot

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const voteFile = "node/cluster/boot/vote.go"

// mutations are possible bugs of a recovery without members. One run of the tests must find each.
// Those of command.type Auto are in tests/sim/recoveries/auto.
var mutations = []mutant.Bug{
	{"half of the nodes decide", voteFile, "uint64(all), uint64(some)", "uint64(max(all-1, 1)), uint64(some)"},
	{"who was on its way in has a vote", voteFile, "true; s.Ballot.Late {", "true; false {", voteFile, "case own.Ballot.Late:", "case false:"},
	{"who was on its way in counts", voteFile, "s.Ballot.Listed-t.late", "s.Ballot.Listed"},
	{"votes come apart when another node comes", voteFile, "return t.countVotes(s.Address) == 0", "return true"},
	{"go on without a vote", voteFile, "return t.isQuorum(t.countVotes(own.Address))", "return bestOf(t.voters).Address == own.Address"},
	{"a veto is no reason to stop", voteFile, "case pledge.Veto != Veto{}:", "case false:"},
}

// TestMutations proves that the tests find these bugs.
func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.failfast", "-test.run",
		"TestWhatIsAMajority|TestNoTwoGoOn|TestVeto")
}
