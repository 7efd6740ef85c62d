package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/operate/health"
	"concordat/tests/fixture"
)

func TestClassify(t *testing.T) {
	alive := nodeapi.Progress{Status: tables.NodeTrusted, SilentMillis: new(int64(5))}
	silent := nodeapi.Progress{Status: tables.NodeTrusted}
	for want, change := range map[string]func(*health.Facts){
		"healthy":   func(*health.Facts) {},
		"attention": func(f *health.Facts) { f.Progress[0] = silent },
		"noQuorum":  func(f *health.Facts) { f.Progress[0], f.Progress[1] = silent, silent },
		"stuck": func(f *health.Facts) {
			stall := &nodeapi.Stall{Part: "disk", Disables: true}
			f.Progress[0].Stalled, f.Progress[1].Stalled = stall, stall
		},
		"opening":     func(f *health.Facts) { f.Network.Status = tables.ServiceOpening },
		"recovering":  func(f *health.Facts) { f.Network.Status = tables.ServiceWaiting },
		"untrusted":   func(f *health.Facts) { f.Unverified = errors.New("unknown authority") },
		"failing":     func(f *health.Facts) { f.Fault = &client.ServiceError{Status: 503} },
		"untold":      func(f *health.Facts) { f.Progress, f.Fault = nil, &client.ServiceError{Status: 404} },
		"waiting":     func(f *health.Facts) { f.Network, f.Waiting = nil, "for a seat" },
		"unreachable": func(f *health.Facts) { f.Network, f.Fault = nil, io.EOF },
	} {
		f := &health.Facts{
			Network:  &nodeapi.Network{Status: tables.ServiceOpen, Primary: "n"},
			Progress: []nodeapi.Progress{alive, alive, alive},
		}
		change(f)
		state, _ := classify(f, health.Summarize(f, time.Now()))
		fixture.Equal(t, state, want)
	}
}

// newConsoleOfOneNode returns a console whose service is well, but fails requests for one path.
func newConsoleOfOneNode(t *testing.T, failing string) *Console {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case failing:
			w.WriteHeader(http.StatusInternalServerError)
		case "/node/network":
			fmt.Fprint(w, `{"service_status":"Open","primary_id":"n"}`)
		case "/node/network/lag":
			fmt.Fprint(w, `{"nodes":[{"node_id":"n","status":"Trusted","last_received_ms":0}]}`)
		default:
			fmt.Fprint(w, `{"value":[]}`)
		}
	}))
	t.Cleanup(server.Close)
	c := fixture.Must(client.New(client.Options{
		URL: server.URL, ServiceCert: keys.CertPEM(server.Certificate().Raw),
	}))(t)
	t.Cleanup(c.Close)
	return &Console{Service: c, URLs: []string{server.URL}}
}

// What could not be read is not healthy: it may be an alert, or a full disk.
func TestHealthyNeedsAllFacts(t *testing.T) {
	c := newConsoleOfOneNode(t, "")
	fixture.Equal(t, fixture.Must(c.fetchVerdict(t.Context()))(t).State, "healthy")

	unmounted, registry := filepath.Join(t.TempDir(), "unmounted"), memdir.Registry(t.TempDir())
	fixture.Check(t, registry.Register("m", unmounted))
	for _, c.Guard = range []*guard.Guard{
		{Memory: unmounted}, {Registry: registry, MemberID: "m"},
	} {
		v := fixture.Must(c.fetchVerdict(t.Context()))(t)
		fixture.Equal(t, v.State, "attention")
		fixture.Contains(t, v.Summary.Service, "cannot be read", unmounted)
	}

	v := fixture.Must(newConsoleOfOneNode(t, "/gov/service/users").fetchVerdict(t.Context()))(t)
	fixture.Equal(t, v.State, "failing")
	fixture.Contains(t, v.Reason, "500")
}

func TestExplainOutage(t *testing.T) {
	for cause, want := range map[error]string{
		io.EOF:                   "the node at n:1 closed the connection without an answer",
		context.DeadlineExceeded: "the node at n:1 did not answer in time",
		&net.OpError{Op: "dial", Err: errors.New("refused")}: "the node at n:1 accepts no connection",
		errors.New("bad certificate"):                        `Get "https://n:1/x": bad certificate`,
	} {
		err := fmt.Errorf("GET /x: %w. Nothing was sent",
			&url.Error{Op: "Get", URL: "https://n:1/x", Err: cause})
		fixture.Equal(t, explainOutage(err).Error(), "GET /x: "+want+". Nothing was sent")
	}
	fixture.Check(t, explainOutage(nil))
}

func TestAnAddressWithOnlyRetiredNodesIsNotProbed(t *testing.T) {
	seen := &sighting{Nodes: []*nodeStatus{
		{Address: "new", Status: "Trusted"}, {Address: "restarted", Status: "Pending"},
		{Address: "restarted", Status: "Retired"}, {Address: "expelled", Status: "Retired"},
	}}
	fixture.SlicesEqual(t,
		seen.updateURLs([]string{"https://expelled", "https://restarted", "https://balancer"}),
		[]string{"https://restarted", "https://balancer", "https://new"})
}
