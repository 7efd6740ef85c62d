package upgrade

import (
	"regexp"
	"strings"
	"testing"

	"concordat/governance/features"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
)

func TestOnlyTheFirstVoteBringsTheDefaults(t *testing.T) {
	const begin = "add_virtual_host_data set_code_upgrade"
	hybrid := string(fixture.Must(fixture.Must(keys.GenerateHybridKey())(t).PublicPEM())(t))
	for name, c := range map[string]struct {
		change func(*State)
		want   string
	}{
		"open, with hybrid keys": {func(*State) {}, "set_closed_service set_post_quantum"},
		"an RSA key":             {func(s *State) { s.members[0].EncryptionKey = "RSA" }, "set_closed_service"},
		"verifiable shares":      {func(s *State) { s.hasVerifiableShares = true }, "set_closed_service"},
		"closed":                 {func(s *State) { s.isClosed = true }, "set_post_quantum"},
		"both":                   {func(s *State) { s.isClosed, s.isPostQuantum = true, true }, ""},
		"--ccf":                  {func(s *State) { s.keepsCCF = true }, ""},
		"to an older program":    {func(s *State) { s.support = features.OfOldestPeer() }, ""},
		"opened by members since": {func(s *State) {
			for _, n := range s.trusted {
				n.program.Version = "0.8.0"
			}
		}, ""},
	} {
		s := newState()
		s.support, s.members = features.Own("0.8.1"), []client.MemberInfo{{EncryptionKey: hybrid}}
		for _, n := range s.trusted {
			n.program.Version = "0.7.0"
		}
		c.change(s)
		added := strings.Join(strings.Fields(strings.Replace(s.nextNames(t), begin, "", 1)), " ")
		fixture.Equal(t, added, c.want, name)
		voted(s)
		fixture.Equal(t, s.nextNames(t), "", name)
	}
}

func TestAFlawedReleaseGetsNoTrial(t *testing.T) {
	changelog := fixture.File(t, fixture.Root(t), "CHANGELOG.md")
	flawed := regexp.MustCompile(`Every release up to (\S+) has security faults`).FindSubmatch(changelog)
	fixture.Equal(t, string(flawed[1]), lastFlawedRelease)

	s := newState()
	for version, want := range map[string]bool{"0.6.9": true, "0.7.0": true, "0.7.1": false, "": false} {
		s.trusted[1].program.Version = version
		fixture.Equal(t, s.leavesFlawedRelease("0.7.0"), want, version)
	}
}
