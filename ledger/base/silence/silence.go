// Package silence ends a transfer when the other side falls silent, however long the whole transfer
// takes. A total timeout cannot do that: it is too short for a thin link, or too long for a dead
// peer.
package silence

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// MinBytesPerSecond is the rate below which a peer counts as silent. Without it, a byte now and
	// then would hold a transfer for ever.
	MinBytesPerSecond = 1 << 10

	// Written bytes wait in the buffers of the kernel and of proxies, where the writer does not see
	// them leave. They get the time that a bad link needs for them: a connection with a round trip
	// of 300 ms and 1 % loss carries at least 50 kB/s, and Linux buffers at most 4 MiB.
	drainBytesPerSecond = 32 << 10
	maxBufferedBytes    = 4 << 20
)

// Error is the cause of a context that silence ended. It matches context.DeadlineExceeded.
type Error struct {
	// After is the timeout that passed.
	After time.Duration
}

func (e *Error) Error() string { return fmt.Sprintf("no progress for %v", e.After) }

// Timeout makes the error a timeout in the sense of net.Error.
func (e *Error) Timeout() bool { return true }

// Unwrap returns context.DeadlineExceeded.
func (e *Error) Unwrap() error { return context.DeadlineExceeded }

// Timer ends a context after a time without progress. It is safe for concurrent use.
type Timer struct {
	timeout time.Duration
	outer   *Timer // of the parent context, or nil; it learns of all progress
	cancel  context.CancelCauseFunc

	mu       sync.Mutex
	alarm    *time.Timer // may ring before the deadline, and is then set again
	deadline time.Time
	pausedAt time.Time // zero while the timer runs
	stopped  bool
}

type timerKey struct{}

// WithTimeout returns a context that ends, with an *Error as its cause, when the timer has seen no
// progress for timeout. Progress of a timer below it counts too, and so does that of each request
// that a Transport makes with the context. The caller must call Stop.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, *Timer) {
	t := &Timer{timeout: timeout, outer: timerOf(ctx), deadline: time.Now().Add(timeout)}
	ctx, t.cancel = context.WithCancelCause(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.alarm = time.AfterFunc(timeout, t.ring)
	return context.WithValue(ctx, timerKey{}, t), t
}

func timerOf(ctx context.Context) *Timer {
	t, _ := ctx.Value(timerKey{}).(*Timer)
	return t
}

// Mute returns a context that ends with ctx, but whose progress the timers of ctx do not see. It is
// for polls and retries: a response that says "not yet" is no progress.
func Mute(ctx context.Context) context.Context {
	return context.WithValue(ctx, timerKey{}, (*Timer)(nil))
}

// Progress calls Timer.Progress of the context's timer, if it has one.
func Progress(ctx context.Context) { timerOf(ctx).Progress() }

// Received calls Timer.Received of the context's timer, if it has one.
func Received(ctx context.Context, n int) { timerOf(ctx).Received(n) }

// Stop ends the context and releases the timer.
func (t *Timer) Stop() {
	t.mu.Lock()
	t.stopped = true
	t.alarm.Stop()
	t.mu.Unlock()
	t.cancel(nil)
}

func (t *Timer) ring() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch left := time.Until(t.deadline); {
	case t.stopped || !t.pausedAt.IsZero():
	case left > 0:
		t.alarm.Reset(left)
	default:
		t.cancel(&Error{After: t.timeout})
	}
}

// update gives this timer, and those around it, the time that next makes of what each has left.
func (t *Timer) update(next func(left, timeout time.Duration) time.Duration) {
	for ; t != nil; t = t.outer {
		t.mu.Lock()
		now := t.pausedAt
		if now.IsZero() {
			now = time.Now()
		}
		was := t.deadline.Sub(now)
		left := next(was, t.timeout)
		t.deadline = now.Add(left)
		if left < was && !t.stopped {
			t.alarm.Reset(left)
		}
		t.mu.Unlock()
	}
}

// Progress starts the timeout anew: the peer has completed a step, such as the head of a response.
func (t *Timer) Progress() {
	t.update(func(_, timeout time.Duration) time.Duration { return timeout })
}

// Received records that n bytes arrived. They give back the time that they would take at
// MinBytesPerSecond, up to the whole timeout.
func (t *Timer) Received(n int) {
	earned := time.Duration(n) * (time.Second / MinBytesPerSecond)
	t.update(func(left, timeout time.Duration) time.Duration { return min(left+earned, timeout) })
}

// Sent records that n bytes were written. The timeout begins when a bad link would have carried
// them, or when the peer responds.
func (t *Timer) Sent(n int) {
	t.update(func(left, timeout time.Duration) time.Duration {
		return min(max(left, timeout)+DrainTime(n), timeout+DrainTime(maxBufferedBytes))
	})
}

// DrainTime returns how long the last of n written bytes may still need to leave on a bad link.
func DrainTime(n int) time.Duration {
	return time.Duration(min(n, maxBufferedBytes)) * time.Second / drainBytesPerSecond
}

// pause stops the clock of this timer, but not of those around it, until resume.
func (t *Timer) pause() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pausedAt = time.Now()
}

func (t *Timer) resume() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pausedAt.IsZero() || t.stopped {
		return
	}
	left := t.deadline.Sub(t.pausedAt)
	t.deadline, t.pausedAt = time.Now().Add(left), time.Time{}
	t.alarm.Reset(left)
}

// Reader returns a reader that reports the bytes of r as received. The timer ends only its context,
// so r must be something that this context interrupts.
func (t *Timer) Reader(r io.Reader) io.Reader { return &reader{r, t.Received} }

// reader reports how many bytes each read returned.
type reader struct {
	io.Reader
	report func(n int)
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		r.report(n)
	}
	return n, err
}
