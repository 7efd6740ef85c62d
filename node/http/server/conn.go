package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"concordat/node/metrics"
)

// conn is one HTTP/1.1 connection. All fields belong to its goroutine.
type conn struct {
	srv   *Server
	iface *Interface
	nc    net.Conn // *tls.Conn or the plain socket
	sess  *Session
	lim   Limits

	buf   []byte // input; buf[r:w] is not consumed yet
	r, w  int
	block int // offset in buf of the latest read
	got   int // length of the latest read
	out   []byte

	head     head
	req      Request
	resp     Response
	deferred []deferred // answers that are not finished, and all after them
	held     int        // their bytes

	claim claim     // of the request that is being read or answered
	extra int       // claimed for buf
	idle  bool      // the connection has not waited for the next request yet
	since time.Time // when it began to wait

	readArmed, writeArmed time.Time
	// answered is the handler's reading of the clock at the end of its latest answer; 0 if it made
	// none, or if the goroutine may have waited since.
	answered time.Duration
}

const (
	// how long input is discarded after a final answer, so that the client can read it
	lingerTime  = time.Second
	lingerBytes = 8 << 20
	// CCF parses its input in blocks of this size and quotes the block with the error
	blockSize  = 4096
	rearmEvery = time.Second
)

// deferred is a response in the order of requests. Its Later may still have to run.
type deferred struct {
	resp Response
	asked
}

// asked has the parts of a request that matter when its answer is sent.
type asked struct {
	head bool   // a HEAD request
	page string // see CORS
}

func (c *conn) asked() asked {
	a := asked{head: c.req.Method == "HEAD"}
	if p := c.iface.CORS; p != nil {
		a.page = p.page(c.req.Method, c.req.Get("origin"), c.req.Get(requestMethod))
	}
	return a
}

// Reasons to end the loop.
var (
	errClosed  = errors.New("connection closed by the answer")
	errYielded = errors.New("connection closed to make room for another one")
)

// serve runs requests until the connection ends.
func (c *conn) serve(ctx context.Context) {
	defer c.releaseUnsent()
	for {
		f, err := c.read()
		if errors.Is(err, errFull) {
			f = full()
		}
		if f != nil {
			if c.settle() == nil {
				c.refuse(f)
			}
			return
		}
		if err != nil {
			c.flushNow() // the connection ends either way
			return
		}
		c.resp.Reset()
		c.handle(ctx)
		c.claim.release() // the client may never read the answer
		c.req.Body = nil
		last := c.head.last()
		c.resp.Close = c.resp.Close || last
		if c.answer() != nil {
			return
		}
		if last { // Later replaced the answer by one that ends the connection
			c.finish()
			return
		}
		c.forget()
	}
}

// handle runs the handler.
func (c *conn) handle(ctx context.Context) {
	heard := c.sess.Heard
	c.answered = 0
	c.srv.cfg.Handler(ctx, c.sess, &c.req, &c.resp)
	if c.sess.Heard != heard && c.resp.Stream == nil && len(c.deferred) == 0 {
		c.answered = c.sess.Heard
	}
}

// now returns the time before a read or a write. Right after an answer that costs no reading.
func (c *conn) now() time.Time {
	reading := c.answered
	if reading == 0 {
		reading = metrics.Now()
	}
	c.answered = 0
	return metrics.Time(reading)
}

// releaseUnsent ends the leases of responses that the connection took with it.
func (c *conn) releaseUnsent() {
	for i := range c.deferred {
		c.deferred[i].resp.release()
	}
}

// forget frees memory of answered requests: the client may be silent for long.
func (c *conn) forget() {
	c.resp.Body, c.resp.Stream = nil, nil
	if c.head.pos > largeRead {
		c.req = Request{}
	}
	c.idle = true
	c.claim.place.Heard()
}

// answer queues the handler's response, after those that are not finished.
func (c *conn) answer() error {
	a := c.asked()
	if c.resp.Later == nil && len(c.deferred) == 0 {
		return c.write(&c.resp, a)
	}
	c.deferred = append(c.deferred, deferred{c.resp, a})
	c.held += c.resp.Size()
	urgent := c.resp.Close || c.resp.Lease != nil // the next request might wait for that lease
	c.resp = Response{}                           // the queued one keeps its storage
	if !urgent && len(c.deferred) < maxDeferred && c.held < maxHeld {
		return nil
	}
	return c.settle()
}

