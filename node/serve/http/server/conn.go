package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"concordat/node/host/metrics"
)

// conn is one HTTP/1.1 connection. All fields belong to its goroutine, which loops through:
//
//  1. readRequest: parses the buffered input, and reads from the socket if no request is whole.
//  2. runHandler.
//  3. queueResponse: appends the response to out, or to deferred if it or an earlier one has a
//     Later.
//
// A requestFault, an error of the socket, an eviction or a response with Close ends the loop.
//
// Invariant: responses leave in the order of their requests, and deferred and out are drained
// before the goroutine waits for input.
type conn struct {
	srv   *Server
	iface *Interface
	nc    net.Conn // *tls.Conn or the plain socket
	sess  *Session
	lim   Limits

	buf           []byte // input; buf[r:w] is not consumed yet
	r, w          int
	lastReadStart int // offset in buf of the latest read
	lastReadLen   int // length of the latest read
	out           []byte

	head          headParser
	req           Request
	resp          Response
	deferred      []deferredResponse // responses that are not finished, and all after them
	deferredBytes int                // their bytes

	claim           memoryClaim // of the request that is being read or answered
	bufferReserved  int         // claimed for buf
	betweenRequests bool        // the connection has not waited for the next request yet
	waitingSince    time.Time   // when it began to wait

	readDeadlineSetAt, writeDeadlineSetAt time.Time
	// respondedAt is the handler's reading of the clock at the end of its latest response; 0 if it
	// made none, or if the goroutine may have waited since.
	respondedAt time.Duration
}

const (
	// how long input is discarded after a final response, so that the client can read it
	lingerTimeout  = time.Second
	maxLingerBytes = 8 << 20
	// CCF parses its input in blocks of this size and quotes the block with the error
	blockSize             = 4096
	deadlineResetInterval = time.Second
)

// deferredResponse is a response in the order of requests. Its Later may still have to run.
type deferredResponse struct {
	resp Response
	requestTraits
}

// requestTraits has the parts of a request that matter when its response is sent.
type requestTraits struct {
	isHead     bool   // a HEAD request
	corsOrigin string // see CORS
	attempt    string // see HeaderAttempt
}

func (c *conn) requestTraits() requestTraits {
	a := requestTraits{isHead: c.req.Method == "HEAD", attempt: c.req.Attempt()}
	if p := c.iface.CORS; p != nil {
		a.corsOrigin = p.allowedOrigin(c.req.Method, c.req.Get("origin"),
			c.req.Get(headerRequestMethod))
	}
	return a
}

// Reasons to end the loop.
var (
	errClosed  = errors.New("connection closed by the answer")
	errEvicted = errors.New("connection closed to make room for another one")
)

// serveRequests runs requests until the connection ends.
func (c *conn) serveRequests(ctx context.Context) {
	defer c.releaseUnsent()
	for {
		f, err := c.readRequest()
		if errors.Is(err, errNoMemory) {
			f = noMemoryFault()
		}
		if f != nil {
			if c.drainDeferred() == nil {
				c.rejectRequest(f)
			}
			return
		}
		if err != nil {
			c.flushOutput() // the connection ends either way
			return
		}
		c.resp.Reset()
		c.runHandler(ctx)
		c.claim.release() // the client may never read the response
		c.req.Body = nil
		if c.resp.Close {
			c.resp.announceClose()
		}
		last := c.head.isLastRequest()
		c.resp.Close = c.resp.Close || last
		if c.queueResponse() != nil {
			return
		}
		if last { // Later replaced the response by one that ends the connection
			c.lingerAndClose()
			return
		}
		c.resetRequest()
	}
}

// runHandler runs the handler.
func (c *conn) runHandler(ctx context.Context) {
	heard := c.sess.Heard
	c.respondedAt = 0
	c.srv.cfg.Handler(ctx, c.sess, &c.req, &c.resp)
	if c.sess.Heard != heard && c.resp.Stream == nil && len(c.deferred) == 0 {
		c.respondedAt = c.sess.Heard
	}
}

