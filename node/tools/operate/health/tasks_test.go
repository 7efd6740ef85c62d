package health

import (
	"strings"
	"testing"
	"time"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/cluster/boot"
	"concordat/node/nodeapi"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

func TestStatusSaysWhoMustDoWhat(t *testing.T) {
	admit := func(active bool) func(*Facts) {
		return func(f *Facts) {
			f.Organisations = append(f.Organisations, organisation.Organisation{
				Name: "dora", OperatorID: "d0", Recorded: true, Reserved: true, Active: active,
			})
		}
	}
	// The member has named its follower's key in entry 20, and the follower does without it.
	keyless := func(verified string, lag uint64, isAllowed bool) func(*Facts) {
		return func(f *Facts) {
			f.AllowsFollowerKeys, f.FollowerKeyFrom = isAllowed, 20
			f.Follower = &memdir.Status{
				At: time.Now(), Verified: verified, Remembered: verified, Lag: lag,
				SignsWith: follow.SignsWithVotingKey,
			}
		}
	}
	for _, c := range []struct {
		change        func(*Facts)
		service, task string
		severity      Severity
	}{
		{func(*Facts) {}, "all is well", "", None},
		{keyless("2.19", 0, true), "all is well", "", None},
		{keyless("2.21", 0, false), "all is well", "", None},
		{keyless("2.21", 0, true), "something is left to do", "`concordat gov follower-key`", Notice},
		{keyless("2.21", 2, true), "something is left to do", "`concordat gov follower-key`", Notice},
		{admit(false), "dora has yet to start", "has to run `concordat join URL`", Notice},
		{admit(true), "dora has yet to start", "dora has to start its node", Notice},
		{
			func(f *Facts) { f.Progress[1].Stopped = true },
			"bob's node is silent", "bob has to start its node", NotReady,
		}, {
			func(f *Facts) {
				f.Progress[1].SilentMillis = nil
				f.Seats = []Seat{{Address: "bob:8000", Phase: boot.Joining}}
			},
			"bob's node is silent", "bob's node runs, and needs time: it asks to join, or fetches", NotReady,
		}, {
			func(f *Facts) {
				f.Progress[1].SilentMillis = nil
				f.Seats = []Seat{{Address: "bob:8000", Phase: boot.Waiting, WaitingFor: "a name"}}
			},
			"bob's node is silent", "moves node/ aside and runs `concordat join URL`", NotReady,
		}, {
			func(f *Facts) {
				f.Progress[1].SilentMillis = nil
				f.Seats = []Seat{{Address: "bob:8000", Phase: boot.Joining, Idle: true}}
			},
			"bob's node is silent", "bob's node runs, but gets no further", NotReady,
		}, {
			func(f *Facts) {
				f.Progress[1].SilentMillis = nil
				f.Seats = []Seat{{Address: "other:8000", Phase: boot.Joining}}
			},
			"bob's node is silent", "bob has to start its node", NotReady,
		}, {
			func(f *Facts) { f.Seating.Moves = []tables.OpenMove{{Operator: "b0"}} },
			"bob has yet to finish a move", "bob has to finish the move", Notice,
		}, {
			func(f *Facts) { f.Organisations = f.Organisations[:1] },
			"belongs to no member", "remove_node --node bbbbbbbb`", Notice,
		}, {
			func(f *Facts) { f.RuleOperators = []string{"a0"} },
			"bob's node bbbbbbbb… would get no seat", "set_node_replacement --with b0`", Notice,
		}, {
			func(f *Facts) { f.Organisations[1] = organisation.Organisation{Name: "bob"} },
			"something is left to do", "`concordat gov record`", Notice,
		}, {
			func(f *Facts) { f.Progress[1].Status, f.Progress[1].WaitsBecause = "Pending", "why" },
			"something is left to do", "bob's node bbbbbbbb… gets no seat, because why", Notice,
		},
	} {
		f := &Facts{Network: &nodeapi.Network{Status: tables.ServiceOpen, Primary: "a"}}
		for _, name := range []string{"alice", "bob"} {
			id, operator := strings.Repeat(name[:1], 64), name[:1]+"0"
			f.Nodes = append(f.Nodes, client.NodeInfo{ID: id, Status: "Trusted", Operator: operator})
			fixture.Decode(t, []byte(`{"rpcInterfaces":{"i":{"publishedAddress":"`+name+`:8000"}}}`),
				&f.Nodes[len(f.Nodes)-1])
			f.Progress = append(f.Progress, nodeapi.Progress{ID: id, Status: "Trusted", SilentMillis: new(int64)})
			f.Organisations = append(f.Organisations, organisation.Organisation{
				Name: name, MemberID: name, OperatorID: operator, Recorded: true, Active: true,
				Nodes: []organisation.Node{{ID: id, Status: "Trusted"}},
			})
		}
		c.change(f)
		s := Summarize(f, time.Now())
		fixture.Contains(t, s.Service, c.service)
		fixture.Contains(t, strings.Join(s.Tasks, "\n"), c.task)
		fixture.Equal(t, len(s.Tasks), min(len(c.task), 1), s.Tasks)
		fixture.Equal(t, s.Severity, c.severity, c.task)
	}
}
