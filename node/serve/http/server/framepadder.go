package server

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

// This file pads responses in HTTP/2. An ordinary header cannot do that: the library compresses
// headers, and sends them apart from the body.

const (
	frameHeadBytes = 9
	// holdTimeout is how long the end of an unfinished response waits for the rest. It passes for
	// a stream of events, and for a client whose window is used up.
	holdTimeout = 50 * time.Millisecond
)

// frameHead has a frame's length in three bytes, its type, its flags and its stream.
type frameHead [frameHeadBytes]byte

func (h *frameHead) length() int           { return int(h[0])<<16 | int(h[1])<<8 | int(h[2]) }
func (h *frameHead) kind() http2.FrameType { return http2.FrameType(h[3]) }
func (h *frameHead) flags() http2.Flags    { return http2.Flags(h[4]) }

// framePadder is the connection as the library sees it. From the first response with a Block on,
// it sends responses in whole blocks, and ends each with a field that fills the last one. That
// field is a trailer, or the last header of a response without a body.
type framePadder struct {
	net.Conn
	block atomic.Int64 // 0 while nothing is padded

	mu        sync.Mutex // guards what follows, and writes to Conn
	head      frameHead  // of the frame that is being written
	headBytes int        // how much of head has come
	remaining int        // bytes of that frame's payload that have not
	lacksBody bool       // the newest block of headers ends its stream
	padsNext  bool       // the padding follows that frame
	holds     bool       // out ends inside a response
	out       []byte
	timer     *time.Timer
}

// tlsFramePadder lets the library check the version and the cipher.
type tlsFramePadder struct{ *framePadder }

// ConnectionState is that of tls.Conn.
func (p tlsFramePadder) ConnectionState() tls.ConnectionState {
	return p.Conn.(*tls.Conn).ConnectionState()
}

func (p *framePadder) asConn() net.Conn {
	if _, ok := p.Conn.(*tls.Conn); ok {
		return tlsFramePadder{p}
	}
	return p
}

// Write takes frames, which may be cut anywhere.
func (p *framePadder) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	block := int(p.block.Load())
	for rest := b; len(rest) > 0; {
		rest = p.takeFrame(rest, block)
	}
	ready := len(p.out)
	if p.holds {
		ready -= ready % block
	}
	if err := p.send(ready); err != nil {
		return 0, err
	}
	if len(p.out) > 0 && p.timer == nil {
		p.timer = time.AfterFunc(holdTimeout, p.sendHeld)
	}
	return len(b), nil
}

// takeFrame moves bytes to the output, up to the end of a frame, and returns the others.
func (p *framePadder) takeFrame(b []byte, block int) []byte {
	if p.headBytes < frameHeadBytes {
		n := copy(p.head[p.headBytes:], b)
		p.headBytes, b = p.headBytes+n, b[n:]
		if p.headBytes < frameHeadBytes {
			return nil
		}
		p.beginFrame(block > 0)
	}
	n := min(p.remaining, len(b))
	p.out, p.remaining = append(p.out, b[:n]...), p.remaining-n
	if p.remaining == 0 {
		p.headBytes = 0
		if p.padsNext {
			p.appendPadding(block)
		}
	}
	return b[n:]
}

// beginFrame takes the flag that would end a response from a frame, and leaves it to the padding.
func (p *framePadder) beginFrame(pads bool) {
	h := p.head
	var end http2.Flags
	switch h.kind() {
	case http2.FrameData:
		end = http2.FlagDataEndStream
	case http2.FrameHeaders:
		p.lacksBody = h.flags().Has(http2.FlagHeadersEndStream)
		fallthrough
	case http2.FrameContinuation:
		if p.lacksBody {
			end = http2.FlagHeadersEndHeaders
		}
	default:
		pads = false
	}
	p.holds, p.padsNext = p.holds || pads, pads && h.flags()&end != 0
	if p.padsNext {
		h[4] &^= byte(end)
	}
	p.out, p.remaining = append(p.out, h[:]...), h.length()
}

// appendPadding appends a frame with one literal field, which changes no table of HPACK (RFC 7541,
// 6.2.3). The length of its value always takes three bytes.
func (p *framePadder) appendPadding(block int) {
	const neverIndexed, prefixMax, leastValue = 0x10, 127, 255
	const fixedBytes = 2 + len(HeaderPadding) + 3 + leastValue
	fill := Filler(len(p.out)+frameHeadBytes+fixedBytes, block)
	h, length := p.head, fixedBytes+len(fill)
	h[0], h[1], h[2] = 0, byte(length>>8), byte(length)
	h[3], h[4] = byte(http2.FrameContinuation), byte(http2.FlagHeadersEndHeaders)
	if p.head.kind() == http2.FrameData {
		h[3], h[4] = byte(http2.FrameHeaders), h[4]|byte(http2.FlagHeadersEndStream)
	}
	p.out = append(append(p.out, h[:]...), neverIndexed, byte(len(HeaderPadding)))
	excess := leastValue + len(fill) - prefixMax
	p.out = append(append(p.out, HeaderPadding...), prefixMax, byte(excess)|0x80, byte(excess>>7))
	p.out = append(append(p.out, filler[:leastValue]...), fill...)
	p.holds = false
}

// send writes the first n bytes of the output.
func (p *framePadder) send(n int) error {
	if n == 0 {
		return nil
	}
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
	_, err := p.Conn.Write(p.out[:n])
	rest := p.out[n:]
	if cap(p.out) > 2*maxRetainedBufferSize {
		p.out = nil
	}
	p.out = append(p.out[:0], rest...)
	return err
}

func (p *framePadder) sendHeld() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holds = false
	if p.send(len(p.out)) != nil {
		_ = p.Conn.Close() // the library learns of it at its next read
	}
}
