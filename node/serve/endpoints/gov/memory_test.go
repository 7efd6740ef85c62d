package gov

import (
	"math"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/node/host/budget"
	"concordat/tests/fixture"
)

func TestOnlyOneScriptOfGovernanceIsLarge(t *testing.T) {
	b, scripts := budget.New(budget.NewPlan(512<<20, math.MaxInt64)), api.NewBareScripts()
	defer scripts.Close()
	runner := meteredScripts{runner: scripts, budget: b, caller: 1}
	var record api.Record
	run := func(ballotArgs *ledger.Digest, result string) error {
		s := api.Script{
			Name: "m", Source: "export const f = () => " + result, Export: "f", ArgsDigest: ballotArgs,
		}
		host := &api.Host{Access: api.GovRO, Record: &record}
		return fixture.Err(runner.Run(t.Context(), s, []any{""}, host, api.DefaultLimits))
	}
	const large = "new ArrayBuffer(20 << 20)"
	ballot, others := new(ledger.Digest), b.LargeGovernance.Lease(2)
	others.Grow(math.MaxInt64)
	fixture.Check(t, run(ballot, "true"))
	fixture.Fails(t, run(nil, large), errNoRoomToGrow)
	fixture.Fails(t, run(ballot, large), "used up")
	fixture.Equal(t, record.Usage.Aborted, true)
	runner.beginsLarge = true
	time.AfterFunc(2*growthTimeout, others.Release)
	fixture.Check(t, run(nil, large))
	fixture.Check(t, run(ballot, large))
	// The text fits the 96 MiB of this node, but not together with its copy.
	fixture.Fails(t, run(ballot, `"é".repeat(40000).repeat(1000)`), "used up")
	fixture.Equal(t, b.SmallGovernance.Usage().Used+b.LargeGovernance.Usage().Used, 0)
}
