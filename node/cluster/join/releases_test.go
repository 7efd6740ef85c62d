package join

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"concordat/governance/features"
	"concordat/ledger/keys"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestANodeDoesNotAskToJoinBesideOneThatIsTooOld(t *testing.T) {
	const previous, running = features.OldestPeer, `"last_received_ms":10`
	for name, c := range map[string]struct{ target, other, progress, refused string }{
		"the previous release":  {previous, previous, running, ""},
		"a later one":           {"99.0.0", "99.0.0", running, ""},
		"an old target":         {"0.6.0", previous, running, "a node of the service"},
		"one of the first":      {"0.1.0+dev", "", running, "a node of the service"},
		"an old one is stopped": {previous, "0.6.0", running + `,"stopped":true`, ""},
		"an old one is silent":  {previous, "0.6.0", `"last_received_ms":600000`, ""},
		"an old seat is vacant": {previous, "0.6.0", `"last_received_ms":null`, ""},
	} {
		s, hasAsked := newService(t, today()), new(atomic.Bool)
		server := s.Endorse(t, pki.Key(t), keys.CertValidity(s.Cert)).Serve(t,
			func(w http.ResponseWriter, r *http.Request) {
				switch r.URL.Path {
				case "/node/version":
					fmt.Fprintf(w, `{"ccf_version":"ccf-7.0.0-concordat-%s"}`, c.target)
				case nodeapi.UpgradePath:
					fmt.Fprintf(w, `{"nodes":[{"node_id":"other","version":%q}]}`, c.other)
				case nodeapi.LagPath:
					fmt.Fprintf(w, `{"nodes":[{"node_id":"other",%s}]}`, c.progress)
				default:
					hasAsked.Store(true)
					fmt.Fprint(w, trusted)
				}
			})
		_, err := run(t, s.config(t, strings.TrimPrefix(server.URL, "https://")))
		fixture.Contains(t, fmt.Sprint(err), cmp.Or(c.refused, "<nil>"))
		fixture.Equal(t, hasAsked.Load(), c.refused == "", name)
	}
}

// A new primary counts each node as alive until that has been silent for a while.
func TestANodeWaitsWhileAnotherOneThatIsTooOldSeemsAlive(t *testing.T) {
	const roundsAlive = 3
	s, rounds := newService(t, today()), new(atomic.Int32)
	server := s.Endorse(t, pki.Key(t), keys.CertValidity(s.Cert)).Serve(t,
		func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/node/version":
				fmt.Fprintf(w, `{"ccf_version":"ccf-7.0.0-concordat-%s"}`, features.OldestPeer)
			case nodeapi.UpgradePath:
				fmt.Fprint(w, `{"nodes":[{"node_id":"other","version":"0.6.0"}]}`)
			case nodeapi.LagPath:
				silence := 10
				if rounds.Add(1) > roundsAlive {
					silence = 600_000
				}
				fmt.Fprintf(w, `{"nodes":[{"node_id":"other","last_received_ms":%d}]}`, silence)
			default:
				fixture.Equal(t, rounds.Load(), roundsAlive+1, "rounds before the request to join")
				fmt.Fprint(w, trusted)
			}
		})
	address := strings.TrimPrefix(server.URL, "https://")
	trustedResponse(t, s.config(t, address), address)
}