// cachedNow returns the time before a read or a write. Right after a response it reuses the
// handler's reading of the clock.
func (c *conn) cachedNow() time.Time {
	reading := c.respondedAt
	if reading == 0 {
		reading = metrics.Now()
	}
	c.respondedAt = 0
	return metrics.Time(reading)
}

// releaseUnsent ends the leases of responses that the connection took with it.
func (c *conn) releaseUnsent() {
	for i := range c.deferred {
		c.deferred[i].resp.releaseLease()
	}
}

// resetRequest frees memory of answered requests: the client may be silent for long.
func (c *conn) resetRequest() {
	c.resp.Body, c.resp.Stream = nil, nil
	if c.head.pos > largeRead {
		c.req = Request{}
	}
	c.betweenRequests = true
	c.claim.slot.markRequestReceived()
}

// queueResponse queues the handler's response, after those that are not finished.
func (c *conn) queueResponse() error {
	a := c.requestTraits()
	if c.resp.Later == nil && len(c.deferred) == 0 {
		return c.writeResponse(&c.resp, a)
	}
	c.deferred = append(c.deferred, deferredResponse{c.resp, a})
	c.deferredBytes += c.resp.Size() + c.resp.Retained
	urgent := c.resp.Close || c.resp.Lease != nil // the next request might wait for that lease
	c.resp = Response{}                           // the queued one keeps its storage
	if !urgent && len(c.deferred) < maxDeferred && c.deferredBytes < maxDeferredBytes {
		return nil
	}
	return c.drainDeferred()
}

// drainDeferred finishes the queued responses in order. It sends the ready ones before it waits,
// since the wait may be long.
func (c *conn) drainDeferred() error {
	if len(c.deferred) == 0 {
		return nil
	}
	if err := c.flushOutput(); err != nil {
		return err
	}
	for i := range c.deferred {
		d := &c.deferred[i]
		if later := d.resp.Later; later != nil {
			c.sess.Away()
			later(&d.resp)
			if !c.sess.Back() {
				return errEvicted
			}
		}
		if err := c.writeResponse(&d.resp, d.requestTraits); err != nil {
			return err
		}
		*d = deferredResponse{}
	}
	c.deferred, c.deferredBytes = c.deferred[:0], 0
	return nil
}

// writeResponse appends a finished response to the output.
func (c *conn) writeResponse(resp *Response, a requestTraits) error {
	defer resp.releaseLease()
	c.srv.replaceInvalidResponse(resp, c.iface)
	resp.setNodeHeaders(a.attempt)
	if p := c.iface.CORS; p != nil {
		p.addHeaders(a.corsOrigin, resp)
	}
	headOnly := a.isHead || forbidsBody(resp.Status)
	if resp.Block > 0 {
		c.queuePadded(resp, headOnly)
	} else {
		c.out = appendResponse(c.out, resp, true)
	}
	if !headOnly {
		if err := c.writeBody(resp); err != nil {
			return err
		}
	}
	if resp.Close {
		c.lingerAndClose()
		return errClosed
	}
	if len(c.out) >= flushThreshold {
		return c.flushOutput()
	}
	return nil
}

// writeBody appends a small body to the output. A large one is sent without a copy.
func (c *conn) writeBody(resp *Response) error {
	if len(resp.Body) >= flushThreshold {
		return c.writeBodyPart(resp.Body)
	}
	c.out = append(c.out, resp.Body...)
	if resp.Stream != nil {
		return c.streamBody(resp)
	}
	return nil
}

// replaceInvalidResponse replaces a response that must not be sent.
func (s *Server) replaceInvalidResponse(resp *Response, iface *Interface) {
	if err := resp.Check(); err != nil {
		if n, ok := s.invalidResponses.Allow(); ok {
			s.logger().Error("handler made an invalid response", "interface", iface.Name,
				"err", err, "not_logged", n)
		}
		setODataError(resp, 500, "InternalError", err.Error())
	}
}

