package follow

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/guard"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// newGuardAt returns the guard of a member without a follower.
func newGuardAt(t *testing.T, node http.HandlerFunc) *guard.Guard {
	flags := pki.Flags(t, node)
	cert := fixture.File(t, flags[3])
	c := fixture.Must(client.New(client.Options{URL: flags[1], ServiceCert: cert}))(t)
	t.Cleanup(c.Close)
	return &guard.Guard{Memory: guard.NoMemory, Service: c, ServiceCert: cert}
}

func TestAMemberVotesAtAnInterfaceWithFewRoutes(t *testing.T) {
	const info, previous = "/gov/service/info", "/node/service/previous_identity"
	const busy = `{"error":{"code":"TooManyPendingTransactions"}}`
	for _, c := range []struct {
		path   string
		status int
		body   string
	}{
		{info, 403, ""}, {info, 404, ""}, {info, 503, ""}, {info, 503, busy},
		{previous, 403, ""}, {previous, 503, ""}, {previous, 503, busy},
	} {
		g := newGuardAt(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != c.path {
				fmt.Fprint(w, `{"status":"Recovering"}`)
				return
			}
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		})
		var told string
		g.Notify = func(text string) { told += text }
		_, err := g.CheckBallot(t.Context(), client.BallotYes)
		fixture.Equal(t, err != nil, c.body == busy, c, err)
		fixture.Equal(t, strings.Contains(told, c.path), err == nil && c.status != 404, c, told)
	}
}

// The node shows an open service that the member has not named. That is harmless behind a gateway.
func TestANodeThatJoinsARecoveryGetsNoUncheckedVote(t *testing.T) {
	old := certOf(t, loadForkProof(t).Short)
	for _, state := range []string{"Pending", "PartOfPublicNetwork", "PartOfNetwork", ""} {
		g := newGuardAt(t, func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(map[string]string{
				"status": "Open", "certificate": old, "state": state,
			})
		})
		_, err := g.CheckBallot(t.Context(), client.BallotYes)
		if state == "PartOfNetwork" || state == "" {
			fixture.Check(t, err)
		} else {
			fixture.Fails(t, err, witness.ErrUnproven)
		}
	}
}
