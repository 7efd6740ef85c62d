package health

import (
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/node/cluster/boot"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
)

var trialEnds = time.Date(2027, 1, 7, 12, 0, 0, 0, time.UTC)

func TestAnUpgradeSaysWhoDoesWhat(t *testing.T) {
	voted := &tables.CodeUpgrade{}
	begun := Upgrade{Upgrade: nodeapi.Upgrade{Voted: voted}, labels: []string{"bob's node"}}
	alive := nodeapi.Progress{Status: tables.NodeTrusted, SilentMillis: new(int64)}
	for want, f := range map[string]*Facts{
		"upgrade plan":                     {Upgrade: Upgrade{hasSeveralCodes: true}},
		"one at a time: bob's node":        {Upgrade: begun, Progress: []nodeapi.Progress{alive, alive, alive}},
		"follow `concordat upgrade":        {Upgrade: begun, Progress: []nodeapi.Progress{alive, alive}},
		"until 2027-01-07 12:00 UTC":       {Upgrade: Upgrade{Upgrade: nodeapi.Upgrade{Voted: voted, TrialEnds: trialEnds}}},
		"a node is down":                   {Upgrade: begun, VacantSeats: 1},
		"the old one if the new one fails": {Upgrade: begun, Progress: []nodeapi.Progress{{Status: tables.NodeTrusted}}},
		"no longer listed":                 {Upgrade: Upgrade{Upgrade: nodeapi.Upgrade{Voted: voted, Unlisted: true}}},
		"about to begin":                   {Upgrade: Upgrade{Upgrade: nodeapi.Upgrade{Voted: voted}}},
	} {
		fixture.Contains(t, describeUpgrade(f), want)
	}
	fixture.Equal(t, describeUpgrade(&Facts{VacantSeats: 1}), "")
}

func TestWhatAnUpgradeLeavesBehindIsNoticed(t *testing.T) {
	const day = 24 * time.Hour
	trial := Upgrade{Upgrade: nodeapi.Upgrade{Voted: &tables.CodeUpgrade{}, TrialEnds: trialEnds}}
	lacking := Upgrade{Upgrade: nodeapi.Upgrade{Nodes: []nodeapi.SeatProgram{
		{ID: "ab", Version: "0.3.0", Lacks: []string{"provable"}},
	}}}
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
			Network: &nodeapi.Network{Status: tables.ServiceOpen, Primary: "a"}, Upgrade: Upgrade{listed: "5fee…"},
			Seats: []Seat{{Address: "b:1", Phase: boot.Reading, WaitingFor: "(401): InvalidQuote: no"}},
		}, 0, "members list (5fee…)"},
	} {
		var s Summary
		s.judgeUpgrade(&c.Facts, trialEnds.Add(-c.left))
		fixture.Equal(t, s.Severity == Notice, c.want != "", c.want)
		fixture.Contains(t, strings.Join(s.Tasks, ""), c.want)
	}
}
