package auto

import (
	"testing"

	"concordat/tests/fixture/mutant"
)

const (
	decideFile   = "node/cluster/boot/decide.go"
	absentFile   = "node/cluster/boot/absent.go"
	giveWayFile  = "node/cluster/boot/giveway.go"
	changeFile   = "governance/electorate/electorate.go"
	seatsFile    = "governance/tables/seats.go"
	tallyFile    = "governance/approval/approval.go"
	followerFile = "ledger/witness/approve.go"
)

// mutations take one safeguard away each. A counterexample or a seed must find them.
var mutations = []mutant.Bug{
	{"a follower approves two successors", followerFile, "Unverified: m.Unverified}", "Unverified: slices.DeleteFunc(slices.Clone(m.Unverified), func(c Checkpoint) bool { return c.Voted })}"},
	{"a follower ignores its root", followerFile, "Memory{Verified: m.Verified,", "Memory{Verified: Checkpoint{Service: c.Service},"},
	{"a follower ignores the commits that it noted", followerFile, "Unverified: m.Unverified}", "Unverified: slices.DeleteFunc(slices.Clone(m.Unverified), func(c Checkpoint) bool { return !c.Voted })}"},
	{"a follower approves unlisted code", followerFile, `if f.Unlisted != "" {`, "if false {"},
	{"a follower approves while the previous service runs", followerFile, "return m.DecideOpening(f, nil)", "f.Running = nil; return m.DecideOpening(f, nil)"},
	{"a follower keeps the checkpoint of a sibling", followerFile, "return c.Voted &&", "return false &&"},
	{"half of the followers open", tallyFile, "(len(t.Approved)+len(t.Missing))/2 + 1", "(len(t.Approved) + len(t.Missing) + 1) / 2"},
	{"followers open without the rule", tallyFile, "case !t.Rule:", "case false:"},
	{"half of all seats are a quorum", seatsFile, "2*c.Taken > c.Seats &&", "2*c.Taken >= c.Seats &&"},
	{"a quorum needs no voting seats", seatsFile, "&& 2*c.TakenVoting >= max(c.Voting, 1)", ""},
	{"a quorum needs only voting seats", seatsFile, "2*c.Taken > c.Seats &&", ""},
	{"a node joins below its floor", decideFile, "!floor.After(s.Position) &&", ""},
	{"a node without a ledger joins a successor", decideFile, "s.Position.isComparable(floor) &&", "(floor.IsZero() || s.Position.isComparable(floor)) &&"},
	{"a node joins unlisted code", decideFile, "s.Verified && s.isSuccessor()", "s.isSuccessor()"},
	{"a node stays when the other voters have ended", decideFile, "return ended > 0 &&", "return false &&"},
	{"a quorum needs most voting seats", seatsFile, "2*c.TakenVoting >= max(c.Voting, 1)", "2*c.TakenVoting > c.Voting"},
	{"a node ignores clocks", absentFile, "return s.Time != 0 &&", "return false &&"},
	{"a node waits for a better seat without a limit", decideFile, "case v.canGatherQuorum() &&", "case len(ahead) == 0 && v.canGatherQuorum() &&"},
	{"an unproven word is a veto", "node/cluster/boot/view.go", "s.Verified && fits(s)", "fits(s)"},
	{"a stuck node has its turn", "node/cluster/boot/view.go", "if !s.Stuck {", "if true {"},
	{"a node passes over no successor", absentFile, "|| v.isPassedOver(s)", ""},
	{"one approval holds a successor in place", giveWayFile, "!own.Irreplaceable", "own.Approvals == 0"},
	{"a successor wastes approvals that no other can do without", giveWayFile, "&& !own.Irreplaceable", ""},
	{"a member overrides without saying so", followerFile, "if !h.accepted {", "if !h.accepted && member == nil {"},
	{"an accepted loss accepts a fork", followerFile, "o.acceptsFork(other.Service)", "o.Loss != 0 || o.acceptsFork(other.Service)"},
	{"less than half of the former members see a change", changeFile, "(len(c.Former) + 1) / 2", "len(c.Former) / 2"},
}

// TestMutations proves that the model finds these bugs.
func TestMutations(t *testing.T) {
	mutant.Gate(t, mutations, "-test.run", "TestCounterexamples|TestSeeds|TestAStuckMachine",
		"-test.failfast", "-seeds", "1500")
}
