package server

//lint:file-ignore SA1019 net/http cannot serve a connection whose preface has been read, so the library under it is called directly.

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

// serveHTTP2 speaks HTTP/2 on a connection whose handshake is done. It reads the preface itself:
// CCF closes silently when a client speaks something else, while the library would send its
// settings first.
func (s *Server) serveHTTP2(ctx context.Context, nc net.Conn, sess *Session, overCap bool) {
	iface := sess.Interface
	if !readPreface(nc, iface.Idle) {
		return
	}
	base := &http.Server{
		MaxHeaderBytes: iface.Limits.maxHeadBytes(), IdleTimeout: iface.Idle, ErrorLog: nil,
		WriteTimeout: s.streamIdleTimeout,
	}
	base.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams:      int(iface.Limits.Streams),
		MaxReadFrameSize:          int(iface.Limits.FrameSize),
		MaxReceiveBufferPerStream: int(iface.Limits.WindowSize),
		WriteByteTimeout:          min(writeTimeout, s.streamIdleTimeout),
	}
	h2 := &http2.Server{
		IdleTimeout: iface.Idle, MaxConcurrentStreams: iface.Limits.Streams,
		MaxReadFrameSize: iface.Limits.FrameSize,
	}
	padder := &framePadder{Conn: nc}
	h2.ServeConn(padder.asConn(), &http2.ServeConnOpts{
		Context:          ctx,
		BaseConfig:       base,
		SawClientPreface: true,
		Handler: &http2Handler{
			srv: s, connSession: sess, overCap: overCap, padder: padder,
		},
	})
}

func readPreface(nc net.Conn, idle time.Duration) bool {
	if idle <= 0 {
		idle = DefaultIdle
	}
	if nc.SetReadDeadline(time.Now().Add(idle)) != nil {
		return false
	}
	var got [len(http2.ClientPreface)]byte
	for n := 0; n < len(got); {
		m, err := nc.Read(got[n:])
		if err != nil || string(got[n:n+m]) != http2.ClientPreface[n:n+m] {
			return false
		}
		n += m
	}
	return nc.SetReadDeadline(time.Time{}) == nil
}

// http2Handler adapts net/http's handler to this package's. Each stream is a session of its own, as
// in CCF.
type http2Handler struct {
	srv         *Server
	connSession *Session
	overCap     bool
	padder      *framePadder
	// forwards is Session.Forwards of the connection, whose client must see its own writes.
	forwards atomic.Bool
}

// ServeHTTP implements http.Handler.
func (h *http2Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	iface := h.connSession.Interface
	sess := h.connSession.Sibling()
	sess.slot = h.connSession.slot
	mem := memoryClaim{slot: sess.slot}
	defer mem.release()
	var resp Response
	resp.Reset()
	defer resp.releaseLease()
	origin := ""
	if p := iface.CORS; p != nil {
		origin = p.allowedOrigin(r.Method, r.Header.Get("origin"),
			r.Header.Get(headerRequestMethod))
	}
	r.Body = &deadlineBody{r.Body, streamDeadline{
		w, sess.slot, h.srv.streamIdleTimeout, time.Now(),
	}}
	req, f := readHTTP2Request(r, &iface.Limits, &mem)
	if !sess.slot.startStream() { // the connection is closed
		return
	}
	defer sess.slot.Done()
	attempt := ""
	if req != nil {
		attempt = req.Attempt()
	}
	switch {
	case h.overCap:
		setODataError(&resp, 503, "SessionCapExhausted", busyText)
		resp.NotExecuted = true
		resp.Close = true // the connection has one of the few slots above the soft cap
	case f != nil:
		f.incrementCounter(&iface.counters)
		f.fillResponse(&resp)
		h.srv.refuseBody(f, req, &resp)
		resp.NotExecuted = true
	case req == nil: // the stream ended early; the client reads no response
		sess.slot.startStreamResponse()
		return
	default:
		sess.Forwards = h.forwards.Load()
		h.srv.cfg.Handler(r.Context(), sess, req, &resp)
		if sess.Forwards {
			h.forwards.Store(true)
		}
		if later := resp.Later; later != nil {
			sess.Away()
			later(&resp)
			sess.Back() // the library knows whether the client is still there
		}
		h.srv.replaceInvalidResponse(&resp, iface)
	}
	resp.setNodeHeaders(attempt)
	if p := iface.CORS; p != nil {
		p.addHeaders(origin, &resp)
	}
	if req != nil {
		req.Body = nil // the client may never read the response
	}
	mem.release()
	sess.slot.startStreamResponse()
	h.writeResponse(w, &resp, r.Method == http.MethodHead)
}

