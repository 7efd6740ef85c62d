package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus/channel"
	"concordat/tests/fixture"
)

// unaryConfig makes a node that answers forwarded requests with whole responses.
func unaryConfig(t testing.TB, h UnaryHandler) *node {
	return newNode(t, func(c *Config) { c.ServeUnary = map[Kind]UnaryHandler{KindForward: h} })
}

// hesitating makes a node that answers as repeated does, but calls first for one request.
func hesitating(t *testing.T, request string, first func(context.Context)) *node {
	return unaryConfig(t, func(ctx context.Context, r *channel.Remote, l Level,
		req []byte) ([]byte, error) {
		if string(req) == request {
			first(ctx)
		}
		return repeated(ctx, r, l, req)
	})
}

// repeated answers "3 x" with xxx.
func repeated(_ context.Context, _ *channel.Remote, _ Level, req []byte) ([]byte, error) {
	var n int
	var what string
	if _, err := fmt.Sscan(string(req), &n, &what); err != nil {
		return nil, errors.New("no such request")
	}
	return bytes.Repeat([]byte(what), n), nil
}

// opened makes a short call, which opens the mux if there is none.
func (n *node) opened(to *node) {
	n.t.Helper()
	if got, err := n.m.CallUnary(n.t.Context(), to.at(), KindForward, []byte("1 x")); err != nil ||
		string(got) != "x" {
		n.t.Errorf("a short call: %q, %v", got, err)
	}
}

// TestShortCallsShareAConnection: each call gets its own answer, also a long one.
func TestShortCallsShareAConnection(t *testing.T) {
	b, a := unaryConfig(t, repeated), newNode(t, nil)
	var calls sync.WaitGroup // the first calls wait until one of them has opened the mux
	for i := range 200 {
		calls.Go(func() {
			n := i
			if i%50 == 0 {
				n = maxPart*3 + i
			}
			want := strings.Repeat(string(rune('a'+i%26)), n)
			got, err := a.m.CallUnary(t.Context(), b.at(), KindForward,
				fmt.Appendf(nil, "%d %c", n, 'a'+i%26))
			if err != nil || string(got) != want {
				t.Errorf("call %d: %d bytes, %v", i, len(got), err)
			}
		})
	}
	calls.Wait()
	var answered *RemoteError
	if _, err := a.callUnary(b, "?"); !errors.As(err,
		&answered) || answered.Text != "no such request" {
		t.Errorf("the handler's error became %v", err)
	}
	if _, err := a.m.CallUnary(t.Context(), b.at(), KindFreeSpace, []byte("?")); !errors.As(err,
		&answered) {
		t.Errorf("a kind that is not answered: %v", err)
	}
	if m := b.m.Metrics(); m.Connections != 1 || m.CallsServed != 201 {
		t.Errorf("%d connections for %d calls, want one for 201", m.Connections, m.CallsServed)
	}
	long := append([]byte("2 "), bytes.Repeat([]byte("y"), maxMuxRequest)...)
	if got, err := a.m.CallUnary(t.Context(), b.at(), KindForward, long); err != nil ||
		len(got) != 2*maxMuxRequest {
		t.Errorf("a long request: %d bytes, %v", len(got), err)
	}
	fixture.Equal(t, b.connections(), 2,
		"connections after a long request, which has one to itself")
}

func TestARefusedMuxSendsNoCall(t *testing.T) {
	b, a := serving(t, map[Kind]Handler{KindForward: echo}), newNode(t, nil)
	fixture.Fails(t, fixture.Err(a.callUnary(b, "one two")), ErrNotSent)
}

func TestAUnaryHandlerAlsoServesACallWithItsOwnConnection(t *testing.T) {
	a := newNode(t, nil)
	c := unaryConfig(t, repeated)
	if got, err := a.call(c.at(), KindForward, "3 x"); err != nil ||
		strings.Join(got, "|") != "xxx" {
		t.Errorf("%q, %v", got, err)
	}
}

