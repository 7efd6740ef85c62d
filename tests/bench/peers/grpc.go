package peers

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// grpcConn is one HTTP/2 connection with unary calls of one method, one at a time. The clients of
// such servers cost several times as much. On shared cores that would count against the server.
type grpcConn struct {
	// Method is "/package.Service/Method"; Header is sent with every call.
	Method string
	Header []hpack.HeaderField
	// Next returns the next request, a protobuf message.
	Next func() []byte
	// Message is the last response.
	Message []byte

	conn   net.Conn
	out    *bufio.Writer
	frames *http2.Framer
	head   bytes.Buffer
	pack   *hpack.Encoder
	stream uint32
	// The server takes so many more bytes on the connection and on the open stream, and so many on
	// a new stream.
	connWindow, streamWindow, initialWindow int
}

// The defaults of HTTP/2.
const (
	defaultWindow = 65_535
	maxFrameSize  = 16_384
)

// grpcWindow is more than a server sends in any run.
const grpcWindow = 1 << 30

// newGRPC begins HTTP/2 on a connection. A TLS connection has negotiated it.
func newGRPC(c net.Conn) (*grpcConn, error) {
	g := &grpcConn{
		conn: c, out: bufio.NewWriter(c), stream: 1, connWindow: defaultWindow,
		initialWindow: defaultWindow,
	}
	g.frames = http2.NewFramer(g.out, bufio.NewReaderSize(c, 16<<10))
	g.frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	g.pack = hpack.NewEncoder(&g.head)
	if _, err := g.out.WriteString(http2.ClientPreface); err != nil {
		return nil, err
	}
	err := errors.Join(g.frames.WriteSettings(),
		g.frames.WriteWindowUpdate(0, grpcWindow), g.out.Flush())
	return g, err
}

// Send implements load.Caller.
func (g *grpcConn) Send() error {
	g.head.Reset()
	for _, f := range append([]hpack.HeaderField{
		{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "https"}, {Name: ":path", Value: g.Method}, {Name: ":authority", Value: "127.0.0.1"},
		{Name: "content-type", Value: "application/grpc"}, {Name: "te", Value: "trailers"},
	}, g.Header...) {
		if err := g.pack.WriteField(f); err != nil {
			return err
		}
	}
	if err := g.frames.WriteHeaders(http2.HeadersFrameParam{
		StreamID: g.stream, BlockFragment: g.head.Bytes(), EndHeaders: true,
	}); err != nil {
		return err
	}
	msg := g.Next()
	// not compressed, length
	data := binary.BigEndian.AppendUint32(make([]byte, 1, 5+len(msg)), uint32(len(msg)))
	err := g.writeData(append(data, msg...))
	g.stream += 2
	return err
}

// writeData sends the body of a call, as fast as the server's windows allow.
func (g *grpcConn) writeData(data []byte) error {
	for g.streamWindow = g.initialWindow; len(data) > 0; {
		n := min(len(data), maxFrameSize, g.connWindow, g.streamWindow)
		if n <= 0 {
			if err := g.awaitControlFrame(); err != nil {
				return err
			}
			continue
		}
		if err := g.frames.WriteData(g.stream, n == len(data), data[:n]); err != nil {
			return err
		}
		data, g.connWindow, g.streamWindow = data[n:], g.connWindow-n, g.streamWindow-n
	}
	return nil
}

func (g *grpcConn) awaitControlFrame() error {
	if err := g.out.Flush(); err != nil {
		return err
	}
	f, err := g.frames.ReadFrame()
	if err != nil {
		return err
	}
	return g.handleControlFrame(f)
}

// handleControlFrame handles a frame that is no part of a response.
func (g *grpcConn) handleControlFrame(f http2.Frame) error {
	switch f := f.(type) {
	case *http2.WindowUpdateFrame:
		switch f.StreamID {
		case 0:
			g.connWindow += int(f.Increment)
		case g.stream:
			g.streamWindow += int(f.Increment)
		}
	case *http2.SettingsFrame:
		if size, ok := f.Value(http2.SettingInitialWindowSize); ok {
			g.streamWindow += int(size) - g.initialWindow
			g.initialWindow = int(size)
		}
		if !f.IsAck() {
			return errors.Join(g.frames.WriteSettingsAck(), g.out.Flush())
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			return errors.Join(g.frames.WritePing(true, f.Data), g.out.Flush())
		}
	case *http2.RSTStreamFrame, *http2.GoAwayFrame, *http2.MetaHeadersFrame:
		return fmt.Errorf("the server ended the call: %v", f)
	}
	return nil
}

// Flush implements load.Caller.
func (g *grpcConn) Flush() error { return g.out.Flush() }

// Close implements load.Caller.
func (g *grpcConn) Close() error { return g.conn.Close() }

// Receive implements load.Caller. Status 8, RESOURCE_EXHAUSTED, and 14, UNAVAILABLE, are refusals.
func (g *grpcConn) Receive() (refused bool, err error) {
	g.Message = g.Message[:0]
	for {
		f, err := g.frames.ReadFrame()
		if err != nil {
			return false, err
		}
		switch f := f.(type) {
		case *http2.DataFrame:
			g.Message = append(g.Message, f.Data()...)
		case *http2.MetaHeadersFrame:
			if f.StreamEnded() {
				return g.parseTrailer(f)
			}
		default:
			err = g.handleControlFrame(f)
		}
		if err != nil {
			return false, err
		}
	}
}

// parseTrailer reads the result from the trailer of a response.
func (g *grpcConn) parseTrailer(f *http2.MetaHeadersFrame) (refused bool, err error) {
	if len(g.Message) >= 5 {
		g.Message = g.Message[5:]
	}
	var code, text string
	for _, h := range f.Fields {
		switch h.Name {
		case "grpc-status":
			code = h.Value
		case "grpc-message":
			text = h.Value
		}
	}
	switch code {
	case "0":
		return false, nil
	case "8", "14":
		return true, nil
	}
	return false, fmt.Errorf("the server answered status %s: %s", code, text)
}

// appendField appends a protobuf field of bytes; its number is below 16.
func appendField(b []byte, number byte, value []byte) []byte {
	b = binary.AppendUvarint(append(b, number<<3|2), uint64(len(value)))
	return append(b, value...)
}
