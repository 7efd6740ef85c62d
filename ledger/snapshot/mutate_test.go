package snapshot_test

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const source = "ledger/snapshot/evidence.go"

// mutations are bugs that one run of the tests must find.
var mutations = []mutant.Bug{
	{"any evidence will do", source, "err != nil || got != w.Evidence || e.Seqno != w.At", "err != nil || got.Version != w.Version"},
	{"any transaction will do", source, "r.Components == nil || r.Components.WriteSetDigest != e.WriteSetDigest()", "r.Components == nil"},
}

// The tests notice forged evidence.
func TestMutations(t *testing.T) { mutant.Gate(t, mutations, "-test.run", "Evidence") }
