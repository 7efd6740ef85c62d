package membership

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const choiceFile, keeperFile = "node/cluster/membership/choice.go",
	"node/cluster/membership/keeper.go"

// mutations drop one limit each. One run of the tests must find each of them.
var mutations = []mutant.Bug{
	{"replace who was just heard", choiceFile, "silent >= x.patience()", "silent >= 0"},
	{"replace while members recover", choiceFile, "service.Status != tables.ServiceOpen", "service.Status == \"\""},
	{"more uses than allowed", choiceFile, "x.next.Used > x.rule.Uses", "x.next.Used > x.rule.Uses+1"},
	{"half of the nodes are enough", choiceFile, "2*alive <= voters", "2*alive < voters"},
	{"two changes at a time", choiceFile, "!Final(x.tx, id, x.Committed)", "!Final(x.tx, id, x.Committed+1)"},
	{"any row", choiceFile, "x.differences(out, in) == \"\" && x.genuine(in)", "x.genuine(in)"},
	{"any operator of the rule", choiceFile, "operator == newOperator", "(named || operator == newOperator)"},
	{"no operator on any platform", choiceFile, "named = is.QuoteInfo.Format == tables.QuoteVirtual", "named = true"},
	{"new code", choiceFile, "x.lives(id) && x.runs(id, claims)", "x.lives(id)"},
	{"code that is off the list", choiceFile, "Check(x.tx, claims, block.Bytes) != nil", "len(block.Bytes) == 0"},
	{"before the last one has settled", choiceFile, "if x.settled() {", "if x.settled() || out != x.last.NodeID {"},
	{"the same wait each time", choiceFile, "min(2*wait,", "min(wait,"},
	{"a node that is not at its address", keeperFile, "AddressOf(&first.in)); err != nil {", "AddressOf(&first.in)); err != nil && first.Used == 0 {"},
	{"the old node keeps its vote", keeperFile, "c.out.Status = tables.NodeRetired", "c.out.RetiredCommitted = false"},
}

// TestMutations proves that the tests find these bugs.
func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.failfast", "-test.skip", "TestMutations|TestNodesDieAtRandom")
}