// A slow call does not delay others. If its caller gives up, its handler ends.
func TestSlowCallBlocksNoOther(t *testing.T) {
	started, ended := make(chan struct{}), make(chan struct{})
	b := hesitating(t, "slow", func(ctx context.Context) {
		close(started)
		<-ctx.Done()
		close(ended)
	})
	a := newNode(t, nil)
	a.opened(b)
	ctx, cancel := context.WithCancel(t.Context())
	slow := make(chan error)
	go func() {
		_, err := a.m.CallUnary(ctx, b.at(), KindForward, []byte("slow"))
		slow <- err
	}()
	<-started
	a.opened(b)
	cancel()
	if err := <-slow; !errors.Is(err, ErrInterrupted) || !errors.Is(err, context.Canceled) {
		t.Errorf("the caller got %v", err)
	}
	<-ended
	a.opened(b)
	fixture.Equal(t, b.connections(), 1, "connections, want one")
}

// waiting makes a node whose handlers wait until their caller gives up. The channels get the
// requests of the handlers that started and ended.
func waiting(t *testing.T, most int) (b *node, started, ended chan string) {
	started, ended = make(chan string, 10000), make(chan string, 10000)
	b = newNode(t, func(c *Config) {
		c.Limits.MuxCalls = most
		c.ServeUnary = map[Kind]UnaryHandler{KindForward: func(ctx context.Context,
			_ *channel.Remote,
			_ Level, req []byte) ([]byte, error) {
			started <- string(req)
			<-ctx.Done()
			ended <- string(req)
			return nil, ctx.Err()
		}}
	})
	return b, started, ended
}

// TestCancelArrivesWhileWorkersAreBusy: when a caller gives up, its handler ends, even if no
// goroutine is free.
func TestCancelArrivesWhileWorkersAreBusy(t *testing.T) {
	b, started, ended := waiting(t, 2)
	a := newNode(t, func(c *Config) { c.Limits.MuxCalls = 2 })
	var calls sync.WaitGroup
	ask := func(what string) (giveUp func()) {
		ctx, cancel := context.WithCancel(t.Context())
		calls.Go(func() { _, _ = a.m.CallUnary(ctx, b.at(), KindForward, []byte(what)) })
		fixture.Equal(t, <-started, what, "began")
		return cancel
	}
	stays, goes := ask("stays"), ask("goes")
	for _, c := range []struct {
		name   string
		giveUp func()
	}{{"goes", goes}, {"stays", stays}} {
		c.giveUp()
		select {
		case got := <-ended:
			fixture.Equal(t, got, c.name, "ended")
		case <-time.After(20 * time.Second):
			t.Fatalf("%q goes on, and nobody waits for it", c.name)
		}
	}
	calls.Wait()
}

// The message that gives a call up arrives together with the call, and never counts before it.
func TestImmediateCancelArrives(t *testing.T) {
	b, started, ended := waiting(t, 512)
	a := newNode(t, nil)
	p, leave := a.m.acquirePool(b.at())
	defer leave()
	trunk := fixture.Must(a.m.ensureMux(t.Context(), p, b.at()))(t)
	const calls = 2000
	for i := range uint32(calls) {
		trunk.out.enqueue(muxMessage{kind: wireRequest, callID: i, payload: []byte{
			byte(KindForward), 'x',
		}})
		trunk.out.enqueue(muxMessage{kind: wireRequest, callID: i})
	}
	trunk.out.enqueue(muxMessage{kind: wireRequest, callID: calls, payload: []byte{
		byte(KindFreeSpace),
	}})
	fixture.Eventually(t, "the last call is answered",
		func() bool { return trunk.received.Load() > 0 })
	fixture.Eventually(t, "all handlers end", func() bool { return len(started) == len(ended) })
}

// slow is a mux on which a long response is being sent.
type slow struct {
	*muxConn
	t      *testing.T
	b      *node
	served *muxServer
	calls  uint64
	long   *pendingCall // call 1000
}

const longAnswer = 32 << 20

// request makes a call. The caller must hold the lock of the mux.
func (s *slow) request(callID uint32, size int, answer *pendingCall) {
	s.pending[callID] = answer
	payload := fmt.Appendf([]byte{byte(KindForward)}, "%d x", size)
	s.out.enqueue(muxMessage{kind: wireRequest, callID: callID, payload: payload})
	s.calls++
	fixture.Eventually(s.t, "the answer is ready", func() bool {
		if s.b.m.Metrics().CallsServed != s.calls {
			return false
		}
		out := s.served.out
		out.mu.Lock()
		defer out.mu.Unlock()
		return !s.runs(callID) || size > maxPart && out.partlySent
	})
}

