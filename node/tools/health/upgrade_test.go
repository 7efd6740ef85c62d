package health

import (
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/node/boot"
	"concordat/tests/fixture"
)

var trialEnds = time.Date(2027, 1, 7, 12, 0, 0, 0, time.UTC)

func TestAnUpgradeSaysWhoDoesWhat(t *testing.T) {
	voted := &tables.CodeUpgrade{}
	begun := Upgrade{Upgrade: voted, labels: []string{"bob's node"}}
	alive := Progress{Status: tables.NodeTrusted, SilentMillis: new(int64)}
	for want, f := range map[string]*Facts{
		"upgrade plan":                     {Upgrade: Upgrade{hasSeveralCodes: true}},
		"one at a time: bob's node":        {Upgrade: begun, Progress: []Progress{alive, alive, alive}},
		"follow `concordat upgrade":        {Upgrade: begun, Progress: []Progress{alive, alive}},
		"until 2027-01-07 12:00 UTC":       {Upgrade: Upgrade{Upgrade: voted, TrialEnds: trialEnds}},
		"a node is down":                   {Upgrade: begun, VacantSeats: 1},
		"the old one if the new one fails": {Upgrade: begun, Progress: []Progress{{Status: tables.NodeTrusted}}},
		"no longer listed":                 {Upgrade: Upgrade{Upgrade: voted, Unlisted: true}},
		"about to begin":                   {Upgrade: Upgrade{Upgrade: voted}},
	} {
		fixture.Contains(t, describeUpgrade(f), want)
	}
	fixture.Equal(t, describeUpgrade(&Facts{VacantSeats: 1}), "")
}

func TestWhatAnUpgradeLeavesBehindIsNoticed(t *testing.T) {
	const day = 24 * time.Hour
	trial := Upgrade{Upgrade: &tables.CodeUpgrade{}, TrialEnds: trialEnds}
	lacking := Upgrade{Nodes: []SeatProgram{{"ab", "0.3.0", []string{"provable"}}}}
	for _, c := range []struct {
		Facts
		left time.Duration
		want string
	}{
		{Facts{Upgrade: trial}, 7 * day, ""},
		{Facts{Upgrade: trial}, -time.Minute, ""},
		{Facts{Upgrade: trial}, -day, "check the nodes' clocks"},
		{Facts{Upgrade: trial}, 8 * day, "check the nodes' clocks"},
		{Facts{Upgrade: lacking}, 0, "runs 0.3.0, which ignores or misreads provable (since 0.4.0)"},
		{Facts{
			Network: &Network{Status: tables.ServiceOpen, Primary: "a"}, Upgrade: Upgrade{listed: "5fee…"},
			Seats: []Seat{{Address: "b:1", Phase: boot.Reading, WaitingFor: "(401): InvalidQuote: no"}},
		}, 0, "members list (5fee…)"},
	} {
		var s Summary
		s.judgeUpgrade(&c.Facts, trialEnds.Add(-c.left))
		fixture.Equal(t, s.Severity == Notice, c.want != "", c.want)
		fixture.Contains(t, strings.Join(s.Tasks, ""), c.want)
	}
}
