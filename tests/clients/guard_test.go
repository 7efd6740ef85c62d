//go:build integration

package clients

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"sync/atomic"
	"testing"

	"concordat/tests/fixture"
)

// The test's own server on a second address of loopback stands for an outside host.
func TestTheGuardsStopOtherAddresses(t *testing.T) {
	needClients(t)
	for _, host := range []struct {
		address         string
		exit, connected int
	}{{"127.0.0.1", 0, 2}, {"127.0.0.2", 97, 0}} {
		var connected atomic.Int64
		server := &httptest.Server{
			Listener: fixture.Must(net.Listen("tcp", host.address+":0"))(t),
			Config: &http.Server{
				Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
				ConnState: func(_ net.Conn, state http.ConnState) {
					if state == http.StateNew {
						connected.Add(1)
					}
				},
			},
		}
		server.Start()
		for _, cmd := range []*exec.Cmd{
			python(t, "ledger", "-c",
				fmt.Sprintf("import urllib.request as r; r.urlopen(%q)", server.URL)),
			guarded(t, "node", "-e",
				fmt.Sprintf("require('http').get(%q, (r) => r.resume())", server.URL)),
		} {
			out, err := cmd.CombinedOutput()
			fixture.Equal(t, cmd.ProcessState.ExitCode(), host.exit, cmd, err, string(out))
		}
		server.Close()
		fixture.Equal(t, int(connected.Load()), host.connected, "connections to", host.address)
	}
}
