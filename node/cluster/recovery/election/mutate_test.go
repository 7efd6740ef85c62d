package election

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const source = "node/cluster/recovery/election/vote.go"

// mutations are possible bugs. One run of the tests must find each of them.
var mutations = []mutant.Bug{
	{"half of the nodes decide", source, "return some > all/2", "return some >= all/2"},
	{"who was on its way in has a vote", source, "case c.Late && !c.Open:", "case c.Late && c.Open:", source, "v.Self.Choice == \"\" && !v.Self.Late", "v.Self.Choice == \"\""},
	{"who was on its way in counts", source, "c.Nodes-len(r.late)", "c.Nodes"},
	{"votes come apart when another node comes", source, "if len(voted.voters) > 0 {", "if voted.voters == nil {"},
	{"go on without a vote", source, "return r.isQuorum(r.countVotes(v.Self.Address))", "return r.bestCandidate().Address == v.Self.Address"},
	{"a veto is no reason to stop", source, "case vetoed:", "case false:"},
}

// TestMutations proves that the tests find these bugs.
func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.failfast", "-test.run",
		"TestWhatIsAMajority|TestNoTwoGoOn|TestVeto")
}
