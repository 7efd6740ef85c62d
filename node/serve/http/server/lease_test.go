package server

import (
	"context"
	"sync/atomic"
	"testing"

	"concordat/tests/fixture"
)

type countedLease struct{ open *atomic.Int64 }

func (l countedLease) Release() { l.open.Add(-1) }

func TestALeaseLastsUntilItsAnswerIsSentOrLost(t *testing.T) {
	const size = 64 << 20 // more than sockets hold
	var open, answered atomic.Int64
	iface := nodeInterface()
	_, addr := serveOn(t, iface, func(_ context.Context, _ *Session, req *Request, resp *Response) {
		open.Add(1)
		resp.Lease = countedLease{&open}
		if req.Target == "/later" {
			resp.Later = func(r *Response) {
				r.Reset()
				r.Body = make([]byte, size)
			}
		} else {
			resp.Body = make([]byte, size)
		}
		answered.Add(1)
	})
	has := func(answers, leases int64) {
		t.Helper()
		fixture.Eventually(t, "leases", func() bool {
			return answered.Load() == answers && open.Load() == leases
		})
	}
	c := send(t, addr, "GET / HTTP/1.1\r\n\r\n")
	has(1, 1)
	fixture.Equal(t, len(c.read().body), size)
	has(1, 0)
	c.send("GET /later HTTP/1.1\r\n\r\n")
	has(2, 1)
	fixture.Check(t, c.nc.Close())
	has(2, 0)
}
