package health

import (
	"testing"

	"concordat/governance/electorate"
	"concordat/governance/organisation"
	"concordat/node/cluster/recovery/readiness"
	"concordat/tests/fixture"
)

func TestOnlyAMajorityThatHasLeftCallsForANewAuthority(t *testing.T) {
	r := &readiness.Report{
		AuthorityAt: 5, Members: map[string]string{"a2": "alice", "b2": "bob", "c": "carol"},
		Followers: map[string]readiness.Follower{"a2": {Seqno: 30}, "b2": {Seqno: 30}, "c": {Seqno: 30}},
	}
	changes := []electorate.Change{{At: 10, Former: []string{"a", "b", "c"}}}
	describe := func(why organisation.Why, successor string) string {
		const left = "2026-05-03T12:00:00Z"
		waiting, lasting := describeUnseen(r, changes, organisation.FormerList{
			{MemberID: "a", Name: "alice", Why: why, Successor: "a2", Left: left},
			{MemberID: "b", Name: "bob", Why: why, Successor: successor, Left: left},
			{MemberID: "gone", Name: "bob", Why: organisation.Expelled, Left: left},
		})
		return waiting + lasting
	}
	fixture.Equal(t, describe(organisation.Rotated, "b2"), "")
	fixture.Contains(t, describe(organisation.Replaced, "b2"),
		"alice (keys replaced on 2026-05-03) and bob (keys replaced on 2026-05-03) were a majority",
		"`concordat gov new set_certificate_authority`, without --until",
		"every client must get the new ca_cert.pem")
	delete(r.Members, "c")
	fixture.Contains(t, describe(organisation.Rotated, "gone"), "bob (expelled on 2026-05-03) and member c")
}
