package dial

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/base/silence"
	"concordat/tests/fixture"
)

// network has one name, and runs in virtual time. Addresses that end in .1 or :1 answer, those with
// .2 refuse, and all others are silent.
type network struct {
	mu    sync.Mutex
	addrs string        // of the name, with blanks between
	delay time.Duration // of each answer
	// dropsIPv6: the name server ignores those questions, and the resolver gives up after 10 s.
	dropsIPv6 bool
	err       error
}

func (n *network) set(change func()) {
	time.Sleep(lookupTimeout + freshFor)
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

func (n *network) resolve(ctx context.Context, family, _ string) (list []netip.Addr, err error) {
	n.mu.Lock()
	addrs, delay, err := n.addrs, n.delay, n.err
	if n.dropsIPv6 && family != "ip4" {
		delay = 10 * time.Second
	}
	n.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for text := range strings.FieldsSeq(addrs) {
		if a := netip.MustParseAddr(text); family == "ip" || a.Is4() == (family == "ip4") {
			list = append(list, a)
		}
	}
	return list, err
}

// fakeConn is a connection whose server sends without end.
type fakeConn struct {
	net.Conn
	address string
}

func (c fakeConn) Read(p []byte) (int, error) { return copy(p, c.address), nil }
func (c fakeConn) Close() error               { return nil }

func connect(ctx context.Context, _, address string) (net.Conn, error) {
	switch host, _, _ := net.SplitHostPort(address); {
	case strings.HasSuffix(host, ".1"), strings.HasSuffix(host, ":1"):
		return fakeConn{address: host}, nil
	case strings.HasSuffix(host, ".2"):
		return nil, syscall.ECONNREFUSED
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func inNetwork(t *testing.T, n *network, test func(*testing.T, Dialer)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, Dialer{
			names: &nameCache{resolve: n.resolve, names: map[string]*name{}}, connect: connect,
		})
		time.Sleep(lookupTimeout)
	})
}

// reach dials with a deadline of two seconds, and says which address it has reached, and when.
func reach(d Dialer) string {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	began, text := time.Now(), make([]byte, 64)
	conn, err := d.DialContext(ctx, "tcp", "bank.test:443")
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	size, _ := conn.Read(text)
	return fmt.Sprint(string(text[:size]), " after ", time.Since(began))
}

const noAnswer = `dial tcp: the name "bank.test" cannot be resolved (the name server does not answer): check that name, and this machine's name servers`

func TestASlowLookupOutlivesItsCaller(t *testing.T) {
	n := &network{addrs: "192.0.2.1", delay: 2500 * time.Millisecond}
	inNetwork(t, n, func(t *testing.T, d Dialer) {
		fixture.Equal(t, reach(d), noAnswer)
		fixture.Equal(t, reach(d), "192.0.2.1 after 500ms")
		n.set(func() { n.addrs = "198.51.100.1" })
		fixture.Equal(t, reach(d), "192.0.2.1 after 250ms")
		time.Sleep(n.delay)
		fixture.Equal(t, reach(d), "198.51.100.1 after 0s")
	})
}

func TestALookupIsNoSilence(t *testing.T) {
	inNetwork(t, &network{addrs: "192.0.2.1", delay: 20 * time.Second}, func(t *testing.T, d Dialer) {
		ctx, timer := silence.WithTimeout(t.Context(), time.Second)
		defer timer.Stop()
		fixture.Must(d.DialContext(ctx, "tcp", "bank.test:443"))(t)
	})
}

func TestTheLastAnswerOutlastsFailures(t *testing.T) {
	n := &network{addrs: "192.0.2.1"}
	inNetwork(t, n, func(t *testing.T, d Dialer) {
		fixture.Equal(t, reach(d), "192.0.2.1 after 0s")
		n.set(func() { n.err = &net.DNSError{Err: "server misbehaving"} })
		fixture.Equal(t, reach(d), "192.0.2.1 after 0s")
		n.set(func() { n.delay = time.Hour })
		fixture.Equal(t, reach(d), "192.0.2.1 after 250ms")
		n.set(func() { n.addrs, n.delay, n.err = "198.51.100.1", 0, nil })
		fixture.Equal(t, reach(d), "198.51.100.1 after 0s")
	})
}

func TestAHostThatHasMovedIsFoundByTheSameCall(t *testing.T) {
	n := &network{addrs: "192.0.2.2"}
	inNetwork(t, n, func(t *testing.T, d Dialer) {
		fixture.Equal(t, reach(d), "connection refused")
		n.set(func() { n.addrs, n.delay = "192.0.2.1", time.Second })
		fixture.Equal(t, reach(d), "192.0.2.1 after 1s")
	})
}

func TestANameServerThatDropsOneFamily(t *testing.T) {
	inNetwork(t, &network{addrs: "192.0.2.1", dropsIPv6: true}, func(t *testing.T, d Dialer) {
		fixture.Equal(t, reach(d), "192.0.2.1 after 250ms")
	})
}

func TestDeadAddressesCostOneDelayEachAndOnlyOnce(t *testing.T) {
	for addrs, want := range map[string]string{
		"192.0.2.2 192.0.2.1":                           "0s",
		"192.0.2.3 192.0.2.1":                           "250ms",
		"192.0.2.3 192.0.2.4 192.0.2.1":                 "500ms",
		"2001:db8::3 2001:db8::4 2001:db8::5 192.0.2.1": "250ms",
	} {
		inNetwork(t, &network{addrs: addrs}, func(t *testing.T, d Dialer) {
			fixture.Equal(t, reach(d), "192.0.2.1 after "+want, addrs)
			fixture.Equal(t, reach(d), "192.0.2.1 after 0s", addrs)
		})
	}
}

func TestTheNextCallGoesOnWhereADeadlineHasStopped(t *testing.T) {
	n := &network{}
	for i := range 12 {
		n.addrs += fmt.Sprintf("192.0.2.%d0 ", i+1)
	}
	n.addrs += "192.0.2.1"
	inNetwork(t, n, func(t *testing.T, d Dialer) {
		fixture.Equal(t, reach(d), "dial tcp: context deadline exceeded")
		fixture.Contains(t, reach(d), "192.0.2.1 after")
	})
}

func TestAnAddressThatAcceptsAndStaysSilentIsTriedLast(t *testing.T) {
	inNetwork(t, &network{addrs: "192.0.2.1 198.51.100.1"}, func(t *testing.T, d Dialer) {
		fixture.Check(t, fixture.Must(d.Dial("tcp", "bank.test:443"))(t).Close())
		fixture.Equal(t, reach(d), "198.51.100.1 after 0s")
		fixture.Equal(t, reach(d), "198.51.100.1 after 0s")
	})
}

func TestAnUnknownNameIsReportedAsThat(t *testing.T) {
	n := &network{err: &net.DNSError{Err: "no such host", IsNotFound: true}}
	inNetwork(t, n, func(t *testing.T, d Dialer) {
		_, err := d.Dial("tcp", "bank.test:443")
		fixture.Contains(t, err.Error(), `the name "bank.test" cannot be resolved (no such host)`)
		op, _ := errors.AsType[*net.OpError](err)
		fixture.Equal(t, op.Op, "dial")
	})
}

func TestTheNumberOfNamesIsBounded(t *testing.T) {
	inNetwork(t, &network{addrs: "192.0.2.1"}, func(t *testing.T, d Dialer) {
		for i := range 2 * maxNames {
			fixture.Must(d.Dial("tcp", fmt.Sprintf("host%d.test:443", i)))(t)
		}
		fixture.Equal(t, len(d.names.names), maxNames)
	})
}
