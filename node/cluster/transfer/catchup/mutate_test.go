package catchup

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const unprovenFile = "node/cluster/transfer/catchup/unproven.go"

// mutations are possible bugs. One run of the tests must find each of them.
var mutations = []mutant.Bug{
	{"begin with a snapshot that the ledger does not know", unprovenFile, "if u.witnessErr != nil {", "if u == nil {"},
	{"apply what no tag proves", "node/cluster/transfer/catchup/catchup.go", "\t\tr.unproven = &unprovenLog{}\n", ""},
}

// The tests find bugs in the checks of snapshots, files and other nodes.
func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.failfast", "-test.run",
		"TestASnapshotThatTheLedgerDoesNotKnow|TestFilesThatChangeWhileTheyAreRead|TestForgedValuesWhileRecovering")
}
