package health

import (
	"fmt"
	"net/http"
	"testing"

	"concordat/governance/tables"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// An operator who is told that the service is down may begin a recovery beside it.
func TestARetiredNodeShowsNoOutage(t *testing.T) {
	fixture.Contains(t, describeNoPrimary([]Seat{{Retired: true}}), "only a retired node answers")
	fixture.Contains(t, describeNoPrimary([]Seat{{Retired: true}, {}}), "down")
	fixture.Contains(t, describeNoPrimary(nil), "down")
}

// A node may open between the request for its service and that for its boot.
func TestANodeThatHasJustOpenedDoesNotWait(t *testing.T) {
	for phase, want := range map[string]int{"open": 0, "unsealing": 1} {
		node := pki.Host(t, "127.0.0.1", nil).Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"phase":%q,"has_primary":true,"waiting_for":"shares"}`, phase)
		})
		f := &Facts{Network: &Network{Status: tables.ServiceWaiting}}
		f.probeBoot(t.Context(), node.URL)
		fixture.Equal(t, len(describeSeats(f)), want, phase)
	}
}
