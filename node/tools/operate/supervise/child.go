// child.go keeps one process running.

package supervise

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"

	"concordat/ledger/base/retry"
)

const (
	minRestartDelay = time.Second
	maxRestartDelay = 30 * time.Second
)

// timing has the limits of time for a process. Tests have other ones.
type timing struct {
	// loadTimeout is when a node counts as loaded that has shown no sign of it.
	loadTimeout time.Duration
	// settleDelay is how long a loaded process must have run to count as started.
	settleDelay time.Duration
	// stopTimeout is how long a process may take to stop before it is killed.
	stopTimeout time.Duration
}

var defaultTiming = timing{10 * time.Minute, 10 * time.Second, 30 * time.Second}

// child is the node or the follower.
type child struct {
	timing
	name string
	// run runs the process once, until it ends or the context does. It fails if it cannot start it.
	run func(context.Context) (exit, error)
	// prepare, unless nil, runs before each start. It may return a function to run beside the
	// process, which reports whether that must be stopped and started again.
	prepare func(context.Context) (watch func(context.Context) (restart bool))
	// mustStart: a first start that fails by itself is not repeated.
	mustStart bool
	say       func(format string, args ...any)
}

// exit is how one run of a process ended.
type exit struct {
	state *os.ProcessState
	// uptime counts from when the process had loaded, and is zero if it never did.
	uptime time.Duration
	// wasKilled: it did not stop in time. survives: even the kill has not ended it.
	wasKilled, survives bool
	// lacksReason: its output does not end with a message of the node.
	lacksReason bool
}

// supervise runs the process, and again whenever it ends, until the context ends.
func (c *child) supervise(ctx context.Context) error {
	backoff := retry.Backoff{Min: minRestartDelay, Max: maxRestartDelay}
	for isFirst := true; ; isFirst = false {
		uptime, err := c.runWatched(ctx)
		switch {
		case ctx.Err() != nil:
			return err
		case err == nil: // it was stopped for a restart
			continue
		case uptime >= c.settleDelay:
			backoff.Reset()
		case isFirst && c.mustStart && !errors.Is(err, errEnded):
			return err
		}
		delay := backoff.Next()
		c.say("%v; it starts again in %s", err, delay.Round(100*time.Millisecond))
		if retry.Sleep(ctx, delay) != nil {
			return nil
		}
	}
}

// runWatched is runOnce with the child's preparation.
func (c *child) runWatched(ctx context.Context) (uptime time.Duration, err error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if c.prepare == nil {
		return c.runOnce(ctx)
	}
	if watch := c.prepare(ctx); watch != nil {
		watcher.Go(func() {
			if watch(ctx) {
				stop()
			}
		})
	}
	return c.runOnce(ctx)
}

// errEnded means that somebody else stopped or killed a process.
var errEnded = errors.New("has ended")

// runOnce returns nil only if the context has ended, and the process did not have to be killed.
func (c *child) runOnce(ctx context.Context) (uptime time.Duration, err error) {
	// The system kills a child when the thread that started it ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	e, err := c.run(ctx)
	if err != nil && ctx.Err() != nil {
		return 0, nil
	} else if err != nil {
		return 0, fmt.Errorf("the %s cannot start: %w", c.name, err)
	}
	return e.uptime, c.describeEnd(e, ctx.Err() != nil)
}

func (c *child) describeEnd(e exit, wasAsked bool) error {
	switch code := e.state.ExitCode(); {
	case e.survives:
		return fmt.Errorf("the %s still runs, out of this command's reach: end it yourself, and name a command that stays in the foreground", c.name)
	case e.wasKilled:
		return fmt.Errorf("the %s did not stop, and was killed", c.name)
	case wasAsked:
		return nil
	case code > 0:
		return &FailedError{c.name, code, e.lacksReason}
	}
	return fmt.Errorf("the %s %w (%v)", c.name, errEnded, e.state)
}