// runs reports whether the context of a call is alive.
func (s *slow) runs(callID uint32) bool {
	s.served.mu.Lock()
	defer s.served.mu.Unlock()
	_, ok := s.served.running[callID]
	return ok
}

// The memory of a response is counted for as long as the context of its call lives.
func TestCallLastsUntilItsResponseIsSent(t *testing.T) {
	s := newSlow(t)
	fixture.Equal(t, s.runs(1000), true)
	s.mu.Unlock()
	fixture.Check(t, <-s.long.done)
	fixture.Eventually(t, "the call ends", func() bool { return !s.runs(1000) })
}

// newSlow returns with the lock of the mux. Nothing is read until the caller unlocks it.
func newSlow(t *testing.T) *slow {
	b, a := unaryConfig(t, repeated), newNode(t, nil)
	a.opened(b)
	p, leave := a.m.acquirePool(b.at())
	t.Cleanup(leave)
	s := &slow{
		p.mux, t, b, b.m.listConns()[0].muxServer.Load(), 1, &pendingCall{
			done: make(chan error, 1),
		},
	}
	s.mu.Lock()
	s.request(1000, longAnswer, s.long)
	fixture.Eventually(t, "the long answer begins to leave", func() bool {
		s.served.out.mu.Lock()
		defer s.served.out.mu.Unlock()
		return len(s.served.out.queue) == 0
	})
	return s
}

// A short response that is ready while a long one is being sent arrives before the end of the long
// one.
func TestLongResponseBlocksNoLaterOne(t *testing.T) {
	s, short := newSlow(t), &pendingCall{done: make(chan error)}
	s.request(1001, 1, short)
	s.mu.Unlock()
	fixture.Eventually(t, "the short answer is there", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.pending[1001] == nil
	})
	s.mu.Lock() // the reading goroutine waits until the test takes the short response
	if s.pending[1000] == nil {
		t.Error("the short answer came after all of the long one")
	}
	s.mu.Unlock()
	if err := errors.Join(<-short.done, <-s.long.done); err != nil || len(short.response) != 1 ||
		len(s.long.response) != longAnswer {
		t.Errorf("answers of %d and %d bytes, %v", len(short.response), len(s.long.response), err)
	}
}

// The rest of a long response is not sent after its caller gave up, because it would delay others.
func TestCancelledCallSendsNoMore(t *testing.T) {
	s, other := newSlow(t), &pendingCall{done: make(chan error, 1)}
	s.out.enqueue(muxMessage{kind: wireRequest, callID: 1000})
	s.request(1001, longAnswer, other)
	s.mu.Unlock()
	if err := <-other.done; err != nil || len(other.response) != longAnswer {
		t.Errorf("an answer of %d bytes, %v", len(other.response), err)
	}
	select {
	case <-s.long.done:
		t.Error("all of an answer came that nobody waits for")
	default:
	}
}

// The running calls get ErrInterrupted, because their outcome is unknown. The next call works.
func TestMuxConnBreaks(t *testing.T) {
	const callers = 5
	var waiting sync.WaitGroup
	waiting.Add(callers)
	b := hesitating(t, "wait", func(ctx context.Context) {
		waiting.Done()
		<-ctx.Done()
	})
	a := newNode(t, nil)
	a.opened(b)
	lost := make(chan error, callers)
	for range callers {
		go func() {
			_, err := a.callUnary(b, "wait")
			lost <- err
		}()
	}
	waiting.Wait()
	for _, l := range b.m.listConns() {
		_ = l.conn.Close()
	}
	for range callers {
		if err := <-lost; !errors.Is(err, ErrInterrupted) || errors.Is(err, ErrNotSent) {
			t.Errorf("a call under way: %v", err)
		}
	}
	a.opened(b)
	_ = b.m.Close()
	fixture.Eventually(t, "nobody is there", func() bool {
		_, err := a.callUnary(b, "1 x")
		return errors.Is(err, ErrNotSent)
	})
}

