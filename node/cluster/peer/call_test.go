package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/consensus/channel"
	"concordat/tests/fixture"
)

// serving makes a node that answers calls of these kinds.
func serving(t *testing.T, handlers map[Kind]Handler) *node {
	return newNode(t, func(c *Config) { c.Serve = handlers })
}

// echo answers with the words of the request, one piece each.
func echo(_ context.Context, _ *channel.Remote, _ Level, req []byte, w ResponseWriter) error {
	for _, word := range strings.Fields(string(req)) {
		if _, err := w.Write([]byte(word)); err != nil {
			return err
		}
	}
	return nil
}

func TestCalls(t *testing.T) {
	b := serving(t, map[Kind]Handler{
		KindDescriptor: echo,
		KindForward: func(_ context.Context, from *channel.Remote, level Level, _ []byte,
			_ ResponseWriter) error {
			return fmt.Errorf("%s at level %d asked for too much", from.NodeID[:0], level)
		},
	})
	a := newNode(t, nil)
	for range 3 {
		got, err := a.call(b.at(), KindDescriptor, "one two three")
		if err != nil || !slices.Equal(got, []string{"one", "two", "three"}) {
			t.Fatalf("%q, %v", got, err)
		}
	}
	got, err := a.call(Address{Address: b.address}, KindDescriptor, "")
	if err != nil || len(got) != 0 {
		t.Errorf("a call to whoever is there: %q, %v", got, err)
	}
	var answered *RemoteError
	if _, err := a.call(b.at(), KindForward, "x"); !errors.As(err, &answered) ||
		answered.Text != " at level 2 asked for too much" {
		t.Errorf("the handler's error became %v", err)
	}
	if _, err := a.call(b.at(), KindEntries, "x"); !errors.As(err, &answered) {
		t.Errorf("a kind that is not served: %v", err)
	}
	if m := b.m.Metrics(); m.Connections != 2 || m.CallsServed != 5 {
		t.Errorf("%d connections for %d calls one after the other, want 2 (two addresses) and 5",
			m.Connections, m.CallsServed)
	}
}

func TestPendingNodesMayReadTheLedgerOnly(t *testing.T) {
	b := serving(t, map[Kind]Handler{
		KindDescriptor: echo, KindEntries: echo, KindProgress: echo, KindForward: echo, 99: echo,
	})
	a := newNode(t, nil)
	b.rule(a, LevelPending, nil)
	for _, k := range []Kind{KindDescriptor, KindEntries, KindProgress} {
		fixture.NoError(t, fixture.Err(a.call(b.at(), k, "x")), "kind", k)
	}
	for i, k := range []Kind{KindForward, 99} {
		var answered *RemoteError
		if _, err := a.call(b.at(), k, "x"); !errors.As(err, &answered) ||
			b.dropped(channel.ReasonForbidden) != uint64(i+1) {
			t.Errorf("kind %d: %v, counted %d", k, err, b.dropped(channel.ReasonForbidden))
		}
	}
	if _, err := a.call(b.at(), KindEntries,
		strings.Repeat("x", maxPending)); !errors.Is(err, ErrInterrupted) ||
		b.dropped(channel.ReasonOversize) != 1 {
		t.Errorf("a long request of a pending node: %v", err)
	}
	b.rule(a, LevelVoter, nil)
	fixture.Eventually(t, "trusted meanwhile", func() bool {
		_, err := a.call(b.at(), KindForward, "x")
		return err == nil
	})
}

func TestCallsAreCancelled(t *testing.T) {
	started, ended := make(chan struct{}, 1), make(chan error, 1)
	b := serving(t, map[Kind]Handler{KindEntries: func(ctx context.Context, _ *channel.Remote,
		_ Level, _ []byte, w ResponseWriter) error {
		if _, err := w.Write([]byte("first")); err != nil {
			return err
		}
		started <- struct{}{}
		<-ctx.Done()
		_, err := w.Write([]byte("late"))
		ended <- err
		return err
	}})
	a := newNode(t, nil)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-started; cancel() }()
	fixture.Fails(t, fixture.Err(collect(ctx, a.m, b.at(), KindEntries, "")), context.Canceled,
		"the caller")
	if err := <-ended; err == nil {
		t.Error("the handler could write to a caller that is gone")
	}
}

func TestACallEndsWithTheErrorOfItsReader(t *testing.T) {
	ended := make(chan error, 1)
	b := serving(t, map[Kind]Handler{KindEntries: func(_ context.Context, _ *channel.Remote,
		_ Level, _ []byte, w ResponseWriter) error {
		for {
			if _, err := w.Write(make([]byte, 1<<20)); err != nil {
				ended <- err
				return err
			}
		}
	}})
	a := newNode(t, nil)
	enough, n := errors.New("enough"), 0
	err := a.m.Call(t.Context(), b.at(), KindEntries, nil, func([]byte) error {
		if n++; n == 3 {
			return enough
		}
		return nil
	})
	if !errors.Is(err, enough) || n != 3 {
		t.Errorf("ended with %v after %d pieces", err, n)
	}
	<-ended
}

