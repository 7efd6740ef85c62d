package frontend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
)

// This file encodes requests and responses that travel between a backup and the primary. A
// backup whose interface has no redirections sends a request on over the encrypted node-to-node
// channel, and relays the response unchanged (docs/spec/http.md, Several nodes).
//
// The parsed request travels, not its bytes. The node that received it has applied its interface's
// limits and CCF's rules for repeated and empty headers, so the primary sees exactly what the
// receiving node saw. The client's TLS certificate goes along unverified, since authentication
// compares it with what governance registered, on the primary. The primary trusts the receiving
// node to name the certificate of the connection's real peer: that node runs the same attested
// code, and the channel proves it.

// Limits of a forwarded request, as in CCF. The receiving node has applied those of its own
// interface before.
const (
	maxForwardedBody = 1 << 30 // bytes of a body
	maxField         = 100 << 20
	maxFields        = 1024
	maxMethod        = 64
	maxTarget        = maxField
	maxPeer          = 1 << 20 // a certificate
	wireVersion      = 1
)

// ForwardedRequest is one client's request on its way to the primary.
type ForwardedRequest struct {
	View    uint64        // that the session runs in; 0 when it is not pinned yet
	Timeout time.Duration // the longest wait of the receiving node, in whole milliseconds
	Peer    []byte        // the client's TLS certificate, see peerToForward; empty for none
	Client  [16]byte      // its Session.ClientAddress; zero if unknown
	Method  string
	Target  string
	Fields  []server.Field
	Body    []byte
}

// ForwardedResponse is the primary's response.
type ForwardedResponse struct {
	Status int
	Fields []server.Field
	Body   []byte
	Close  bool  // the client's connection ends with this response
	Length int64 // content-length of a HEAD response; -1 when it is that of the body
}

// Errors of messages that are malformed.
var (
	errTruncated = errors.New("forwarded message: it ends early")
	errTrailing  = errors.New("forwarded message: bytes after its end")
	errVersion   = errors.New("forwarded message: of an unknown version")
)

// Marshal encodes a request, or refuses one that exceeds the limits.
func (r *ForwardedRequest) Marshal() ([]byte, error) {
	ms := r.Timeout.Milliseconds()
	if len(r.Body) > maxForwardedBody || len(r.Method) > maxMethod ||
		len(r.Target)+r.clientSize() > maxTarget ||
		len(r.Peer) > maxPeer || ms < 0 || ms > 1<<31 {
		return nil, refusal.ErrTooLargeToForward
	}
	size, err := encodedFieldsSize(r.Fields)
	if err != nil {
		return nil, err
	}
	size += r.clientSize()
	b := make([]byte, 0, 1+8+4+4*5+len(r.Peer)+len(r.Method)+len(r.Target)+size+len(r.Body))
	b = append(b, wireVersion)
	b = binary.LittleEndian.AppendUint64(b, r.View)
	b = binary.LittleEndian.AppendUint32(b, uint32(ms))
	b = appendBytes(b, r.Peer)
	b = appendBytes(b, r.Method)
	b = r.appendTarget(b)
	b = appendFields(b, r.Fields)
	return appendBytes(b, r.Body), nil
}

// A mark comes between the target and the client's address. No client can forge one, since no
// server accepts control bytes in a target.
const (
	markAfterQuery = "##\x00"
	markAfterPath  = "?#\x01" // of the same length
)

func clientMark(target string) string {
	if strings.Contains(target, "?") {
		return markAfterQuery
	}
	return markAfterPath
}

// clientSize returns how many bytes the client's address adds to the target.
func (r *ForwardedRequest) clientSize() int {
	if r.Client == [16]byte{} {
		return 0
	}
	return len(markAfterPath) + len(r.Client)
}

func (r *ForwardedRequest) appendTarget(b []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(r.Target)+r.clientSize()))
	b = append(b, r.Target...)
	if r.clientSize() == 0 {
		return b
	}
	return append(append(b, clientMark(r.Target)...), r.Client[:]...)
}

// cutClient undoes appendTarget.
func cutClient(text string) (target string, client [16]byte) {
	at := max(len(text)-len(client), 0)
	target = text[:max(at-len(markAfterPath), 0)]
	copy(client[:], text[at:])
	if text[len(target):at] != clientMark(target) || client == [16]byte{} {
		return text, [16]byte{}
	}
	return target, client
}

// parseForwardedRequest decodes a request. The result shares b's memory.
func parseForwardedRequest(b []byte) (*ForwardedRequest, error) {
	p := wireDecoder{rest: b}
	p.checkVersion()
	r := &ForwardedRequest{View: p.readUint64(), Timeout: time.Duration(p.readUint32()) *
		time.Millisecond}
	r.Peer = p.readBytes(maxPeer)
	r.Method = string(p.readBytes(maxMethod))
	r.Target, r.Client = cutClient(string(p.readBytes(maxTarget)))
	r.Fields = p.readFields()
	r.Body = p.readBytes(maxForwardedBody)
	return r, p.checkEnd()
}