// observedContext is a context that calls now when a goroutine is about to wait for it.
type observedContext struct {
	context.Context
	now func()
}

func (c observedContext) Done() <-chan struct{} {
	c.now()
	return c.Context.Done()
}

// The mux ends before the call is sent. The call gets its own connection.
func TestMuxConnEndsBeforeTheCall(t *testing.T) {
	b, a := unaryConfig(t, repeated), newNode(t, nil)
	a.opened(b)
	p, leave := a.m.acquirePool(b.at())
	defer leave()
	end := sync.OnceFunc(func() { p.mux.closeWithError(errUnused) })
	got, err := a.m.CallUnary(observedContext{t.Context(), end}, b.at(), KindForward, []byte("1 x"))
	if err != nil || string(got) != "x" {
		t.Errorf("%q, %v", got, err)
	}
}

// Calls beyond the limit wait.
func TestShortCallsWaitForASlot(t *testing.T) {
	const most = 3
	var running, seen atomic.Int32
	b := unaryConfig(t, func(ctx context.Context, r *channel.Remote, l Level,
		req []byte) ([]byte, error) {
		defer running.Add(-1)
		for n := running.Add(1); ; {
			if old := seen.Load(); n <= old || seen.CompareAndSwap(old, n) {
				return repeated(ctx, r, l, req)
			}
		}
	})
	a := newNode(t, func(c *Config) { c.Limits.MuxCalls = most })
	var calls sync.WaitGroup
	for range 100 {
		calls.Go(func() { a.opened(b) })
	}
	calls.Wait()
	if n := seen.Load(); n > most {
		t.Errorf("%d calls ran at once, at most %d may", n, most)
	}
}

// TestMuxConnsEnd: a mux ends when it is not used, and when the other node loses its trust.
func TestMuxConnsEnd(t *testing.T) {
	b := unaryConfig(t, repeated)
	a := newNode(t, func(c *Config) { c.Limits.CallIdle = 30 * time.Millisecond })
	a.opened(b)
	b.settles(0, "an unused trunk is closed")
	a.opened(b)
	b.rule(a, LevelPending, nil)
	fixture.Eventually(t, "who lost the trust is refused", func() bool {
		var answered *RemoteError
		_, err := a.callUnary(b, "1 x")
		return errors.As(err, &answered) && strings.Contains(answered.Text, "not trusted")
	})
	b.rule(a, LevelNone, channel.ErrForbidden)
	b.settles(0, "who is no node any more is cut off")
}

// A malformed message ends the mux, from either side.
func TestMalformedMessageEndsMux(t *testing.T) {
	b, a := unaryConfig(t, repeated), newNode(t, nil)
	for _, message := range []struct {
		from    *node
		kind    byte
		payload string
	}{
		{a, wireRequest, "abc"}, {a, wirePiece, "abcdef"}, {b, wireEnd, "abc"}, {b, wireRequest, "abcdef"},
	} {
		a.opened(b)
		before := a.dropped(channel.ReasonMalformed) + b.dropped(channel.ReasonMalformed)
		l := message.from.m.listConns()[0]
		fixture.Check(t, errors.Join(l.conn.Write(message.kind, []byte(message.payload)),
			l.conn.Flush()))
		a.settles(0, "the connection ends")
		b.settles(0, "the connection ends")
		if n := a.dropped(channel.ReasonMalformed) +
			b.dropped(channel.ReasonMalformed) - before; n != 1 {
			t.Errorf("kind %d, %q: counted %d times", message.kind, message.payload, n)
		}
	}
}

// Measures forwarded requests between two nodes, with many callers.
func BenchmarkCallUnary(b *testing.B) {
	to, from := unaryConfig(b, repeated), newNode(b, nil)
	from.opened(to)
	b.SetParallelism(32)
	b.RunParallel(func(p *testing.PB) {
		for p.Next() {
			if _, err := from.callUnary(to, "300 x"); err != nil {
				b.Error(err) // Fatal would end only this goroutine
				return
			}
		}
	})
}