// settle finishes the queued responses in order. It sends the ready ones before it waits, since the
// wait may be long.
func (c *conn) settle() error {
	if len(c.deferred) == 0 {
		return nil
	}
	if err := c.flushNow(); err != nil {
		return err
	}
	for i := range c.deferred {
		d := &c.deferred[i]
		if later := d.resp.Later; later != nil {
			c.sess.Away()
			later(&d.resp)
			if !c.sess.Back() {
				return errYielded
			}
		}
		if err := c.write(&d.resp, d.asked); err != nil {
			return err
		}
		*d = deferred{}
	}
	c.deferred, c.held = c.deferred[:0], 0
	return nil
}

// write appends a finished response to the output.
func (c *conn) write(resp *Response, a asked) error {
	defer resp.release()
	c.guard(resp)
	if p := c.iface.CORS; p != nil {
		p.mark(a.page, resp)
	}
	headOnly := a.head || bodiless(resp.Status)
	c.out = appendResponse(c.out, resp, true)
	if !headOnly {
		if err := c.writeBody(resp); err != nil {
			return err
		}
	}
	if resp.Close {
		c.finish()
		return errClosed
	}
	if len(c.out) >= flushAt {
		return c.flushNow()
	}
	return nil
}

// writeBody appends a small body to the output. A large one is sent without a copy.
func (c *conn) writeBody(resp *Response) error {
	if len(resp.Body) >= flushAt {
		return c.sendPart(resp.Body)
	}
	c.out = append(c.out, resp.Body...)
	if resp.Stream != nil {
		return c.stream(resp)
	}
	return nil
}

// guard replaces a response that must not be sent.
func (c *conn) guard(resp *Response) {
	if err := resp.Check(); err != nil {
		c.srv.log().Error("handler made an invalid response", "interface", c.iface.Name, "err", err)
		odata(resp, 500, "InternalError", err.Error())
	}
}