func TestARetiredCallerIsCutOff(t *testing.T) {
	started := make(chan struct{})
	b := serving(t, map[Kind]Handler{KindEntries: func(ctx context.Context, _ *channel.Remote,
		_ Level, _ []byte, _ ResponseWriter) error {
		close(started)
		<-ctx.Done()
		return ctx.Err()
	}})
	a := newNode(t, nil)
	done := make(chan error, 1)
	go func() {
		_, err := collect(t.Context(), a.m, b.at(), KindEntries, "")
		done <- err
	}()
	<-started
	b.rule(a, LevelNone, channel.ErrRetired)
	if err := <-done; !errors.Is(err, ErrInterrupted) || b.dropped(channel.ReasonRetired) == 0 {
		t.Errorf("%v, counted %d", err, b.dropped(channel.ReasonRetired))
	}
	fixture.Fails(t, fixture.Err(a.call(b.at(), KindEntries, "")), ErrNotSent,
		"the next call")
}

func TestManyCallsAtOnce(t *testing.T) {
	var now, most atomic.Int64
	b := serving(t, map[Kind]Handler{KindForward: func(_ context.Context, _ *channel.Remote,
		_ Level, req []byte, w ResponseWriter) error {
		most.Store(max(most.Load(), now.Add(1)))
		defer now.Add(-1)
		_, err := w.Write(req)
		return err
	}})
	a := newNode(t, func(c *Config) { c.Limits.Calls = 4 })
	var wg sync.WaitGroup
	for i := range 200 {
		wg.Go(func() {
			want := fmt.Sprint("request ", i)
			if got, err := a.call(b.at(), KindForward, want); err != nil ||
				len(got) != 1 || got[0] != want {
				t.Errorf("%q answered with %q, %v", want, got, err)
			}
		})
	}
	wg.Wait()
	if most.Load() > 4 || b.connections() > 4 {
		t.Errorf("%d calls at once over %d connections, at most 4", most.Load(),
			b.connections())
	}
}

func TestTooManyServedAreTurnedAway(t *testing.T) {
	b := newNode(t, func(c *Config) {
		c.Limits.Serving = 2
		c.Serve = map[Kind]Handler{KindDescriptor: hangs}
	})
	a := newNode(t, nil)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() { _, _ = collect(ctx, a.m, b.at(), KindDescriptor, "") })
	}
	fixture.Eventually(t, "two are being served",
		func() bool { return b.m.Metrics().CallsServed == 2 })
	if _, err := a.call(b.at(), KindDescriptor, ""); err == nil ||
		b.dropped(channel.ReasonBusy) != 1 {
		t.Errorf("the third: %v", err)
	}
	cancel()
	wg.Wait()
}

// The next call does not get it.
func TestAConnectionThatDiedWhileIdle(t *testing.T) {
	a, b := newNode(t, nil), serving(t, map[Kind]Handler{KindDescriptor: echo})
	fixture.Must(a.call(b.at(), KindDescriptor, "x"))(t)
	for _, l := range b.m.listConns() {
		_ = l.conn.Close()
	}
	b.settles(0, "b has forgotten the connection")
	p, leave := a.m.acquirePool(b.at())
	defer leave()
	fixture.Eventually(t, "a has noticed", func() bool {
		c := p.takeIdle()
		if c != nil {
			p.putIdle(c)
		}
		return c == nil
	})
	fixture.NoError(t, fixture.Err(a.call(b.at(), KindDescriptor, "x")))
}

func TestIdleConnectionsAreClosed(t *testing.T) {
	a := newNode(t, func(c *Config) { c.Limits.CallIdle = time.Millisecond })
	b := serving(t, map[Kind]Handler{KindDescriptor: echo})
	fixture.Must(a.call(b.at(), KindDescriptor, "x"))(t)
	fixture.Eventually(t, "the connection is closed and forgotten on both sides", func() bool {
		a.m.mu.Lock()
		pools := len(a.m.pools)
		a.m.mu.Unlock()
		return pools == 0 && a.connections() == 0 && b.connections() == 0
	})
}

func TestErrorsOfCallsThatDoNotGetThere(t *testing.T) {
	a := newNode(t, func(c *Config) { c.Limits.MaxRequest = 10 })
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	nowhere := Address{Address: l.Addr().String()}
	_ = l.Close()
	fixture.Fails(t, fixture.Err(a.call(nowhere, KindDescriptor, "")),
		ErrNotSent, "nobody listens")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := collect(ctx, a.m, nowhere, KindDescriptor, ""); !errors.Is(err, ErrNotSent) ||
		!errors.Is(err, context.Canceled) {
		t.Errorf("cancelled before it began: %v", err)
	}
	if _, err := a.call(nowhere, KindDescriptor, "12345678901"); err == nil ||
		errors.Is(err, ErrNotSent) {
		t.Errorf("a request above the limit: %v", err)
	}
	if _, err := a.call(a.at(), KindDescriptor, ""); !errors.Is(err,
		ErrNotSent) || a.dropped(channel.ReasonReflected) == 0 {
		t.Errorf("a call to itself: %v", err)
	}
}

func TestLargePieces(t *testing.T) {
	want := bytes.Repeat([]byte("0123456789abcdef"), 1<<20) // 16 MiB
	b := serving(t, map[Kind]Handler{KindEntries: func(_ context.Context, _ *channel.Remote,
		_ Level, _ []byte, w ResponseWriter) error {
		for range 4 {
			if _, err := w.Write(want); err != nil {
				return err
			}
		}
		return nil
	}})
	a := newNode(t, nil)
	n := 0
	err := a.m.Call(t.Context(), b.at(), KindEntries, nil, func(p []byte) error {
		if !bytes.Equal(p, want) {
			return errors.New("the piece is not what was sent")
		}
		n++
		return nil
	})
	if err != nil || n != 4 {
		t.Errorf("%d pieces, %v", n, err)
	}
}
