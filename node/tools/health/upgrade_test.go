package health

import (
	"testing"

	"concordat/governance/tables"
	"concordat/tests/fixture"
)

func TestAnUpgradeSaysWhoDoesWhat(t *testing.T) {
	voted := &tables.CodeUpgrade{}
	begun := Upgrade{Upgrade: voted, labels: []string{"bob's node"}}
	for want, f := range map[string]*Facts{
		"upgrade plan":              {Upgrade: Upgrade{hasSeveralCodes: true}},
		"one at a time: bob's node": {Upgrade: begun},
		"a seat is down":            {Upgrade: begun, VacantSeats: 1},
		"the old one if that fails": {Upgrade: begun, Progress: []Progress{{Status: tables.NodeTrusted}}},
		"no longer listed":          {Upgrade: Upgrade{Upgrade: voted, Unlisted: true}},
		"about to drop":             {Upgrade: Upgrade{Upgrade: voted}},
	} {
		fixture.Contains(t, describeUpgrade(f), want)
	}
	fixture.Equal(t, describeUpgrade(&Facts{VacantSeats: 1}), "")
}
