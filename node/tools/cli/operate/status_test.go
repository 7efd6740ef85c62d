package operate

import (
	"testing"

	"concordat/node/boot"
	"concordat/node/tools/health"
	"concordat/tests/fixture"
)

func TestAWaitLastsUntilNoNodeReadsThePrivateLedger(t *testing.T) {
	pending := health.Seat{Phase: boot.Joining} // it may wait for a vote for days
	fixture.Check(t, checkNoneUnseals([]health.Seat{pending}))
	fixture.Fails(t, checkNoneUnseals([]health.Seat{pending, {Phase: boot.Unsealing}}),
		"still reads the private ledger")
}
