package gov

import (
	"testing"

	"concordat/governance/action"
	"concordat/governance/preview"
	"concordat/node/client"
	"concordat/node/tools/govern/consortium"
	"concordat/tests/fixture"
)

func TestACardWithAnOperatorKeyInUseIsRefused(t *testing.T) {
	check := func(name, code string) error {
		return checkWarnings(consortium.Proposal(consortium.Step{Name: name}),
			[]client.Warning{{Code: code, Text: "why"}})
	}
	for _, name := range []string{action.Admission, action.Rotation} {
		fixture.Fails(t, check(name, preview.OperatorKeyInUse), "ask for a card")
		fixture.Check(t, check(name, preview.MemberKeyInUse))
	}
	fixture.Check(t, check("set_member_data", preview.OperatorKeyInUse))
	fixture.Fails(t, check(action.Expulsion, preview.QuorumLost), "Afterwards only why")
}
