package peer

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus/channel"
	"concordat/tests/fixture"
)

// path is the network between nodes. While it is cut, written data disappears and no data arrives,
// without an error.
type path struct {
	cut     atomic.Bool
	dialled atomic.Int64
}

func (p *path) dial(ctx context.Context, address string) (net.Conn, error) {
	if p.cut.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	nc, err := dialTCP(ctx, address)
	if err != nil {
		return nil, err
	}
	p.dialled.Add(1)
	return &wire{Conn: nc, path: p}, nil
}

// wire is a connection that stays dead once the path was cut while it was used.
type wire struct {
	net.Conn
	path *path
	dead atomic.Bool
}

func (w *wire) swallowed() bool {
	if w.path.cut.Load() {
		w.dead.Store(true)
	}
	return w.dead.Load()
}

func (w *wire) Write(b []byte) (int, error) {
	if w.swallowed() {
		return len(b), nil
	}
	return w.Conn.Write(b)
}

func (w *wire) Read(b []byte) (int, error) {
	for {
		n, err := w.Conn.Read(b)
		if err != nil || !w.swallowed() {
			return n, err
		}
	}
}

// TestAPathThatSwallowsEverything: both ends notice it in the time of a few pings, and use the path
// again as soon as it has healed.
func TestAPathThatSwallowsEverything(t *testing.T) {
	var p path
	var lost atomic.Int64
	quick := func(c *Config) {
		c.Limits.Ping, c.Limits.PingTimeout, c.Limits.Dial = 10*time.Millisecond,
			100*time.Millisecond, 50*time.Millisecond
	}
	a := newNode(t, func(c *Config) {
		quick(c)
		c.Dial = p.dial
		c.Unreachable = func(uint64) { lost.Add(1) }
	})
	b := newNode(t, quick)
	a.knows(b)
	a.talk(b, true)
	a.talk(b, false)
	if n := p.dialled.Load(); n != 2 {
		t.Fatalf("%d connections, want one for each way of sending", n)
	}
	p.cut.Store(true)
	fixture.Eventually(t, "a has given up both connections and says so", func() bool {
		return lost.Load() >= 2 && a.connections() == 0
	})
	fixture.Eventually(t, "b has given up the connection that was pinged", func() bool {
		return b.connections() <= 1
	})
	p.cut.Store(false)
	a.talk(b, true)
	a.talk(b, false)
	fixture.Eventually(t, "old connections are gone", func() bool {
		return a.connections() == 2 && b.connections() == 2
	})
}

func TestQuietConnectionsStayOpen(t *testing.T) {
	var p path
	a := newNode(t, func(c *Config) {
		c.Dial = p.dial
		c.Limits.Ping, c.Limits.PingTimeout = 5*time.Millisecond, 5*time.Second
	})
	var pings atomic.Int64
	b := newNode(t, func(c *Config) {
		c.Limits.Ping, c.Limits.PingTimeout = 200*time.Millisecond, 5*time.Second
		// called repeatedly, which serves as a clock
		c.Admit = func(*channel.Remote) (Level, error) { pings.Add(1); return LevelVoter, nil }
	})
	a.knows(b)
	a.talk(b, true)
	fixture.Eventually(t, "time passes", func() bool { return pings.Load() > 10 })
	if n := p.dialled.Load(); n > 2 {
		t.Errorf("%d connections were made, want 2", n)
	}
}

// Silent connections are dropped in time, so that others can connect.
func TestStrangersCannotExhaustTheListener(t *testing.T) {
	a := newNode(t, nil)
	b := newNode(t, func(c *Config) {
		c.Limits.Handshakes, c.Limits.HandshakesPerHost = 2, 2
		c.Limits.Channel.HandshakeTimeout = 50 * time.Millisecond
	})
	for range 2 {
		c := fixture.Must(net.Dial("tcp", b.address))(t)
		defer func() { _ = c.Close() }()
	}
	fixture.Eventually(t, "the strangers are dropped", func() bool {
		return b.dropped(channel.ReasonTimeout) == 2
	})
	a.knows(b)
	a.talk(b, true)
}

// When a call is given up and nothing came over its mux since it began, the next one gets a new
// mux. Calls that still wait on the old one may.
func TestUnaryCallOnASilentPath(t *testing.T) {
	var p path
	a := newNode(t, func(c *Config) { c.Dial = p.dial })
	started, goOn := make(chan struct{}), make(chan struct{})
	b := hesitating(t, "4 slow", func(context.Context) {
		started <- struct{}{}
		<-goOn
	})
	ask := func(ctx context.Context) error {
		_, err := a.m.CallUnary(ctx, b.at(), KindForward, []byte("4 slow"))
		return err
	}
	first := make(chan error)
	go func() { first <- ask(t.Context()) }()
	<-started
	ctx, giveUp := context.WithCancel(t.Context())
	second := make(chan error)
	go func() { second <- ask(ctx) }()
	<-started
	giveUp()
	fixture.Fails(t, <-second, ErrInterrupted, "the second call")
	a.opened(b)
	fixture.Equal(t, p.dialled.Load(), 2, "connections were made, want a second one")
	close(goOn)
	fixture.NoError(t, <-first, "the first call")
	a.settles(1, "the old trunk is closed with its last call")

	p.cut.Store(true)
	ctx, giveUp = context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer giveUp()
	fixture.Fails(t, fixture.Err(a.m.CallUnary(ctx, b.at(), KindForward, []byte("1 x"))),
		ErrInterrupted,
		"through a path that swallows everything")
	p.cut.Store(false)
	a.opened(b)
}

// deafWire loses the responses to pings once a flag is set. A bulk connection gets none.
type deafWire struct {
	net.Conn
	isDeaf *atomic.Bool
}

func (w deafWire) Read(b []byte) (int, error) {
	for {
		if n, err := w.Conn.Read(b); err != nil || !w.isDeaf.Load() {
			return n, err
		}
	}
}

func TestLostPingsLeaveTheBulkConnectionOfAPeerThatIsHeard(t *testing.T) {
	var isDeaf atomic.Bool
	a := newNode(t, func(c *Config) {
		c.Limits.Ping, c.Limits.PingTimeout = 200*time.Millisecond, 2*time.Second
		c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			nc, err := dialTCP(ctx, address)
			return deafWire{nc, &isDeaf}, err
		}
	})
	b := newNode(t, func(c *Config) { c.Limits.Ping = 10 * time.Millisecond })
	peers(a, b)
	a.talk(b, true)
	a.talk(b, false)
	a.m.mu.Lock()
	p := a.m.peers[b.raftID()]
	a.m.mu.Unlock()
	fixture.Eventually(t, "both connections are made", func() bool {
		return p.urgent.current.Load() != nil && p.bulk.current.Load() != nil
	})
	urgent, bulk := p.urgent.current.Load(), p.bulk.current.Load()
	isDeaf.Store(true)
	fixture.Eventually(t, "a ping times out", func() bool { return p.urgent.current.Load() != urgent })
	isDeaf.Store(false)
	a.talk(b, true)
	a.talk(b, false)
	fixture.Equal(t, p.bulk.current.Load() == bulk, true)
}