// readRequest fills c.req with the next request. It sends responses only when the input so far does
// not hold a whole request, so that pipelined requests are answered in one record.
func (c *conn) readRequest() (*requestFault, error) {
	c.head.reset()
	for {
		done, f := c.head.parse(c.buf[c.r:c.w], &c.lim)
		if f != nil {
			return f, nil
		}
		if done {
			break
		}
		if err := c.fillBuffer(); err != nil {
			return nil, err
		}
	}
	if c.head.pos > largeRead {
		if err := c.claim.reserve(c.head.pos); err != nil { // the request gets a copy of the head
			return nil, err
		}
	}
	c.head.fillRequest(c.buf[c.r:c.w], &c.req)
	c.r += c.head.pos
	if c.head.length > int64(c.lim.Body.Bytes) { // rare, so most requests look up no path
		if limit := c.lim.bodyLimit(&c.req); c.head.length > int64(limit.Bytes) {
			return bodyTooLarge(limit), nil
		}
	}
	if c.head.expectsContinue {
		if err := c.sendContinue(); err != nil {
			return nil, err
		}
	}
	switch {
	case c.head.chunked:
		return c.readChunked()
	case c.head.length > 0:
		return nil, c.readBody(int(c.head.length))
	}
	return nil, nil
}

// sendContinue tells a client that waits for it to send the body. The 100 leaves before the next
// read, after the responses to earlier requests.
func (c *conn) sendContinue() error {
	// the client did not wait, or there is nothing to wait for
	if c.r < c.w || !c.head.chunked && c.head.length <= 0 {
		return nil
	}
	if err := c.drainDeferred(); err != nil {
		return err
	}
	c.out = append(c.out, "HTTP/1.1 100 Continue\r\n\r\n"...)
	return nil
}

// fillBuffer reads more input into the buffer, and makes space first.
func (c *conn) fillBuffer() error {
	if c.r > 0 {
		copy(c.buf, c.buf[c.r:c.w])
		c.w -= c.r
		c.r = 0
	}
	if size := c.nextBufferSize(); size != len(c.buf) {
		if err := c.reserveBuffer(size); err != nil {
			return err
		}
		other := make([]byte, size)
		copy(other, c.buf[:c.w])
		c.buf = other
	}
	n, err := c.flushAndRead(c.buf[c.w:])
	c.lastReadLen = n
	c.lastReadStart = c.w
	c.w += n
	return err
}

// nextBufferSize returns the best size of the buffer for the next read. A connection with little
// traffic keeps a small one. With a large one, the responses to many pipelined requests leave
// together.
func (c *conn) nextBufferSize() int {
	size := len(c.buf)
	switch {
	case size > largeRead && c.w <= largeRead-minRead:
		return largeRead // the large request was answered
	case size-c.w < minRead:
		return 2 * size
	case c.w > 0:
		return size
	case c.lastReadLen > size*3/4 && size < largeRead:
		return 2 * size
	case c.lastReadLen < size/4 && size > readBufferSize:
		return size / 2
	}
	return size
}

// flushAndRead finishes and sends the responses that are due, then reads once.
func (c *conn) flushAndRead(p []byte) (int, error) {
	if err := c.drainDeferred(); err != nil {
		return 0, err
	}
	if err := c.flushOutput(); err != nil {
		return 0, err
	}
	now := c.cachedNow()
	if c.iface.Idle > 0 &&
		now.Sub(c.readDeadlineSetAt) >= min(deadlineResetInterval, c.iface.Idle/8) {
		if err := c.nc.SetReadDeadline(now.Add(c.iface.Idle)); err != nil {
			return 0, err
		}
		c.readDeadlineSetAt = now
	}
	if c.betweenRequests || c.sess.registered {
		c.betweenRequests, c.waitingSince = false, now
	}
	// an unknown client that sends a request byte by byte counts as waiting all the time
	c.claim.slot.markReading(c.waitingSince)
	n, err := c.nc.Read(p)
	c.sess.Answered, c.sess.Heard = c.sess.Heard, metrics.Now()
	if !c.claim.slot.resumeRunning() {
		return 0, errEvicted
	}
	if n > 0 {
		err = nil // an error comes again with the next read
	}
	return n, err
}

