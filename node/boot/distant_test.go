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
	fixture.Equal(t, len(pollNodes(t.Context(), addresses)), 1, "nodes")
}

func TestAJoinerStaysWhileItsDownloadFillsTheLink(t *testing.T) {
	var timers Timers
	now := time.Unix(1e9, 0)
	v := &View{ElectionTimeout: 5 * time.Second}
	v.Self.Phase, v.Self.Service = Joining, "service"
	after := func(seconds, piecesEach int) Action {
		for range seconds {
			now, v.Self.Fetched = now.Add(time.Second), v.Self.Fetched+piecesEach
			timers.Advance(now, v)
		}
		return Decide(v).Action
	}
	fixture.Equal(t, after(600, 1), Stay)
	fixture.Equal(t, after(20, 0), GiveUp)
}
