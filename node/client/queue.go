// queue.go bounds the calls that run at once, and lets Close end them.

package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const defaultMaxCalls = 64

// ErrClosed is the cause of a call that Close has ended.
var ErrClosed = errors.New("the client was closed")

// callQueue gives calls their turns, in order.
type callQueue struct {
	slots    chan struct{}
	answered atomic.Pointer[time.Time] // when a call last ended with the service's answer
}

func newCallQueue(maxCalls int) *callQueue {
	if maxCalls <= 0 {
		maxCalls = defaultMaxCalls
	}
	return &callQueue{slots: make(chan struct{}, maxCalls)}
}

// enter waits for a slot, after which leave must follow. Unless limit is zero, the wait ends then.
// Each answer to another call moves the limit, so that a queue which moves never times out. enter
// returns the limit as it is by then.
func (q *callQueue) enter(ctx context.Context, limit time.Time) (time.Time, error) {
	select {
	case q.slots <- struct{}{}:
		return limit, nil
	default:
	}
	// The channel keeps the order of its senders, so the wait must be one select.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if !limit.IsZero() {
		// Most waits end before the limit, and so need no goroutine.
		timer := time.AfterFunc(time.Until(limit), func() { q.cancelAtLimit(ctx, cancel, limit) })
		defer timer.Stop()
	}
	select {
	case q.slots <- struct{}{}:
		return q.extend(limit), nil
	case <-ctx.Done():
		return limit, fmt.Errorf("waiting behind other calls: %w", context.Cause(ctx))
	}
}

func (q *callQueue) cancelAtLimit(ctx context.Context, cancel context.CancelCauseFunc,
	limit time.Time) {
	for limit = q.extend(limit); time.Now().Before(limit); limit = q.extend(limit) {
		select {
		case <-time.After(time.Until(limit)):
		case <-ctx.Done():
			return
		}
	}
	cancel(context.DeadlineExceeded)
}

func (q *callQueue) extend(limit time.Time) time.Time {
	if last := q.answered.Load(); last != nil && !limit.IsZero() &&
		last.Add(callTimeout).After(limit) {
		return last.Add(callTimeout)
	}
	return limit
}

func (q *callQueue) leave(answered bool) {
	if answered {
		q.answered.Store(new(time.Now()))
	}
	<-q.slots
}

// runningCalls ends the calls that began before a Close. Its zero value is ready.
type runningCalls struct {
	mu     sync.Mutex
	closed context.Context // nil until a call begins
	close  context.CancelFunc
	// parent is that of the client whose At made this one. Its Close ends these calls too.
	parent *runningCalls
}

// closeSignals has a context for each client whose Close ends a call.
type closeSignals []context.Context

func (s closeSignals) isClosed() bool {
	return slices.ContainsFunc(s, func(closed context.Context) bool { return closed.Err() != nil })
}

// untilClose returns the contexts that the next Close ends.
func (r *runningCalls) untilClose() closeSignals {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed == nil {
		r.closed, r.close = context.WithCancel(context.Background())
	}
	return append(r.parent.untilClose(), r.closed)
}

func (r *runningCalls) endAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed != nil {
		r.close()
		r.closed = nil
	}
}

// endWith returns a context that also ends with a signal, and then has the cause ErrClosed.
func endWith(ctx context.Context, signals closeSignals) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stops := make([]func() bool, len(signals))
	for i, closed := range signals {
		stops[i] = context.AfterFunc(closed, func() { cancel(ErrClosed) })
	}
	if signals.isClosed() {
		cancel(ErrClosed) // at once, and not from another goroutine
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		cancel(nil)
	}
}
