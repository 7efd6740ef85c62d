package commitpoll

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"concordat/node/tools/develop/load"
	_ "concordat/tests/fixture/watchdog"
)

// serveStatuses is a server that answers requests for the status of 2.7 with these bodies, one
// after another.
func serveStatuses(t *testing.T, bodies ...string) net.Conn {
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	go func() {
		defer server.Close()
		r := bufio.NewReader(server)
		for i := -1; i < len(bodies); i++ {
			q, err := http.ReadRequest(r)
			if err != nil {
				return
			}
			body := ""
			if i >= 0 {
				body = bodies[i]
			}
			if i >= 0 != (q.URL.String() == "/node/tx?transaction_id=2.7") {
				body = "asked for " + q.URL.String()
			}
			fmt.Fprintf(server,
				"HTTP/1.1 200 OK\r\nx-ms-ccf-transaction-id: 2.7\r\ncontent-length: %d\r\n\r\n%s",
				len(body), body)
		}
	}()
	return client
}

func TestPollWaitsForCommit(t *testing.T) {
	for _, tt := range []struct{ last, problem string }{
		{`{"status":"Committed","transaction_id":"2.7"}`, ""},
		{`{"status":"Invalid","transaction_id":"2.7"}`, "Invalid"},
	} {
		h := load.NewHTTP(serveStatuses(t, `{"status":"Pending"}`, `{"status":"Pending"}`, tt.last))
		h.Next = func() []byte {
			return []byte("POST /app/x HTTP/1.1\r\nhost: bench\r\ncontent-length: 0\r\n\r\n")
		}
		c := NewCaller(h)
		if err := errors.Join(c.Send(), c.Flush()); err != nil {
			t.Fatal(err)
		}
		refused, err := c.Receive()
		if refused || tt.problem == "" && err != nil ||
			tt.problem != "" && (err == nil || !strings.Contains(err.Error(), tt.problem)) {
			t.Errorf("%s: refused %v, %v", tt.last, refused, err)
		}
	}
}
