package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus/channel"
	"concordat/tests/fixture"
)

func TestMessagesBetweenThreeNodes(t *testing.T) {
	nodes := []*node{newNode(t, nil), newNode(t, nil), newNode(t, nil)}
	peers(nodes...)
	for _, from := range nodes {
		for _, to := range nodes {
			if from != to {
				from.talk(to, true)
				from.talk(to, false)
			}
		}
	}
}

func TestMessagesKeepTheirOrderAndContent(t *testing.T) {
	a, b := newNode(t, nil), newNode(t, nil)
	peers(a, b)
	a.talk(b, false)
	for len(b.got) > 0 {
		<-b.got
	}
	const n = 2000
	for i := range n {
		a.m.Send(b.raftID(), false, bytes.Repeat(fmt.Appendf(nil, "%d,", i), 1+i%300))
	}
	last := -1
	for i := 0; i < n; {
		p := b.wait(a)
		if string(p) == "hello" {
			continue // a message of talk
		}
		var got int
		if _, err := fmt.Sscanf(string(p), "%d,", &got); err != nil || got != last+1 ||
			!bytes.Equal(p, bytes.Repeat(fmt.Appendf(nil, "%d,", got), 1+got%300)) {
			t.Fatalf("message %d after %d", got, last)
		}
		last = got
		i++
	}
}

// The receiver does not return from the first bulk message, so the bulk connection is full and
// blocked. Urgent messages still arrive.
func TestUrgentPassesABlockedBulkTransfer(t *testing.T) {
	release := make(chan struct{})
	held := make(chan struct{}, 1)
	var urgent atomic.Int64
	a := newNode(t, nil)
	b := newNode(t, func(c *Config) {
		c.Deliver = func(_ uint64, payload []byte) error {
			if len(payload) > 1000 {
				select {
				case held <- struct{}{}:
				default:
				}
				<-release
				return nil
			}
			urgent.Add(1)
			return nil
		}
	})
	t.Cleanup(func() { close(release) })
	peers(a, b)
	go func() {
		for range 64 {
			a.m.Send(b.raftID(), false, make([]byte, 1<<20))
		}
	}()
	fixture.Eventually(t, "the bulk connection stands still", func() bool {
		a.m.Send(b.raftID(), false, make([]byte, 1<<20))
		select {
		case <-held:
			return true
		default:
			return false
		}
	})
	before := urgent.Load()
	fixture.Eventually(t, "a hundred urgent messages pass", func() bool {
		a.m.Send(b.raftID(), true, []byte("vote"))
		return urgent.Load() >= before+100
	})
	if sent := a.m.Metrics().SentBytes; sent > 32<<20 {
		t.Errorf("%d bytes went through a connection that stands still: the test proves nothing",
			sent)
	}
}

func TestLargeMessages(t *testing.T) {
	a, b := newNode(t, nil), newNode(t, nil)
	peers(a, b)
	a.talk(b, false)
	// 80 MiB: more than a frame may have, and more than the queue holds
	want := bytes.Repeat([]byte("0123456789abcdef"), 5<<20)
	fixture.Eventually(t, "a large message arrives", func() bool {
		a.m.Send(b.raftID(), true, want) // too long to be urgent: it is sent as a bulk message
		for {
			select {
			case r := <-b.got:
				if string(r.payload) == "hello" {
					continue
				}
				return bytes.Equal(r.payload, want)
			case <-time.After(10 * time.Second):
				return false
			}
		}
	})
	a.m.Send(b.raftID(), false, make([]byte, channel.MaxMessage+1))
	fixture.Equal(t, a.dropped(channel.ReasonOversize), 1,
		"a message above the limit was counted")
}

func TestSendNeverBlocks(t *testing.T) {
	for _, urgent := range []bool{false, true} {
		a := newNode(t, func(c *Config) {
			c.Limits.UrgentMessages, c.Limits.BulkMessages = 10, 10
			c.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			c.Limits.Dial = time.Hour
		})
		b := newNode(t, nil)
		a.knows(b)
		for range 25 {
			a.m.Send(b.raftID(), urgent, []byte("x"))
		}
		fixture.Equal(t, a.dropped(channel.ReasonQueueFull), 15, "urgent", urgent,
			"of 25 messages were dropped")
		a.m.Send(12345, urgent, []byte("x"))
		fixture.Equal(t, a.dropped(channel.ReasonNoConnection), 1,
			"a message to nobody was counted")
	}
}

