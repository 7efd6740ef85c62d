package frontend

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"concordat/node/serve/http/server"
)

// Measures the pipeline alone: routing, rules, a transaction over the store in memory, the
// response.
func BenchmarkHandle(b *testing.B) {
	for _, bb := range []struct{ name, method, target string }{
		{"read", "GET", "/app/get?id=1"}, {"write", "POST", "/app/set"}, {"command", "GET", "/node/state"}, {"template", "GET", "/app/js/17"},
	} {
		b.Run(bb.name, func(b *testing.B) {
			w := newWorld(b, func(c *Config) {
				c.addToApp(Endpoint{Verb: "POST", Path: "/set", Handler: func(c *Context) error {
					c.Tx().Map("m").Put([]byte("k"), c.Req.Body)
					return c.Raw(200, "application/json", []byte("true"))
				}})
				c.Interfaces = map[string]*InterfaceRules{"main": {Accepted: []string{".*"}}}
			})
			w.call("POST", "/app/put", "x")
			req := &server.Request{
				Method: bb.method, Target: bb.target, Proto: "HTTP/1.1", Body: []byte("value"),
				Fields: []server.Field{{Name: "host", Value: "x"}},
			}
			var resp server.Response
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				resp.Reset()
				w.front.Handle(context.Background(), w.session, req, &resp)
				if resp.Status != 200 {
					b.Fatal(formatResponse(&resp))
				}
				if i%100 == 0 {
					w.ledger.commitAll()
				}
			}
		})
	}
}

// Measures 64 clients that each read and write a key, with handlers that compute for a while. The
// time is no measure here, since one key has one processor: compare the CPU time of the process.
func BenchmarkWriters(b *testing.B) {
	for _, bb := range []struct{ keys, hashes int }{{64, 0}, {1, 0}, {64, 500}, {1, 500}} {
		b.Run(fmt.Sprintf("%d keys, %d hashes", bb.keys, bb.hashes), func(b *testing.B) {
			var runs, sent atomic.Int64
			page := make([]byte, 8<<10)
			w := newWorld(b, func(c *Config) {
				c.addToApp(Endpoint{Verb: "POST", Path: "/add", Handler: func(c *Context) error {
					runs.Add(1)
					m := c.Tx().Map("m")
					m.Get(c.Req.Body)
					for range bb.hashes {
						sha256.Sum256(page)
					}
					m.Put(c.Req.Body, c.Req.Body)
					return c.Raw(200, "application/json", []byte("true"))
				}})
			})
			var clients sync.WaitGroup
			for n := range 64 {
				s, key := server.NewSession(w.session.Interface, "", nil), fmt.Sprint(n%bb.keys)
				clients.Go(func() {
					for sent.Add(1) <= int64(b.N) {
						if r := w.callOn(s, "POST", "/app/add", key); r.Status != 200 {
							b.Error(formatResponse(r))
						}
					}
				})
			}
			clients.Wait()
			b.ReportMetric(float64(runs.Load())/float64(b.N), "runs/op")
		})
	}
}
