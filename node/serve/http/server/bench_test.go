package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// BenchmarkEchoTLS measures the same exchange against this package and against net/http in one run:
// 64 connections over loopback, TLS 1.3, a POST of 64 bytes answered with the same bytes. The
// client is the same raw loop in both, so the difference of cpu-µs/op is that of the servers.
// client-only is the client's own share, measured against a peer that writes a canned answer
// without parsing.
func BenchmarkEchoTLS(b *testing.B) {
	for _, depth := range []int{1, 16} {
		b.Run(fmt.Sprintf("httpd/pipeline=%d", depth), func(b *testing.B) {
			_, addr := serveOn(b, nodeInterface(),
				func(_ context.Context, _ *Session, req *Request, resp *Response) {
					resp.Set("content-type", "application/octet-stream")
					resp.Body = req.Body
				})
			runLoad(b, addr, depth)
		})
		b.Run(fmt.Sprintf("nethttp/pipeline=%d", depth), func(b *testing.B) {
			runLoad(b, netHTTP(b), depth)
		})
		b.Run(fmt.Sprintf("floor/pipeline=%d", depth), func(b *testing.B) {
			runLoad(b, minimalServer(b), depth)
		})
	}
}

const benchConns = 64

var benchRequest = "POST /app/log/private?id=1 HTTP/1.1\r\nhost: 127.0.0.1:8000\r\ncontent-type: application/json\r\nuser-agent: bench/1\r\ncontent-length: 64\r\n\r\n" +
	"0123456789012345678901234567890123456789012345678901234567890123"

func netHTTP(b *testing.B) string {
	ln := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(b)
	srv := &http.Server{
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{pki.Host(b, "node", nil).TLS()}},
		ErrorLog:  log.New(io.Discard, "", 0),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return
			}
			w.Header().Set("Content-Type", "application/octet-stream")
			w.Header().Set("Content-Length", strconv.Itoa(len(body)))
			w.Write(body) // a benchmark
		}),
	}
	go srv.ServeTLS(ln, "", "") // ends with Close
	b.Cleanup(func() { srv.Close() })
	return ln.Addr().String()
}

// minimalServer starts the cheapest possible server: it counts request bytes and writes a canned
// answer.
func minimalServer(b *testing.B) string {
	ln := fixture.Must(tls.Listen("tcp", "127.0.0.1:0",
		&tls.Config{
			Certificates:                []tls.Certificate{pki.Host(b, "node", nil).TLS()},
			DynamicRecordSizingDisabled: true,
		}))(b)
	answer := "HTTP/1.1 200 OK\r\ncontent-length: 64\r\ncontent-type: application/octet-stream\r\n\r\n" + benchRequest[len(benchRequest)-64:]
	go func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				buf := make([]byte, 32<<10)
				var out []byte
				for pending := 0; ; {
					n, err := nc.Read(buf)
					if err != nil {
						return
					}
					out = out[:0]
					for pending += n; pending >= len(benchRequest); pending -= len(benchRequest) {
						out = append(out, answer...)
					}
					if _, err := nc.Write(out); err != nil {
						return
					}
				}
			}()
		}
	}()
	b.Cleanup(func() { ln.Close() })
	return ln.Addr().String()
}

// runLoad runs b.N requests over all connections, and keeps depth requests open on each.
func runLoad(b *testing.B, addr string, depth int) {
	var conns []*tls.Conn
	for range benchConns {
		nc := fixture.Must(tls.Dial("tcp", addr, &tls.Config{
			InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.CurveP256},
		}))(b)
		defer nc.Close()
		conns = append(conns, nc)
	}
	batch := strings.Repeat(benchRequest, depth)
	var left atomic.Int64
	left.Store(int64(b.N))
	var wg sync.WaitGroup
	b.ReportAllocs()
	b.ResetTimer()
	before := fixture.CPU()
	for _, nc := range conns {
		wg.Go(func() {
			r := bufio.NewReaderSize(nc, 16<<10)
			for left.Add(-int64(depth)) > -int64(depth) {
				if _, err := io.WriteString(nc, batch); err != nil {
					b.Error(err)
					return
				}
				for range depth {
					if err := skipResponse(r); err != nil {
						b.Error(err)
						return
					}
				}
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64((fixture.CPU()-before).Microseconds())/float64(b.N), "cpu-µs/op")
}

// skipResponse reads one response as cheaply as possible.
func skipResponse(r *bufio.Reader) error {
	for {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return err
		}
		if len(line) == 2 {
			_, err := r.Discard(64)
			return err
		}
	}
}

// Measures a whole TLS 1.3 handshake, both sides in one process: with the hybrid group, and with
// the groups of a client without it.
func BenchmarkHandshake(b *testing.B) {
	s, classical := serveOn(b, nodeInterface(), echo)
	hybrid := listenOn(b, s, &Interface{Name: "hybrid", Authority: AuthorityNode, Hybrid: true})
	for _, c := range []struct {
		name, addr string
		curves     []tls.CurveID
	}{
		{"hybrid", hybrid, nil},
		{"p384", classical, []tls.CurveID{tls.CurveP384}},
		// a current client against a server without the hybrid group: its key shares do not fit
		{"retry", classical, nil},
	} {
		b.Run(c.name, func(b *testing.B) {
			before := fixture.CPU()
			for b.Loop() {
				nc := fixture.Must(tls.Dial("tcp", c.addr,
					&tls.Config{InsecureSkipVerify: true, CurvePreferences: c.curves}))(b)
				nc.Close()
			}
			b.ReportMetric(float64((fixture.CPU()-before).Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}

// repeatingConn is a client without a network: each read brings one request, and answers are
// dropped.
type repeatingConn struct {
	pipeConn
	left int
}

func (c *repeatingConn) Read(b []byte) (int, error) {
	if c.left--; c.left < 0 {
		return 0, io.EOF
	}
	return copy(b, benchRequest), nil
}

func (c *repeatingConn) Write(b []byte) (int, error) { return len(b), nil }

// BenchmarkSmallRequest measures a small request in this package, without TLS and system calls.
func BenchmarkSmallRequest(b *testing.B) {
	s := NewServer(Config{Handler: func(_ context.Context, _ *Session,
		req *Request, resp *Response) {
		resp.Body = req.Body
	}})
	nc, sess := &repeatingConn{left: b.N}, newTestSession(nodeInterface())
	b.ReportAllocs()
	before := fixture.CPU()
	newConn(s, nc, sess).serveRequests(context.Background())
	b.ReportMetric(float64((fixture.CPU()-before).Nanoseconds())/float64(b.N), "cpu-ns/op")
}
