package boot

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// The handshakes and the answers together take longer than pollTimeout.
func TestADistantNodeIsHeard(t *testing.T) {
	const step = pollTimeout * 3 / 10
	answer := func(w http.ResponseWriter, r *http.Request) {
		if time.Sleep(step); r.URL.Path == Path {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		fmt.Fprint(w, `{"service_status": "Open"}`)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(answer))
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		time.Sleep(step)
		return nil, nil
	}}
	server.StartTLS()
	defer server.Close()
	silent := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer silent.Close()
	addresses := []string{server.Listener.Addr().String(), silent.Addr().String()}
	fixture.Equal(t, len(pollNodes(t.Context(), addresses, probeNode)), 1, "nodes")
}

// An outage is no time without a primary, also if the first answer after it knows of none.
func TestAJoinerOutlastsAnOutage(t *testing.T) {
	var timers Timers
	now := time.Unix(1e9, 0)
	after := func(seconds int, seen ...Seen) Action {
		v := &View{
			Self: member(Answer{Phase: Joining, Service: "old"}), Seen: seen,
			ElectionTimeout: 5 * time.Second,
		}
		for range seconds {
			now = now.Add(time.Second)
			timers.Advance(now, v)
		}
		return Decide(v).Action
	}
	open := serves("a", "old", 0)
	headless := with(open, func(s *Seen) { s.HasPrimary = false })
	fixture.SlicesEqual(t,
		[]Action{after(1, open), after(600), after(19, headless), after(600), after(1, headless)},
		[]Action{Stay, Stay, Stay, Stay, GiveUp})
}