// read fills c.req with the next request. It sends responses only when the input so far does not
// hold a whole request, so that pipelined requests are answered in one record.
func (c *conn) read() (*fault, error) {
	c.head.reset()
	for {
		done, f := c.head.parse(c.buf[c.r:c.w], &c.lim)
		if f != nil {
			return f, nil
		}
		if done {
			break
		}
		if err := c.fill(); err != nil {
			return nil, err
		}
	}
	if c.head.pos > largeRead {
		if err := c.claim.take(c.head.pos); err != nil { // the request gets a copy of the head
			return nil, err
		}
	}
	c.head.request(c.buf[c.r:c.w], &c.req)
	c.r += c.head.pos
	if c.head.length > int64(c.lim.Body.Bytes) {
		return bodyTooLarge(&c.lim), nil
	}
	if c.head.continues {
		if err := c.proceed(); err != nil {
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

// proceed tells a client that waits for it to send the body. The 100 leaves before the next read,
// after the answers to earlier requests.
func (c *conn) proceed() error {
	// the client did not wait, or there is nothing to wait for
	if c.r < c.w || !c.head.chunked && c.head.length <= 0 {
		return nil
	}
	if err := c.settle(); err != nil {
		return err
	}
	c.out = append(c.out, "HTTP/1.1 100 Continue\r\n\r\n"...)
	return nil
}

// fill reads more input into the buffer, and makes space first.
func (c *conn) fill() error {
	if c.r > 0 {
		copy(c.buf, c.buf[c.r:c.w])
		c.w -= c.r
		c.r = 0
	}
	if size := c.room(); size != len(c.buf) {
		if err := c.claimBuffer(size); err != nil {
			return err
		}
		other := make([]byte, size)
		copy(other, c.buf[:c.w])
		c.buf = other
	}
	n, err := c.input(c.buf[c.w:])
	c.got = n
	c.block = c.w
	c.w += n
	return err
}

// room returns the best size of the buffer for the next read. A connection with little traffic
// keeps a small one. With a large one, the answers to many pipelined requests leave together.
func (c *conn) room() int {
	size := len(c.buf)
	switch {
	case size > largeRead && c.w <= largeRead-minRead:
		return largeRead // the large request was answered
	case size-c.w < minRead:
		return 2 * size
	case c.w > 0:
		return size
	case c.got > size*3/4 && size < largeRead:
		return 2 * size
	case c.got < size/4 && size > readBufferSize:
		return size / 2
	}
	return size
}

// input finishes and sends the responses that are due, then reads once.
func (c *conn) input(p []byte) (int, error) {
	if err := c.settle(); err != nil {
		return 0, err
	}
	if err := c.flushNow(); err != nil {
		return 0, err
	}
	now := c.now()
	if c.iface.Idle > 0 && now.Sub(c.readArmed) >= min(rearmEvery, c.iface.Idle/8) {
		if err := c.nc.SetReadDeadline(now.Add(c.iface.Idle)); err != nil {
			return 0, err
		}
		c.readArmed = now
	}
	if c.idle || c.sess.known {
		c.idle, c.since = false, now
	}
	// an unknown client that sends a request byte by byte counts as waiting all the time
	c.claim.place.Wait(c.since)
	n, err := c.nc.Read(p)
	c.sess.Answered, c.sess.Heard = c.sess.Heard, metrics.Now()
	if !c.claim.place.Resume() {
		return 0, errYielded
	}
	if n > 0 {
		err = nil // an error comes again with the next read
	}
	return n, err
}

// flushNow sends all finished answers.
func (c *conn) flushNow() error {
	if len(c.out) == 0 {
		return nil
	}
	_, err := c.send(c.out)
	if cap(c.out) > maxRetainedBufferSize {
		c.out = make([]byte, 0, writeBufferSize)
	}
	c.out = c.out[:0]
	return err
}

// send writes to the client, within the time that it has for reading.
func (c *conn) send(p []byte) (int, error) {
	now := c.now()
	if now.Sub(c.writeArmed) >= rearmEvery {
		if err := c.nc.SetWriteDeadline(now.Add(writeTimeout)); err != nil {
			return 0, err
		}
		c.writeArmed = now
	}
	c.claim.place.Send(now)
	n, err := c.nc.Write(p)
	if !c.claim.place.Resume() {
		return n, errYielded
	}
	return n, err
}

// refuse answers input that cannot be a request, and ends the connection.
func (c *conn) refuse(f *fault) {
	f.count(&c.iface.counters)
	if f.kind == faultParsing {
		c.resp.Reset()
		c.resp.Status = 400
		c.resp.Set("content-type", "text/plain")
		chunk, at := c.culprit(f.at)
		c.resp.Body = f.parsingText(chunk, at)
	} else {
		f.fill(&c.resp)
		c.srv.reword(f, c.req.Method, c.req.Target, &c.resp)
	}
	if p := c.iface.CORS; p != nil && f.kind == faultBody { // other refusals have no parsed request
		p.mark(c.asked().page, &c.resp)
	}
	c.out = appendResponse(c.out, &c.resp, false)
	c.finish()
}

// culprit returns the block of input that holds the byte at offset at of the message, and the
// byte's offset in it.
func (c *conn) culprit(at int) ([]byte, int) {
	pos := min(c.r+at, c.w)
	from := min(c.block, pos)
	if over := pos - from; over > blockSize {
		from += (over - 1) / blockSize * blockSize
	}
	return c.buf[from:min(from+blockSize, c.w)], pos - from
}

// finish writes the last answer and closes so that the client can read it: it ends the output
// first, then discards input for a while.
func (c *conn) finish() {
	if c.flushNow() != nil {
		return
	}
	var err error
	switch nc := c.nc.(type) {
	case *tls.Conn:
		err = nc.CloseWrite()
	case *net.TCPConn:
		err = nc.CloseWrite()
	}
	if err != nil || c.nc.SetReadDeadline(time.Now().Add(lingerTime)) != nil {
		return
	}
	for total := 0; total < lingerBytes; {
		n, err := c.nc.Read(c.buf)
		if err != nil {
			return
		}
		total += n
	}
}
