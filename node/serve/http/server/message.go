package server

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"io"
	"net/netip"
	"sync/atomic"
	"time"
)

// Field is one header line. Names are in lower case on both sides.
type Field struct {
	Name, Value string
}

// Request is one parsed request. It is reused for the next request of the connection, so a handler
// must not keep the Request or its Fields slice; the strings and the body inside may be kept.
type Request struct {
	Method string
	// path, query and fragment as sent, without the host that an absolute address has
	Target string
	Proto  string  // "HTTP/1.1" or "HTTP/2"
	Fields []Field // first value of each name, in order of arrival
	Body   []byte
}

// Lookup returns the value of a header by its lower-case name.
func (r *Request) Lookup(name string) (string, bool) {
	for i := range r.Fields {
		if r.Fields[i].Name == name {
			return r.Fields[i].Value, true
		}
	}
	return "", false
}

// Get returns the value of a header, or "" when it is absent.
func (r *Request) Get(name string) string {
	v, _ := r.Lookup(name)
	return v
}

// HTTP2 reports whether the request came over HTTP/2, which has no session consistency.
func (r *Request) HTTP2() bool { return r.Proto == protoHTTP2 }

// Response is filled by a handler. The zero value, and the value after Reset, is an empty 200.
type Response struct {
	Status int
	Fields []Field
	Body   []byte
	Close  bool // close the connection after this response
	// NotExecuted is sent as HeaderExecuted. A field of that name is not sent.
	NotExecuted bool
	// Effect is sent as HeaderWrote, likewise.
	Effect Effect
	// Block pads the response on the wire to a multiple of so many bytes, at most
	// MaxBlock; 0 for no padding.
	Block int

	// Later finishes the response after the handler returned, when it must wait for something. On
	// HTTP/1.1 the connection goes on with the pipelined requests it has already read, and calls
	// Later in order before it waits for more input. Later may change the response it is given.
	Later func(*Response)
	// Retained is how many bytes of the request Later keeps in memory.
	Retained int

	// Stream writes a body that is not held in memory, exactly as many bytes as SetLength
	// announced. It runs when the response is sent, so it opens its source itself. It does not run
	// for HEAD, nor when the response is never sent. An error closes the connection.
	Stream func(io.Writer) error

	// Lease is the memory that was granted for this response; nil for none. The server releases it
	// when the response is sent, or never will be.
	Lease interface{ Release() }

	length    int64
	hasLength bool
}

// Reset makes the response an empty 200 again, keeping its storage and its lease.
func (r *Response) Reset() {
	*r = Response{Status: 200, Fields: r.Fields[:0], Lease: r.Lease}
}

// releaseLease ends the lease, and drops the memory that it was for.
func (r *Response) releaseLease() {
	if r.Lease != nil {
		r.Lease.Release()
		*r = Response{}
	}
}

// Size returns the bytes of headers and body.
func (r *Response) Size() int {
	n := len(r.Body)
	for i := range r.Fields {
		n += len(r.Fields[i].Name) + len(r.Fields[i].Value)
	}
	return n
}

// Set replaces the header of that lower-case name, or appends it.
func (r *Response) Set(name, value string) {
	for i := range r.Fields {
		if r.Fields[i].Name == name {
			r.Fields[i].Value = value
			return
		}
	}
	r.Fields = append(r.Fields, Field{name, value})
}

// Get returns a header set so far, or "".
func (r *Response) Get(name string) string {
	for i := range r.Fields {
		if r.Fields[i].Name == name {
			return r.Fields[i].Value
		}
	}
	return ""
}

// Del removes a header.
func (r *Response) Del(name string) {
	kept := r.Fields[:0]
	for _, f := range r.Fields {
		if f.Name != name {
			kept = append(kept, f)
		}
	}
	r.Fields = kept
}

// UnknownLength is the length of a Stream whose parts are sent as they are written. On HTTP/1.1
// the response must have Close, which ends the body.
const UnknownLength = -1

// SetLength announces another content-length than the body's: a HEAD handler names the size of the
// resource without making it.
func (r *Response) SetLength(n int64) {
	r.length, r.hasLength = n, true
}

// AnnouncedLength returns the length given to SetLength, -1 when it was not called.
func (r *Response) AnnouncedLength() int64 {
	if r.hasLength {
		return r.length
	}
	return -1
}

// Length returns the content-length that will be sent.
func (r *Response) Length() int64 {
	if r.hasLength {
		return r.length
	}
	return int64(len(r.Body))
}

// Handler answers one request. ctx ends when the session is evicted (see Away), or when the
// server stops. Handlers of one HTTP/1.1 connection run one after another.
type Handler func(ctx context.Context, s *Session, req *Request, resp *Response)

