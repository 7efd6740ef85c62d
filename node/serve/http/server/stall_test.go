package server

import (
	"bytes"
	"context"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"concordat/tests/fixture"
)

// pipeListener is a listener for connections within the process.
type pipeListener chan net.Conn

func (p pipeListener) Accept() (net.Conn, error) {
	if nc, ok := <-p; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}
func (p pipeListener) Close() error   { return nil }
func (p pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// TestHTTP2ClientsThatStall: as on HTTP/1.1, a client that neither sends nor reads loses its
// session in the end. A slow one is served.
func TestHTTP2ClientsThatStall(t *testing.T) {
	for name, tt := range map[string]struct {
		target string
		body   bool // announced, but never sent
		reads  bool
	}{
		"an answer that is not taken":        {target: "/a", reads: true},
		"a small answer that is not taken":   {target: "/small", reads: true},
		"a body that does not come":          {target: "/a", body: true, reads: true},
		"a connection that is not read from": {target: "/a"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, nc := serveOnPipe(t, 200*time.Millisecond)
			fr := http2.NewFramer(nc, nc)
			if tt.reads {
				go io.Copy(io.Discard, nc) // ends with the connection
			}
			go func() { // likewise
				_, _ = io.WriteString(nc, http2.ClientPreface)
				_ = fr.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
				_ = fr.WriteSettingsAck()
				_ = fr.WriteHeaders(http2.HeadersFrameParam{
					StreamID: 1, BlockFragment: fieldBlock(tt.target, tt.body), EndHeaders: true,
					EndStream: !tt.body,
				})
			}()
			fixture.Eventually(t, "a session", func() bool { return s.Metrics().Peak == 1 })
			waitForSessions(t, s, "", 0)
		})
	}
}

// TestHTTP2ClientsThatAreSlow are served as long as something moves.
func TestHTTP2ClientsThatAreSlow(t *testing.T) {
	const silence = 800 * time.Millisecond
	_, nc := serveOnPipe(t, silence)
	var got atomic.Int64
	go func() { // ends with the connection
		b := make([]byte, 32<<10)
		for n, err := 0, error(nil); err == nil; got.Add(int64(n)) {
			n, err = nc.Read(b)
		}
	}()
	fr := http2.NewFramer(nc, nc)
	fixture.Must(io.WriteString(nc, http2.ClientPreface))(t)
	fixture.Check(t, fr.WriteSettings())
	fixture.Check(t, fr.WriteSettingsAck())
	fixture.Check(t, fr.WriteHeaders(http2.HeadersFrameParam{
		StreamID: 1, BlockFragment: fieldBlock("/a", true), EndHeaders: true,
	}))
	const pieces, window = 10, 256 << 10
	for i := range pieces {
		time.Sleep(silence / 8)
		fixture.Check(t, fr.WriteData(1, i == pieces-1, []byte("piece")))
	}
	for range 3 << 20 / window {
		time.Sleep(silence / 8)
		fixture.Check(t, fr.WriteWindowUpdate(0, window))
		fixture.Check(t, fr.WriteWindowUpdate(1, window))
	}
	fixture.Eventually(t, "the whole answer", func() bool { return got.Load() >= 3<<20 })
}

// serveOnPipe starts a server that gives streams this much time without progress.
func serveOnPipe(t *testing.T, silence time.Duration) (*Server, net.Conn) {
	s := NewServer(Config{Handler: func(ctx context.Context, sess *Session,
		req *Request, resp *Response) {
		if req.Target == "/small" {
			resp.Body = []byte("small")
			return
		}
		streamHandler(ctx, sess, req, resp)
	}})
	s.streamIdleTimeout = silence
	ln := make(pipeListener, 1)
	ours, theirs := net.Pipe()
	ln <- theirs
	go func() {
		_ = s.Serve(ln, &Interface{
			Name: "h2", Authority: AuthorityUnsecured, HTTP2: true, Idle: silence,
		})
	}()
	t.Cleanup(func() {
		_ = ours.Close()
		close(ln)
		_ = s.Close()
	})
	return s, ours
}

func fieldBlock(target string, body bool) []byte {
	var b bytes.Buffer
	enc := hpack.NewEncoder(&b)
	method := "GET"
	if body {
		method = "POST"
	}
	for _, f := range [][2]string{
		{":method", method}, {":scheme", "https"}, {":path", target}, {":authority", "x"},
	} {
		_ = enc.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]})
	}
	return b.Bytes()
}

// A few compressed bytes that repeat a cookie make one long header. The refusal does not quote all
// of it.
func TestHTTP2HeaderExpansion(t *testing.T) {
	_, nc := serveOnPipe(t, 5*time.Second)
	fr := http2.NewFramer(nc, nc)
	go func() { // ends with the connection
		var block bytes.Buffer
		enc := hpack.NewEncoder(&block)
		block.Write(fieldBlock("/small", false))
		for range 1000 {
			_ = enc.WriteField(hpack.HeaderField{Name: "cookie", Value: strings.Repeat("<", 4000)})
		}
		if block.Len() > 8<<10 {
			t.Errorf("%d bytes of headers", block.Len())
		}
		_, _ = io.WriteString(nc, http2.ClientPreface)
		_ = fr.WriteSettings()
		_ = fr.WriteSettingsAck()
		_ = fr.WriteHeaders(http2.HeadersFrameParam{
			StreamID: 1, BlockFragment: block.Bytes(), EndHeaders: true, EndStream: true,
		})
	}()
	fr.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	for {
		f := fixture.Must(fr.ReadFrame())(t)
		head, ok := f.(*http2.MetaHeadersFrame)
		if !ok {
			continue
		}
		length := 0
		for _, h := range head.Fields {
			if h.Name == "content-length" {
				length, _ = strconv.Atoi(h.Value)
			}
		}
		if head.PseudoValue("status") != "431" || length == 0 || length > 10*DefaultMaxHeader {
			t.Errorf("status %s with %d bytes", head.PseudoValue("status"), length)
		}
		return
	}
}
