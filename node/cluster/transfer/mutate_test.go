package transfer_test

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const source = "node/cluster/transfer/backfill.go"

// mutations are possible bugs. One run of TestSeeds must find each of them.
var mutations = []mutant.Bug{
	{"believe files that are here", source, "err = b.verifyAndFetch(ctx) //", "if fetches { err = b.verifyAndFetch(ctx) } //"},
	{"believe the last entries", source, "b.To.Last || mark.Root() != (", "b.To.Last || false && mark.Root() != ("},
}

// TestMutations proves that the seeds find these bugs.
func TestMutations(t *testing.T) { mutant.Gate(t, mutations, "-test.run", "^TestSeeds$") }