func TestQueuesDropTheRightEnd(t *testing.T) {
	m := New(Config{})
	defer func() { _ = m.Close() }()
	for _, c := range []struct {
		purpose byte
		want    string
	}{{purposeUrgent, "45"}, {purposeBulk, "12"}} {
		l := newSendQueue(m, Address{}, c.purpose, queueLimits{messages: 100, bytes: 2})
		for _, s := range []string{"1", "2", "3", "4", "5"} {
			l.push([]byte(s))
		}
		batch, lost := l.popBatch()
		if got := string(bytes.Join(batch, nil)); got != c.want || !lost {
			t.Errorf("purpose %d keeps %q, lost %v; want %q", c.purpose, got, lost, c.want)
		}
		l.push([]byte("long"))
		if batch, _ := l.popBatch(); len(batch) != 1 || l.bytes != 0 {
			t.Errorf("a message above the bound does not fit into an empty queue")
		}
	}
}

func TestRefusedPeersAreNotDelivered(t *testing.T) {
	for _, c := range []struct {
		name  string
		level Level
		err   error
		want  channel.Reason
	}{
		{"unknown", LevelNone, channel.ErrUnknown, channel.ReasonUnknown},
		{"retired", LevelNone, channel.ErrRetired, channel.ReasonRetired},
		{"pending", LevelPending, nil, channel.ReasonForbidden},
		{"refused", LevelNone, errors.New("measurement"), channel.ReasonRefused},
		{"no level and no error", LevelNone, nil, channel.ReasonForbidden},
	} {
		t.Run(c.name, func(t *testing.T) {
			var lost atomic.Int64
			said := make(chan error, 1000)
			a := newNode(t, func(cfg *Config) {
				cfg.Unreachable = func(uint64) { lost.Add(1) }
				cfg.Dialed = func(_ string, err error) { said <- err }
			})
			b := newNode(t, nil)
			b.rule(a, c.level, c.err)
			a.knows(b)
			fixture.Eventually(t, "the refusal is counted on both sides", func() bool {
				a.m.Send(b.raftID(), true, []byte("vote"))
				return b.dropped(c.want) > 2 && a.dropped(channel.ReasonByPeer) > 2 &&
					lost.Load() > 2
			})
			if len(b.got) > 0 {
				t.Error("a message was delivered")
			}
			if f := (*channel.Fault)(nil); !errors.As(<-said, &f) || f.PeerReason != c.want {
				t.Errorf("a learns the reason %v, want %v", f, c.want)
			}
		})
	}
}

// The node is cut off in the middle of a connection, in the three ways in which this can happen.
func TestARetiredNodeIsCutOff(t *testing.T) {
	for name, retire := range map[string]func(a, b *node){
		"asked again": func(a, b *node) { b.rule(a, LevelNone, channel.ErrRetired) },
		"the list changed, and asks": func(a, b *node) {
			b.rule(a, LevelNone, channel.ErrRetired)
			b.m.SetPeers(nil)
		},
		"no longer in the list": func(a, b *node) {
			b.m.SetPeers(nil)
			b.rule(a, LevelNone, channel.ErrRetired)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newNode(t, nil), newNode(t, func(c *Config) {
				if name != "asked again" {
					c.Limits.Readmit = time.Hour
				}
			})
			peers(a, b)
			a.talk(b, true)
			a.talk(b, false)
			b.talk(a, true)
			retire(a, b)
			fixture.Eventually(t, "b has cut the connections", func() bool {
				return b.dropped(channel.ReasonRetired) >= 2
			})
			b.settles(0, "nothing of a is left")
			for len(b.got) > 0 {
				<-b.got
			}
			refusals := a.dropped(channel.ReasonByPeer)
			fixture.Eventually(t, "a is refused", func() bool {
				a.m.Send(b.raftID(), true, []byte("vote"))
				return a.dropped(channel.ReasonByPeer) > refusals+2
			})
			if len(b.got) > 0 {
				t.Error("a retired node's message was delivered")
			}
		})
	}
}

