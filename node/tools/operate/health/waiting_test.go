package health

import (
	"fmt"
	"net/http"
	"testing"

	"concordat/governance/tables"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// An operator who is told that the service is down may begin a recovery beside it.
func TestARetiredNodeShowsNoOutage(t *testing.T) {
	fixture.Contains(t, describeNoPrimary([]Seat{{Retired: true}}), "only a retired node answers")
	fixture.Contains(t, describeNoPrimary([]Seat{{Retired: true}, {}}), "down")
	fixture.Contains(t, describeNoPrimary(nil), "down")
}

// A node may be in any phase when it is asked, and have its seat when the primary is. One without
// a seat may wait for a vote for days.
func TestANodeWithASeatIsLateUntilItServes(t *testing.T) {
	for _, phase := range []string{"waiting", "joining", "successor", "unsealing", "open"} {
		node := pki.Host(t, "127.0.0.1", nil).Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"node_id":"b","phase":%q,"waiting_for":"shares"}`, phase)
		})
		for _, status := range []tables.NodeStatus{tables.NodeTrusted, tables.NodePending} {
			f := &Facts{Progress: []nodeapi.Progress{
				{ID: "a", Status: tables.NodeTrusted}, {ID: "b", Status: status},
			}}
			f.probeBoot(t.Context(), node.URL)
			fixture.Equal(t, f.HasLateNode(), status == tables.NodeTrusted, phase, status)
		}
	}
}
