package move

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/ports"
)

// behindNAT can listen at its addresses, and reaches itself at none.
const behindNAT = `{"network":{"node_to_node_interface":{"bind_address":"127.0.0.1:0"},
"rpc_interfaces":{"a":{"bind_address":"127.0.0.1:0","published_address":%q}}}}`

// trialService has an open move of a folder's node, between two ports that are closed.
type trialService struct {
	t         *testing.T
	folder    Folder
	authority *pki.Identity
	from, to  string
}

func newTrialService(t *testing.T) *trialService {
	f, _ := newFolder(t)
	s := &trialService{t, f, pki.Authority(t, "service"), ports.Address(t), ports.Address(t)}
	fixture.Check(t, f.write(founding.NodeConfigFile, fmt.Appendf(nil, behindNAT, s.from)))
	fixture.Check(t, f.SaveBind(s.to, ports.Address(t)))
	fixture.Check(t, f.write("node/service_cert.pem", s.authority.PEM))
	return s
}

// serveRemoved runs a node that left before the move, and so knows no primary.
func (s *trialService) serveRemoved() string {
	return pki.Host(s.t, "127.0.0.1", s.authority).Serve(s.t,
		func(w http.ResponseWriter, q *http.Request) {
			if q.URL.Path == "/node/network/lag" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprint(w, `{"status":"Retired"}`)
		}).URL
}

// serveTrusted runs a node whose primary hears the operator's node with the id seated, and fails
// to reach another one.
func (s *trialService) serveTrusted(seated string) string {
	return pki.Host(s.t, "127.0.0.1", s.authority).Serve(s.t,
		func(w http.ResponseWriter, q *http.Request) {
			if q.URL.Path == "/node/network/lag" {
				fmt.Fprintf(w, `{"nodes":[
					{"node_id":%q,"operator":%[2]q,"last_received_ms":1,"status":"Trusted"},
					{"node_id":"new","operator":%[2]q,"last_received_ms":1,"unreachable":true}]}`,
					seated, s.folder.Operator())
				return
			}
			fmt.Fprintf(w, `{"status":"Trusted","moves":[{"operator":%q,"from":%q,"address":%q,
				"peer_address":"127.0.0.1:6"}]}`, s.folder.Operator(), s.from, s.to)
		}).URL
}

// try begins a trial, and returns its note after the time that it needs to give up an address.
func (s *trialService) try(urls ...string) string {
	outcome := fixture.Must(s.folder.Prepare(s.t.Context(), urls, nil))(s.t)
	if outcome.Trial == nil {
		s.t.Fatalf("no trial: %q", outcome.Note)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), trialFailures*trialInterval+5*time.Second)
	defer cancel()
	return fixture.Must(outcome.Trial.Await(ctx))(s.t)
}

func TestARemovedNodeEndsNoTrial(t *testing.T) {
	t.Parallel()
	s := newTrialService(t)
	fixture.Contains(t, s.try(s.serveRemoved(), s.serveTrusted("old")), "so it tries "+s.to)
}

// The old machine is up again, and the new one, whose router is not ready, still asks for the seat.
func TestATrialLeavesANodeThatHasTheSeat(t *testing.T) {
	t.Parallel()
	s, own := newTrialService(t), pki.Authority(t, "node").PEM
	fixture.Check(t, s.folder.write("node/nodecert.pem", own))
	id := keys.CertKeyID(fixture.Must(keys.ParseCertPEM(own))(t))
	fixture.Equal(t, s.try(s.serveTrusted(id)), "")
}
