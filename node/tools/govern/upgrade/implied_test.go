package upgrade

import (
	"strings"
	"testing"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/node/host/run"
	"concordat/node/tools/operate/nodeline"
	"concordat/tests/fixture"
)

func TestTheToolIsNotTakenForTheNodesCode(t *testing.T) {
	own, enclave := fixture.Must(measureProgram(""))(t).Code, Code{Measurement: oldCode.HostData}
	other := t.TempDir()
	fixture.Check(t, nodeline.Folder(other).Store(t.TempDir(), nodeline.Line{"concordat-node"}))
	settled := func(*State) {}
	onSGX := func(s *State) {
		s.format, s.policy.SGX.Measurements = tables.QuoteSGX, []string{enclave.Measurement}
		for _, n := range s.trusted {
			n.code = enclave
		}
	}
	wentBack := func(s *State) {
		onTrial(s)
		s.policy.Virtual.HostData = []string{own.HostData, newCode.HostData}
	}
	plan := Request{PlanOnly: true}
	for name, c := range map[string]struct {
		change  func(*State)
		version string // of the nodes
		request Request
		want    Code // zero if the request must name it
	}{
		"after the drop":         {settled, run.Version, plan, oldCode},
		"the same on hardware":   {onSGX, run.Version, plan, enclave},
		"during the trial":       {onTrial, run.Version, plan, newCode},
		"an older tool":          {settled, "10.0.0", plan, oldCode},
		"a newer tool":           {settled, features.OldestPeer, plan, own},
		"two listed codes":       {listed, run.Version, plan, Code{}},
		"a longer trial":         {onTrial, run.Version, Request{TrialDays: new(9)}, newCode},
		"a proposal":             {settled, run.Version, Request{}, own},
		"a second try":           {wentBack, features.OldestPeer, Request{}, own},
		"the way back":           {wentBack, features.OldestPeer, plan, newCode},
		"the end of its trial":   {wentBack, features.OldestPeer, Request{EndTrial: true}, newCode},
		"one on hardware":        {onSGX, run.Version, Request{}, Code{}},
		"one for concordat-node": {settled, "", Request{Folder: other}, Code{}},
		"the same in a trial":    {onTrial, "", Request{Folder: other}, newCode},
	} {
		s := newState()
		c.change(s)
		for _, n := range s.trusted {
			n.program.Version = c.version
		}
		got, err := s.targetProgram(&c.request)
		fixture.Equal(t, got.Code, c.want, name)
		fixture.Equal(t, err != nil, c.want == Code{}, name)
		fixture.Equal(t, got.note == ownProgramNote, c.want == own, name)
	}
}

// The nodes have gone back from the voted code, and a member may mean to propose other code.
func TestAnUnfinishedUpgradeSaysThatItIsNotToThisProgram(t *testing.T) {
	own := fixture.Must(measureProgram(""))(t).HostData
	for name, c := range map[string]struct {
		change func(*State)
		notes  bool
	}{
		"a fix": {func(*State) {}, true},
		"the previous program": {func(s *State) {
			s.policy.Virtual.HostData = append(s.policy.Virtual.HostData, own)
		}, true},
		"on hardware":       {func(s *State) { s.format = tables.QuoteSGX }, true},
		"the voted program": {func(s *State) { s.voted.HostData = own }, false},
	} {
		s := newState()
		voted(s)
		c.change(s)
		got := fixture.Must(s.impliedProgram(&Request{}, true))(t)
		fixture.Equal(t, got.Code, s.votedCode(), name)
		fixture.Equal(t, got.note == votedCodeNote, c.notes, name)
	}
}

func TestAFileThatIsNoNodeGetsAWarning(t *testing.T) {
	node := tables.NodesInfo + features.OfOldestPeer().Declare(nil)
	for content, warns := range map[string]bool{"#!/bin/sh": true, node: false} {
		p := fixture.Must(measureProgram(fixture.Save(t, "program", content)))(t)
		fixture.Equal(t, strings.HasPrefix(p.note, "WARNING"), warns, content)
	}
}

func TestANewBuildOfTheSameVersionIsNotCalledComplete(t *testing.T) {
	s := newState()
	for _, n := range s.trusted {
		n.program.Version = run.Version
	}
	s.target = fixture.Must(s.targetProgram(&Request{PlanOnly: true}))(t)
	line, done := s.Conclusion()
	fixture.Contains(t, line, "no upgrade to it has begun")
	fixture.Equal(t, done, false)
}
