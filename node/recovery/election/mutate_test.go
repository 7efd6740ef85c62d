package election

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const source = "node/recovery/election/healing.go"

// mutations are possible bugs. One run of the tests must find each of them.
var mutations = []mutant.Bug{
	{"half of the nodes decide", source, "return some > all/2", "return some >= all/2"},
	{"who was on its way in has a vote", source, "case c.Late && !c.Open:", "case c.Late && c.Open:", source, "v.Self.Choice == \"\" && !v.Self.Late", "v.Self.Choice == \"\""},
	{"who was on its way in counts", source, "c.Nodes-len(r.late)", "c.Nodes"},
	{"votes come apart when another node comes", source, "if len(voted.heard) > 0 {", "if voted.heard == nil {"},
	{"go on without a vote", source, "return r.quorum(r.votes(v.Self.Address))", "return r.best().Address == v.Self.Address"},
	{"a veto is no reason to stop", source, "case vetoed:", "case false:"},
}

// TestMutations proves that the tests find these bugs.
func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.failfast", "-test.run",
		"TestWhatIsAMajority|TestNoTwoGoOn|TestVeto")
}