// flushOutput sends all finished responses.
func (c *conn) flushOutput() error {
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.writeToSocket(c.out)
	if cap(c.out) > maxRetainedBufferSize {
		c.out = make([]byte, 0, writeBufferSize)
	}
	c.out = c.out[:0]
	return err
}

// writeToSocket writes to the client, for as long as that keeps reading.
func (c *conn) writeToSocket(p []byte) (int, error) { return writeInPieces(p, c.writePiece) }

// writeInPieces lets write give each piece of p a deadline of its own.
func writeInPieces(p []byte, write func([]byte) (int, error)) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = write(p[written:min(written+writePieceBytes, len(p))])
		written += n
	}
	return written, err
}

func (c *conn) writePiece(p []byte) (int, error) {
	now := c.cachedNow()
	if now.Sub(c.writeDeadlineSetAt) >= deadlineResetInterval {
		if err := c.nc.SetWriteDeadline(now.Add(writeTimeout)); err != nil {
			return 0, err
		}
		c.writeDeadlineSetAt = now
	}
	c.claim.slot.markResponding(now)
	n, err := c.nc.Write(p)
	if !c.claim.slot.resumeRunning() {
		return n, errEvicted
	}
	return n, err
}

// rejectRequest answers input that cannot be a request, and ends the connection.
func (c *conn) rejectRequest(f *requestFault) {
	f.incrementCounter(&c.iface.counters)
	if f.kind == faultParsing {
		c.resp.Reset()
		c.resp.Status = 400
		c.resp.Set("content-type", "text/plain")
		chunk, at := c.offendingBlock(f.offset)
		c.resp.Body = f.formatParseError(chunk, at)
	} else {
		f.fillResponse(&c.resp)
		c.srv.refuseBody(f, &c.req, &c.resp)
		c.resp.announceClose()
	}
	c.resp.NotExecuted = f.kind != faultParsing // such bytes may be the rest of a request that ran
	var traits requestTraits
	if f.kind == faultBody { // other refusals have no parsed request
		traits = c.requestTraits()
	}
	c.resp.setNodeHeaders(traits.attempt)
	if p := c.iface.CORS; p != nil && f.kind == faultBody {
		p.addHeaders(traits.corsOrigin, &c.resp)
	}
	c.out = appendResponse(c.out, &c.resp, false)
	c.lingerAndClose()
}

// offendingBlock returns the block of input that holds the byte at offset at of the message, and
// the byte's offset in it.
func (c *conn) offendingBlock(at int) ([]byte, int) {
	pos := min(c.r+at, c.w)
	from := min(c.lastReadStart, pos)
	if overCap := pos - from; overCap > blockSize {
		from += (overCap - 1) / blockSize * blockSize
	}
	return c.buf[from:min(from+blockSize, c.w)], pos - from
}

// lingerAndClose writes the last response and closes so that the client can read it: it ends the
// output first, then discards input for a while.
func (c *conn) lingerAndClose() {
	if c.flushOutput() != nil {
		return
	}
	var err error
	switch nc := c.nc.(type) {
	case *tls.Conn:
		err = nc.CloseWrite()
	case *net.TCPConn:
		err = nc.CloseWrite()
	}
	if err != nil || c.nc.SetReadDeadline(time.Now().Add(lingerTimeout)) != nil {
		return
	}
	for total := 0; total < maxLingerBytes; {
		n, err := c.nc.Read(c.buf)
		if err != nil {
			return
		}
		total += n
	}
}
