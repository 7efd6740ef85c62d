package peer

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// narrowWire loses a write above 1400 bytes while its path is narrow, and all writes after it.
type narrowWire struct {
	net.Conn
	narrow *atomic.Bool
	stuck  atomic.Bool
}

func (w *narrowWire) Write(b []byte) (int, error) {
	if len(b) > 1400 && w.narrow.Load() {
		w.stuck.Store(true)
	}
	if w.stuck.Load() {
		return len(b), nil
	}
	return w.Conn.Write(b)
}

// linkAges makes a node ping often, and records the ages of its link.
type linkAges struct{ last, reports atomic.Int64 }

func (l *linkAges) configure(c *Config) {
	c.Limits.Ping, c.Limits.PingTimeout = 10*time.Millisecond, time.Minute
	c.Limits.Channel.HandshakeTimeout = 2 * time.Second
	c.LinkAge = func(_ uint64, age time.Duration) {
		l.last.Store(int64(age))
		l.reports.Add(1)
	}
}

func TestAnIdleLinkThatLosesLargePacketsIsNoticed(t *testing.T) {
	var narrow atomic.Bool
	var ages linkAges
	a := newNode(t, func(c *Config) {
		ages.configure(c)
		c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			nc, err := dialTCP(ctx, address)
			return &narrowWire{Conn: nc, narrow: &narrow}, err
		}
	})
	b := newNode(t, nil)
	a.knows(b)
	a.talk(b, true)
	a.talk(b, false)
	narrow.Store(true)
	fixture.Eventually(t, "the age grows, also past a new connection", func() bool {
		return time.Duration(ages.last.Load()) > 3*redialAfterPings*a.cfg.Limits.Ping
	})
	narrow.Store(false)
	fixture.Eventually(t, "the link works again", func() bool { return ages.last.Load() == 0 })
}

// A node without memory takes no bytes. That is its own stall, and none of the link.
func TestAReceiverThatWaitsIsNoStuckLink(t *testing.T) {
	var ages linkAges
	a := newNode(t, ages.configure)
	waits, resume := make(chan struct{}, 1), make(chan struct{})
	b := newNode(t, func(c *Config) {
		deliver := c.Deliver
		c.Deliver = func(from uint64, payload []byte) error {
			if string(payload) == "wait" {
				waits <- struct{}{}
				<-resume
			}
			return deliver(from, payload)
		}
	})
	defer close(resume)
	a.knows(b)
	a.talk(b, false)
	a.m.Send(b.raftID(), false, []byte("wait"))
	<-waits
	reports := ages.reports.Load()
	fixture.Eventually(t, "pings go on", func() bool {
		return ages.reports.Load() > reports+3*redialAfterPings
	})
	fixture.Equal(t, ages.last.Load(), 0, "the age of the link")
}

func TestAPingCarriesANotice(t *testing.T) {
	var heard atomic.Value
	b := newNode(t, func(c *Config) {
		c.OnNotice = func(from uint64, notice []byte) { heard.Store(received{from, notice}) }
	})
	a := newNode(t, func(c *Config) {
		c.Limits.Ping = 10 * time.Millisecond
		c.Notice = func(to uint64) []byte { return []byte{byte(to)} }
	})
	a.knows(b)
	fixture.Eventually(t, "a notice arrives", func() bool { return heard.Load() != nil })
	got := heard.Load().(received)
	fixture.Equal(t, got.from, a.raftID())
	fixture.SlicesEqual(t, got.payload, []byte{byte(b.raftID())})
}

func TestTheAgeOfALink(t *testing.T) {
	var k linkMonitor
	now := time.Now()
	for i, step := range []struct {
		after    time.Duration
		progress uint64
		want     time.Duration
	}{
		{time.Second, 5, 0},
		{time.Second, 5, 0}, // idle: a probe leaves
		{time.Second, 5, time.Second},
		{time.Hour, 5, 3 * time.Second},   // this process was paused
		{time.Second, 0, 4 * time.Second}, // the connection has ended
		{time.Second, 1, 0},               // one byte of a large entry is enough
	} {
		now = now.Add(step.after)
		k.observe(step.progress, now, 2*time.Second)
		fixture.Equal(t, k.age, step.want, "step", i)
	}
}

func TestAPongWithoutACounterIsIgnored(t *testing.T) {
	m := &Manager{limits: Limits{}.withDefaults()}
	urgent := newSendQueue(m, Address{}, purposeUrgent, queueLimits{})
	urgent.sibling = newSendQueue(m, Address{}, purposeBulk, queueLimits{})
	s := &queueSender{queue: urgent}
	s.recordProgress(nil)
	fixture.Equal(t, len(urgent.sibling.probe), 0, "probes after an empty pong")
	s.recordProgress(make([]byte, progressSize))
	fixture.Equal(t, len(urgent.sibling.probe), 1, "probes after a pong without progress")
}