const (
	flagClose = 1 << iota
	flagLength
	flagsKnown = flagClose | flagLength
)

// Marshal encodes a response.
func (r *ForwardedResponse) Marshal() ([]byte, error) {
	size, err := encodedFieldsSize(r.Fields)
	if err != nil {
		return nil, err
	}
	if r.Status < 0 || r.Status > 0xffff || len(r.Body) > maxForwardedBody {
		return nil, fmt.Errorf("an answer of status %d and %d bytes cannot be relayed",
			r.Status, len(r.Body))
	}
	var flags byte
	if r.Close {
		flags |= flagClose
	}
	length := r.Length
	if length >= 0 {
		flags |= flagLength
	} else {
		length = 0
	}
	b := make([]byte, 0, 1+1+2+8+4*2+size+len(r.Body))
	b = append(b, wireVersion, flags)
	b = binary.LittleEndian.AppendUint16(b, uint16(r.Status))
	b = binary.LittleEndian.AppendUint64(b, uint64(length))
	b = appendFields(b, r.Fields)
	return appendBytes(b, r.Body), nil
}

// ParseForwardedResponse decodes a response. The result shares b's memory. Status and headers are
// not checked here: server.Response.Check does that before they reach a client.
func ParseForwardedResponse(b []byte) (*ForwardedResponse, error) {
	p := wireDecoder{rest: b}
	p.checkVersion()
	flags := p.readUint8()
	r := &ForwardedResponse{Status: int(p.readUint16()), Length: int64(p.readUint64())}
	r.Close = flags&flagClose != 0
	r.Fields = p.readFields()
	r.Body = p.readBytes(maxForwardedBody)
	switch {
	case p.err != nil:
	case flags&^flagsKnown != 0:
		p.err = errVersion
	case r.Length < 0 || flags&flagLength == 0 && r.Length != 0:
		p.err = errors.New("forwarded message: an impossible length")
	}
	if flags&flagLength == 0 {
		r.Length = -1
	}
	return r, p.checkEnd()
}

// encodedFieldsSize returns how many bytes the fields take, or an error when they cannot be
// encoded.
func encodedFieldsSize(fields []server.Field) (int, error) {
	if len(fields) > maxFields {
		return 0, refusal.ErrTooLargeToForward
	}
	size := 4
	for i := range fields {
		if len(fields[i].Name) > maxField || len(fields[i].Value) > maxField {
			return 0, refusal.ErrTooLargeToForward
		}
		size += 8 + len(fields[i].Name) + len(fields[i].Value)
	}
	return size, nil
}

func appendFields(b []byte, fields []server.Field) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(fields)))
	for i := range fields {
		b = appendBytes(b, fields[i].Name)
		b = appendBytes(b, fields[i].Value)
	}
	return b
}

func appendBytes[T []byte | string](b []byte, v T) []byte {
	return append(binary.LittleEndian.AppendUint32(b, uint32(len(v))), v...)
}

// wireDecoder reads from the front. After its first error it only returns zeros.
type wireDecoder struct {
	rest []byte
	err  error
}

func (p *wireDecoder) readRaw(n int) []byte {
	if p.err == nil && n > len(p.rest) {
		p.err = errTruncated
	}
	if p.err != nil {
		return nil
	}
	b := p.rest[:n:n]
	p.rest = p.rest[n:]
	return b
}

func (p *wireDecoder) checkVersion() {
	if v := p.readUint8(); p.err == nil && v != wireVersion {
		p.err = errVersion
	}
}

func (p *wireDecoder) readUint8() byte {
	if b := p.readRaw(1); b != nil {
		return b[0]
	}
	return 0
}

func (p *wireDecoder) readUint16() uint16 {
	if b := p.readRaw(2); b != nil {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

func (p *wireDecoder) readUint32() uint32 {
	if b := p.readRaw(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

func (p *wireDecoder) readUint64() uint64 {
	if b := p.readRaw(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (p *wireDecoder) readBytes(limit int) []byte {
	n := p.readUint32()
	if p.err == nil && uint64(n) > uint64(limit) {
		p.err = fmt.Errorf("forwarded message: a part of %d bytes exceeds the limit of %d",
			n, limit)
	}
	return p.readRaw(int(n))
}

// minFieldSize is the encoded size of an empty field.
const minFieldSize = 8

func (p *wireDecoder) readFields() []server.Field {
	n := p.readUint32()
	if p.err == nil && n > maxFields {
		p.err = fmt.Errorf("forwarded message: %d headers exceed the limit of %d", n, maxFields)
	}
	if p.err == nil && int(n) > len(p.rest)/minFieldSize {
		p.err = errTruncated
	}
	if p.err != nil || n == 0 {
		return nil
	}
	fields := make([]server.Field, n)
	for i := range fields {
		fields[i] = server.Field{
			Name: string(p.readBytes(maxField)), Value: string(p.readBytes(maxField)),
		}
	}
	return fields
}

func (p *wireDecoder) checkEnd() error {
	if p.err == nil && len(p.rest) > 0 {
		p.err = errTrailing
	}
	return p.err
}