// TestFramesBehindTheCutAreCounted: messages that were on their way when the node was retired.
func TestFramesBehindTheCutAreCounted(t *testing.T) {
	first, release := make(chan struct{}, 100), make(chan struct{})
	var delivered atomic.Int64
	a := newNode(t, nil)
	b := newNode(t, func(c *Config) {
		c.Deliver = func(uint64, []byte) error {
			delivered.Add(1)
			first <- struct{}{}
			<-release
			return nil
		}
	})
	l := fixture.Must(a.m.dial(t.Context(), b.at(), purposeBulk))(t)
	for range 50 {
		fixture.Check(t, l.conn.Write(wireRaft, []byte("entries")))
	}
	if err := l.conn.Flush(); err != nil { // all in one record: the rest has arrived with the first
		t.Fatal(err)
	}
	<-first
	b.rule(a, LevelNone, channel.ErrRetired)
	b.m.SetPeers(nil)
	fixture.Eventually(t, "the bulk connection is cut", func() bool {
		for _, l := range b.m.listConns() {
			if l.remote().Purpose == purposeBulk && l.abortReason.Load() != 0 {
				return true
			}
		}
		return false
	})
	before := b.dropped(channel.ReasonRetired)
	close(release)
	b.settles(0, "the reader has ended")
	if n := b.dropped(channel.ReasonRetired); n <= before {
		t.Error("the frame behind the cut was not counted")
	}
	fixture.Equal(t, delivered.Load(), 1, "messages were delivered, want the one before the cut")
}

func TestARefusedMessageClosesTheConnection(t *testing.T) {
	a := newNode(t, nil)
	b := newNode(t, func(c *Config) {
		c.Deliver = func(uint64, []byte) error { return errors.New("forged") }
	})
	a.knows(b)
	fixture.Eventually(t, "several connections were closed", func() bool {
		a.m.Send(b.raftID(), true, []byte("x"))
		return b.dropped(channel.ReasonForged) >= 3
	})
}

func TestAMessageOfAStrangerIsDroppedAlone(t *testing.T) {
	a := newNode(t, nil)
	b := newNode(t, func(c *Config) {
		c.Deliver = func(uint64, []byte) error {
			return fmt.Errorf("not in the group: %w", channel.ErrUnknown)
		}
	})
	a.knows(b)
	fixture.Eventually(t, "messages are dropped", func() bool {
		a.m.Send(b.raftID(), true, []byte("x"))
		return b.dropped(channel.ReasonUnknown) >= 10
	})
	if b.dropped(channel.ReasonForged) != 0 || b.connections() == 0 {
		t.Error("the connection was closed")
	}
}

func TestOnlyTheNodeThatWasDialledWillDo(t *testing.T) {
	a, b, c := newNode(t, nil), newNode(t, nil), newNode(t, nil)
	wrong := b.at()
	wrong.Address = c.address
	a.m.SetPeers([]Address{wrong})
	fixture.Eventually(t, "the other node is refused", func() bool {
		return a.dropped(channel.ReasonForeign) > 2
	})
	fixture.Fails(t, fixture.Err(a.call(wrong, KindDescriptor, "")), ErrNotSent,
		"a call to the wrong node")
	if len(c.got) > 0 {
		t.Error("the wrong node got a message")
	}
}

func TestWithoutVerifiersNoPeerIsAdmitted(t *testing.T) {
	a := newNode(t, nil)
	b := newNode(t, func(c *Config) { c.Evidence = nil })
	a.knows(b)
	fixture.Eventually(t, "virtual evidence is refused", func() bool {
		return b.dropped(channel.ReasonEvidence) > 2
	})
}

func TestAPeerThatMoved(t *testing.T) {
	a, b := newNode(t, nil), newNode(t, nil)
	peers(a, b)
	a.talk(b, true)
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	b.m.Listen(l)
	moved := b.at()
	moved.Address = l.Addr().String()
	a.m.SetPeers([]Address{moved})
	a.talk(b, true)
	fixture.Equal(t, a.dropped(channel.ReasonRetired)+b.dropped(channel.ReasonRetired), 0,
		"a move was counted as a retirement")
}

