package peer

import (
	"context"
	"testing"

	"concordat/consensus/channel"
	"concordat/tests/fixture"
)

// Measures the throughput of Raft messages of one size, without handshakes.
func BenchmarkBulk(b *testing.B) {
	for name, size := range map[string]int{"100B": 100, "64KiB": 64 << 10, "4MiB": 4 << 20} {
		b.Run(name, func(b *testing.B) {
			arrived := make(chan int, 1<<16)
			from, to := newNode(b, nil), newNode(b, func(c *Config) {
				c.Deliver = func(_ uint64, p []byte) error { arrived <- len(p); return nil }
			})
			from.m.SetPeers([]Address{to.at()})
			payload := make([]byte, size)
			b.SetBytes(int64(size))
			const window = 8 // below the bounds of the queue, so that nothing is dropped
			for i := 0; b.Loop(); i++ {
				from.m.Send(to.raftID(), false, payload)
				if i >= window {
					<-arrived
				}
			}
		})
	}
}

// Measures one small call, request and response.
func BenchmarkCall(b *testing.B) {
	to := newNode(b, func(c *Config) {
		c.Serve = map[Kind]Handler{KindForward: func(_ context.Context, _ *channel.Remote, _ Level,
			req []byte, w ResponseWriter) error {
			_, err := w.Write(req)
			return err
		}}
	})
	from := newNode(b, nil)
	req := make([]byte, 300)
	for b.Loop() {
		fixture.Check(b,
			from.m.Call(context.Background(), to.at(), KindForward, req, func([]byte) error {
				return nil
			}))
	}
}

// Measures a whole connection: TLS, evidence, proofs.
func BenchmarkConnect(b *testing.B) {
	from, to := newNode(b, nil), newNode(b, nil)
	for b.Loop() {
		l := fixture.Must(from.m.dial(context.Background(), to.at(), purposeCall))(b)
		from.m.closeConn(l)
	}
}