// Session is one connection (HTTP/1.1) or one stream (HTTP/2). Its methods are for the goroutine
// that runs the handler.
type Session struct {
	ID        uint64
	Interface *Interface
	Remote    string
	PeerDER   []byte // TLS client certificate as presented; never verified, nil when there is none
	// PeerIssuers are the certificates that the client sent after its own, up to MaxPeerIssuers.
	PeerIssuers [][]byte

	// ForwardedFor is the ClientAddress on the node that forwarded the request, if that told it.
	ForwardedFor [16]byte

	// View is the consensus view the session's first request ran in; 0 until then. The frontend
	// keeps it (session consistency).
	View uint64
	// Forwards is true once a request of the session was forwarded to the primary: the session must
	// see its own writes from then on.
	Forwards bool
	// Caller is a pointer in which the frontend's policies remember the session's caller. Its
	// content never changes, since other sessions may share it (Learn).
	Caller any

	// Heard is when the newest input of an HTTP/1.1 connection came, or its newest response was
	// ready, on the clock of package metrics. So pipelined requests share readings of the clock.
	Heard time.Duration
	// Answered is when the response before the newest input was ready; 0 if there was none. The
	// client may have waited since then.
	Answered time.Duration

	slot        *sessionSlot // nil without a connection
	conn        *conn        // nil but for HTTP/1.1
	registered  bool
	peer        *x509.Certificate
	peerErr     error
	fingerprint string
	pem         string
}

// MaxPeerIssuers is more than a policy accepts, so a chain that was cut is still too long.
const MaxPeerIssuers = 8

var lastSession atomic.Uint64

// NewSession makes a session; tests and in-process callers use it to call a Handler without a
// socket.
func NewSession(iface *Interface, remote string, peerDER []byte) *Session {
	return &Session{ID: lastSession.Add(1), Interface: iface, Remote: remote, PeerDER: peerDER}
}

// Sibling makes another session of the same client, without a connection.
func (s *Session) Sibling() *Session {
	sibling := NewSession(s.Interface, s.Remote, s.PeerDER)
	sibling.PeerIssuers = s.PeerIssuers
	return sibling
}

// Recognise records that the caller is registered with the service. When the interface is full,
// such sessions are evicted after others.
func (s *Session) Recognise() {
	if s.registered {
		return
	}
	if s.registered = true; s.slot != nil {
		s.slot.markRegistered()
	}
}

// Away says that the handler waits for other nodes until it calls Back. When the interface is full,
// a session whose caller is unknown may be evicted meanwhile. The handler's context then ends.
func (s *Session) Away() {
	switch {
	case s.slot == nil:
	case s.Interface.HTTP2:
		s.slot.startStreamResponse()
	default:
		s.slot.markResponding(time.Now())
	}
}

// Back ends the wait. It returns false when the session was evicted, so that there is no
// client to answer.
func (s *Session) Back() bool {
	switch {
	case s.slot == nil:
		return true
	case s.Interface.HTTP2:
		return s.slot.resumeStream()
	}
	return s.slot.resumeRunning()
}

// ClientPrefix returns the client's address, or its network with IPv6. It is zero without a
// connection.
func (s *Session) ClientPrefix() netip.Prefix {
	if s.slot == nil {
		return netip.Prefix{}
	}
	return s.slot.addr
}

// ClientAddress is ClientPrefix in 16 bytes, also for a forwarded request.
func (s *Session) ClientAddress() [16]byte {
	if s.slot == nil {
		return s.ForwardedFor
	}
	return s.ClientPrefix().Addr().As16()
}

// Recognised reports whether the session has had a request of a registered caller.
func (s *Session) Recognised() bool { return s.registered }

// Learned is the result of parsing and recognising a session's client certificate.
type Learned struct {
	certificate      *x509.Certificate
	fingerprint, pem string
	caller           any
}

// Learned returns that result for other sessions of the same client. It is nil when nothing was
// added since Learn.
func (s *Session) Learned(before *Learned) *Learned {
	l := Learned{s.peer, s.fingerprint, s.pem, s.Caller}
	if before != nil && l == *before {
		return nil
	}
	return &l
}

// Learn takes over the result of a session with the same certificate.
func (s *Session) Learn(l *Learned) {
	s.peer, s.fingerprint, s.pem, s.Caller = l.certificate, l.fingerprint, l.pem, l.caller
}

// PeerCertificate parses the client certificate once; nil without an error means that none was
// presented.
func (s *Session) PeerCertificate() (*x509.Certificate, error) {
	if s.peer == nil && s.peerErr == nil && s.PeerDER != nil {
		s.peer, s.peerErr = x509.ParseCertificate(s.PeerDER)
	}
	return s.peer, s.peerErr
}

// PeerID returns the lower-case hex SHA-256 of the client certificate's DER, which is a user's or
// member's id; "" without a certificate.
func (s *Session) PeerID() string {
	if s.fingerprint == "" && s.PeerDER != nil {
		sum := sha256.Sum256(s.PeerDER)
		s.fingerprint = hex.EncodeToString(sum[:])
	}
	return s.fingerprint
}

// PeerPEM returns the client certificate as PEM; "" without one.
func (s *Session) PeerPEM() string {
	if s.pem == "" && s.PeerDER != nil {
		s.pem = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.PeerDER}))
	}
	return s.pem
}