// readHTTP2Request translates a request. The pseudo headers are among the others, as CCF shows them
// to applications. The refusal of a large body comes with the rest of its request.
func readHTTP2Request(r *http.Request, lim *Limits, mem *memoryClaim) (*Request, *requestFault) {
	req := &Request{Method: r.Method, Target: r.RequestURI, Proto: protoHTTP2}
	req.Fields = append(req.Fields, Field{":authority", r.Host}, Field{":method", r.Method},
		Field{":path", r.RequestURI}, Field{":scheme", "https"})
	names := make([]string, 0, len(r.Header))
	for name := range r.Header {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		if len(r.Header[name]) > 0 {
			req.Fields = append(req.Fields, Field{strings.ToLower(name), r.Header[name][0]})
		}
	}
	// a few bytes on the wire may be megabytes here, and would stay until the client has the
	// response
	clear(r.Header)
	if f := lim.checkTarget(len(req.Target)); f != nil {
		return nil, f
	}
	if len(req.Fields) > lim.Headers {
		return nil, tooManyHeaders(lim)
	}
	size := 0
	for _, f := range req.Fields {
		size += len(f.Name) + len(f.Value)
		if len(f.Name) > lim.Header.Bytes {
			return nil, keyTooLarge(f.Name[:1+lim.Header.Bytes], lim)
		}
		if len(f.Value) > lim.Header.Bytes {
			return nil, valueTooLarge(f.Name, lim) // CCF quotes the value, which may be a token
		}
	}
	limit := lim.bodyLimit(req)
	if r.ContentLength > int64(limit.Bytes) {
		return req, bodyTooLarge(limit)
	}
	if size > readBufferSize && mem.reserve(size) != nil {
		return nil, noMemoryFault()
	}
	body, err := mem.readAll(r.Body, int(r.ContentLength), limit.Bytes+1)
	switch {
	case errors.Is(err, errNoMemory):
		return nil, noMemoryFault()
	case err != nil:
		return nil, nil
	case len(body) > limit.Bytes:
		return req, bodyTooLarge(limit)
	}
	req.Body = body
	return req, nil
}

func (h *http2Handler) writeResponse(w http.ResponseWriter, resp *Response, headOnly bool) {
	if resp.Block > 0 {
		h.padder.block.Store(int64(resp.Block))
	}
	header := w.Header()
	header["Date"], header["Content-Type"] = nil, nil // the library must not add its own
	for _, f := range resp.Fields {
		header[http.CanonicalHeaderKey(f.Name)] = []string{f.Value}
	}
	headOnly = headOnly || forbidsBody(resp.Status)
	if length := resp.contentLength(); length >= 0 {
		header.Set("Content-Length", strconv.FormatInt(length, 10))
	}
	if resp.Close {
		header.Set("Connection", "close") // becomes GOAWAY
	}
	w.WriteHeader(resp.Status)
	newBodyWriter := func() *http2BodyWriter {
		return &http2BodyWriter{streamDeadline: streamDeadline{
			w: w, slot: h.connSession.slot, timeout: h.srv.streamIdleTimeout,
		}}
	}
	switch {
	case headOnly:
	case resp.Stream != nil:
		streamHTTP2(newBodyWriter(), resp)
	case len(resp.Body) > writePieceBytes:
		newBodyWriter().Write(resp.Body) // fails when the client is gone
	default:
		w.Write(resp.Body) // likewise
	}
}