// The node connects again over another path, before this side noticed that the old one is gone.
func TestANewerConnectionReplacesTheOlder(t *testing.T) {
	a, b := newNode(t, nil), newNode(t, nil)
	first := fixture.Must(a.m.dial(t.Context(), b.at(), purposeUrgent))(t)
	b.settles(1, "the other side knows the first")
	second := fixture.Must(a.m.dial(t.Context(), b.at(), purposeUrgent))(t)
	if _, _, err := first.conn.Read(); err == nil {
		t.Error("the older connection still works")
	}
	fixture.Check(t, errors.Join(second.conn.Write(wireRaft, []byte("x")), second.conn.Flush()))
	b.wait(a)
	fixture.Equal(t, b.dropped(channel.ReasonReplaced), 1, "counted")
}

func TestHalfOpenConnectionsAreBounded(t *testing.T) {
	b := newNode(t, func(c *Config) { c.Limits.HandshakesPerHost = 3 })
	for range 5 {
		c := fixture.Must(net.Dial("tcp", b.address))(t)
		defer func() { _ = c.Close() }()
	}
	fixture.Eventually(t, "the fourth and fifth are turned away", func() bool {
		return b.dropped(channel.ReasonBusy) == 2
	})
}

func TestCloseLeavesNothingBehind(t *testing.T) {
	before := runtime.NumGoroutine()
	a := newNode(t, nil)
	b := newNode(t, func(c *Config) {
		c.Serve = map[Kind]Handler{KindDescriptor: hangs}
	})
	gone := newNode(t, nil)
	peers(a, b, gone)
	fixture.NoError(t, gone.m.Close())
	a.talk(b, true)
	b.talk(a, false)
	calling := make(chan error, 1)
	go func() {
		_, err := collect(t.Context(), a.m, b.at(), KindDescriptor, "")
		calling <- err
	}()
	fixture.Eventually(t, "the call is being served",
		func() bool { return b.m.Metrics().CallsServed == 1 })
	fixture.NoError(t, b.m.Close())
	fixture.Fails(t, <-calling, ErrInterrupted, "the call ended with")
	fixture.NoError(t, a.m.Close())
	fixture.NoError(t, a.m.Close(), "closing twice")
	a.knows(b)
	a.m.Send(b.raftID(), true, nil)
	if _, err := a.call(b.at(), KindDescriptor, ""); !errors.Is(err,
		ErrClosed) || !errors.Is(err, ErrNotSent) {
		t.Errorf("a call after Close: %v", err)
	}
	fixture.Eventually(t, "all goroutines have ended", func() bool {
		return runtime.NumGoroutine() <= before
	})
	fixture.Equal(t, len(a.m.conns)+len(b.m.conns), 0, "connections are left")
}

// TestRaftID: it is the first eight bytes of a node id, except for values that Raft reserves.
func TestRaftID(t *testing.T) {
	for in, want := range map[string]uint64{
		"0000000000000102" + strings.Repeat("0", 48): 0x102,
		strings.Repeat("0", 64):                      1,
		strings.Repeat("f", 64):                      1,
		"short":                                      1,
	} {
		fixture.Equal(t, RaftID(in), want, "RaftID", in)
	}
}

func TestPingsMeasureTheRoundTrip(t *testing.T) {
	var measured atomic.Uint64
	a := newNode(t, func(c *Config) {
		c.Limits.Ping = time.Millisecond
		c.RoundTrip = func(to uint64, d time.Duration) {
			if d > 0 {
				measured.Store(to)
			}
		}
	})
	b, began := newNode(t, nil), time.Now()
	fixture.Equal(t, a.m.AnsweredSince(b.id, began), false)
	peers(a, b)
	fixture.Eventually(t, "a round trip", func() bool { return measured.Load() == b.raftID() })
	fixture.Equal(t, a.m.AnsweredSince(b.id, began), true)
	fixture.Equal(t, a.m.AnsweredSince(b.id, time.Now().Add(time.Hour)), false)
}
