package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"concordat/tests/fixture"
)

const testBlock = 1024

var paddedSizes = []int{0, 1, 700, 950, 5000, 70_000}

// paddedAnswer has as many bytes as the path says.
func paddedAnswer(_ context.Context, _ *Session, req *Request, resp *Response) {
	n, _ := strconv.Atoi(req.Target[1:])
	if resp.Block, resp.Body = testBlock, bytes.Repeat([]byte("b"), n); n == 0 {
		resp.Status = http.StatusNoContent
	}
}

func TestResponsesFillWholeBlocks(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), paddedAnswer)
	for _, method := range []string{"GET", "HEAD"} {
		for _, n := range paddedSizes {
			c := send(t, addr, fmt.Sprintf("%s /%d HTTP/1.1\r\nconnection: close\r\n\r\n", method, n))
			wire := fixture.Must(io.ReadAll(c.r))(t)
			fixture.Contains(t, wire, "HTTP/1.1 20")
			fixture.Equal(t, len(wire)%testBlock, 0, method, n)
		}
	}
}

func TestClientsReadPaddedResponses(t *testing.T) {
	for _, isHTTP2 := range []bool{false, true} {
		iface := nodeInterface()
		iface.HTTP2 = isHTTP2
		_, addr := serveOn(t, iface, paddedAnswer)
		c := &http.Client{Transport: &http.Transport{
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: isHTTP2,
		}}
		defer c.CloseIdleConnections()
		for _, n := range paddedSizes {
			r := fixture.Must(c.Get(fmt.Sprint("https://", addr, "/", n)))(t)
			fixture.Equal(t, string(fixture.Must(io.ReadAll(r.Body))(t)), strings.Repeat("b", n))
			fixture.Contains(t, r.Header.Get(HeaderPadding)+r.Trailer.Get(HeaderPadding), "0")
			fixture.Check(t, r.Body.Close())
		}
	}
}

// writeLog keeps each write, as TLS would make records of it.
type writeLog struct {
	net.Conn
	writes [][]byte
}

func (l *writeLog) Write(b []byte) (int, error) {
	l.writes = append(l.writes, bytes.Clone(b))
	return len(b), nil
}

func responseFrames(t *testing.T, body int, ends bool) []byte {
	var frames bytes.Buffer
	f := http2.NewFramer(&frames, nil)
	const status200 = 0x88
	fixture.Check(t, f.WriteHeaders(http2.HeadersFrameParam{
		StreamID: 1, BlockFragment: []byte{status200}, EndStream: body == 0,
	}))
	fixture.Check(t, f.WriteContinuation(1, true, nil))
	if body > 0 {
		fixture.Check(t, f.WritePing(true, [8]byte{}))
		fixture.Check(t, f.WriteData(1, ends, make([]byte, body)))
	}
	return frames.Bytes()
}

func TestFramesLeaveInWholeBlocksHoweverTheyAreCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, n := range paddedSizes {
			for _, cut := range []int{1, 7, 4096} {
				log := &writeLog{}
				p := &framePadder{Conn: log}
				p.block.Store(testBlock)
				for part := range slices.Chunk(responseFrames(t, n, true), cut) {
					fixture.Must(p.Write(part))(t)
				}
				for _, w := range log.writes {
					fixture.Equal(t, len(w)%testBlock, 0, n, cut)
				}
				f := http2.NewFramer(nil, bytes.NewReader(bytes.Join(log.writes, nil)))
				f.ReadMetaHeaders = hpack.NewDecoder(0, nil)
				for ended := false; !ended; {
					headers, ok := fixture.Must(f.ReadFrame())(t, n, cut).(*http2.MetaHeadersFrame)
					ended = ok && headers.StreamEnded()
				}
			}
		}
	})
}

func TestAResponseThatPausesIsNotHeldBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, frames := &writeLog{}, responseFrames(t, 10, false)
		p := &framePadder{Conn: log}
		p.block.Store(testBlock)
		fixture.Must(p.Write(frames))(t)
		time.Sleep(holdTimeout)
		synctest.Wait()
		fixture.DeepEqual(t, log.writes, [][]byte{frames})
	})
}
