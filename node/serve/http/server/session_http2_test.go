package server

import (
	"context"
	"io"
	"strconv"
	"testing"

	"concordat/tests/fixture"
)

// A client that wrote through a backup must see its writes, so the later streams of its connection
// are forwarded too.
func TestStreamsOfAConnectionShareForwarding(t *testing.T) {
	iface := nodeInterface()
	iface.HTTP2 = true
	_, addr := serveOn(t, iface, func(_ context.Context, s *Session, req *Request, resp *Response) {
		resp.Body = strconv.AppendBool(nil, s.Forwards)
		s.Forwards = s.Forwards || req.Target == "/write"
	})
	writer, reader := http2Client(), http2Client()
	for i, step := range []struct {
		byWriter     bool
		target, want string
	}{
		{true, "/read", "false"}, {true, "/write", "false"}, {true, "/read", "true"},
		{false, "/read", "false"},
	} {
		client := reader
		if step.byWriter {
			client = writer
		}
		resp := fixture.Must(client.Get("https://" + addr + step.target))(t)
		body := fixture.Must(io.ReadAll(resp.Body))(t)
		fixture.Check(t, resp.Body.Close())
		fixture.Equal(t, string(body), step.want, "request", i)
	}
}
