package channel

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

// countingConn counts what reaches the network.
type countingConn struct {
	net.Conn
	writes atomic.Int64
}

func (c *countingConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

func TestWritesAreBatched(t *testing.T) {
	alice, bob := newMember(t), newMember(t)
	var wire *countingConn
	x, y := runHandshake(t, func(nc net.Conn) (*Conn, error) {
		wire = &countingConn{Conn: nc}
		return Dial(context.Background(), wire, alice.config(), "", 1)
	}, bob)
	if x.err != nil || y.err != nil {
		t.Fatal(x.err, y.err)
	}
	for _, c := range []struct{ messages, size, writes int }{
		{1, 10, 1}, {1000, 50, 1}, {1, 1 << 20, 1<<20/writeBuffer + 2},
	} {
		before := wire.writes.Load()
		received := make(chan error, 1)
		go func() { received <- expectMessages(y.conn, c.messages, make([]byte, c.size)) }()
		for range c.messages {
			fixture.Check(t, x.conn.Write(1, make([]byte, c.size)))
		}
		fixture.Check(t, x.conn.Flush())
		fixture.Check(t, <-received)
		if n := int(wire.writes.Load() - before); n > c.writes {
			t.Errorf("%d messages of %d bytes took %d writes, at most %d", c.messages,
				c.size, n, c.writes)
		}
	}
}

// Recorded ledger secrets must stay secret when elliptic curves are broken.
func TestKeysAreHybrid(t *testing.T) {
	dialed, _ := connected(t, newMember(t), newMember(t))
	if got := dialed.tls.ConnectionState().CurveID; got != tls.X25519MLKEM768 {
		t.Fatalf("keys were agreed on by %v", got)
	}
	alice, bob := newMember(t), newMember(t)
	x, _ := runHandshake(t, dialTLS(&tls.Config{
		Certificates: []tls.Certificate{alice.identity.Certificate}, NextProtos: []string{ALPN},
		InsecureSkipVerify: true,
		CurvePreferences:   []tls.CurveID{tls.X25519, tls.CurveP384},
	}), bob)
	if x.err == nil || !strings.Contains(x.err.Error(), "handshake failure") {
		t.Fatalf("a node without the hybrid group: %v", x.err)
	}
}

func TestBothDirectionsAtOnce(t *testing.T) {
	dialed, accepted := connected(t, newMember(t), newMember(t))
	done := make(chan error, 2)
	for _, side := range []*Conn{dialed, accepted} {
		go func() { done <- expectMessages(side, 200, pattern(5000)) }()
	}
	for range 200 {
		for _, side := range []*Conn{dialed, accepted} {
			fixture.Check(t, side.Write(7, pattern(5000)))
			fixture.Check(t, side.Flush())
		}
	}
	for range 2 {
		fixture.NoError(t, <-done)
	}
}

func TestAStalledWriteEnds(t *testing.T) {
	dialed, _ := connected(t, newMember(t), newMember(t))
	dialed.SetWriteTimeout(50 * time.Millisecond)
	for range 1000 { // the other side does not read, so buffers fill up
		if err := dialed.Write(1, make([]byte, 1<<20)); err != nil {
			return
		}
		if err := dialed.Flush(); err != nil {
			return
		}
	}
	t.Error("a gigabyte went to somebody who does not read")
}

func TestReservedKindsAreNotSent(t *testing.T) {
	dialed, _ := connected(t, newMember(t), newMember(t))
	for _, kind := range []byte{0, MaxKind + 1, kindHello, 1 | moreFrames, 1 | fromListener} {
		fixture.Fails(t, dialed.Write(kind, nil), "", "kind", kind, "was sent")
	}
	fixture.Fails(t, dialed.Write(1, make([]byte, MaxMessage+1)),
		"", "a message above the limit was sent")
}

func TestGateBoundsHandshakes(t *testing.T) {
	g := NewHandshakeLimiter(3, 2)
	from := func(host string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(host), Port: 1} }
	first, ok := g.TryAcquire(from("10.0.0.1"))
	if !ok {
		t.Fatal("the first was turned away")
	}
	for i, c := range []struct {
		host string
		ok   bool
	}{{"10.0.0.1", true}, {"10.0.0.1", false}, {"10.0.0.2", true}, {"10.0.0.3", false}} {
		if _, ok := g.TryAcquire(from(c.host)); ok != c.ok {
			t.Errorf("%d: a connection from %s: %v", i, c.host, ok)
		}
	}
	first()
	first() // once is enough
	if _, ok := g.TryAcquire(from("10.0.0.3")); !ok {
		t.Error("a place that was left is not given again")
	}
	if _, ok := g.TryAcquire(from("10.0.0.1")); ok {
		t.Error("a place was given twice")
	}
}

// expectMessages reads a number of messages, which must all be the same.
func expectMessages(c *Conn, count int, want []byte) error {
	for range count {
		if _, got, err := c.Read(); err != nil || !bytes.Equal(got, want) {
			return cmp.Or(err, io.ErrShortBuffer)
		}
	}
	return nil
}

func TestAWriteEndsOnSilenceAndNotOnItsLength(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		b := newBufferedConn(near, 10*time.Second)
		fixture.Check(t, b.finishHandshake())
		go func() { // a kilobyte every seven seconds, and then nothing
			for range writeBuffer >> 10 {
				time.Sleep(7 * time.Second)
				_, _ = io.ReadFull(far, make([]byte, 1<<10))
			}
		}()
		fixture.Must(b.Write(make([]byte, writeBuffer)))(t)
		began := time.Now()
		_, err := b.Write(make([]byte, writeBuffer))
		fixture.Equal(t, errors.Is(err, os.ErrDeadlineExceeded), true, err)
		fixture.Equal(t, time.Since(began), 10*time.Second)
	})
}

func TestBytesAreReportedBeforeTheirMessageIsComplete(t *testing.T) {
	dialed, accepted := connected(t, newMember(t), newMember(t))
	var received atomic.Int64
	accepted.OnReceive(func(n int) { received.Add(int64(n)) })
	ended := make(chan error)
	go func() {
		_, _, err := accepted.Read()
		ended <- err
	}()
	fixture.Check(t, dialed.Write(1, make([]byte, writeBuffer*3/2))) // its end is never flushed
	fixture.Eventually(t, "bytes are reported", func() bool { return received.Load() >= writeBuffer })
	fixture.Check(t, dialed.Close())
	fixture.Equal(t, <-ended != nil, true)
}
