package approve

import (
	"net/http"
	"strings"
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
)

// Members approve at the same time, so the others may decide a proposal before this one's ballot.
func TestAnOvertakenBallotIsRetried(t *testing.T) {
	for code, want := range map[string]bool{"ProposalNotFound": true, "ResourceNotFound": false} {
		err := &client.ServiceError{Status: http.StatusNotFound, Code: code}
		fixture.Equal(t, isPassing(err), want, code)
	}
}

func TestANodeOfNoOrganisationIsARisk(t *testing.T) {
	operator := strings.Repeat("a", 64)
	members := []client.MemberInfo{
		{ID: "m", Data: []byte(`{"name":"bob","operator_id":"` + operator + `"}`)},
	}
	nodes := []client.NodeInfo{
		{ID: "bobs", Status: "Trusted", Operator: operator}, {ID: "former", Status: "Retired"},
		{ID: "stranger", Status: "Trusted", Operator: strings.Repeat("b", 64)},
	}
	risks := describeStrangers(members, nodes)
	fixture.Equal(t, len(risks), 1)
	fixture.Contains(t, risks[0], "node stranger")
	unrecorded := append(members, client.MemberInfo{ID: "older"})
	fixture.Equal(t, len(describeStrangers(unrecorded, nodes)), 0)
}
