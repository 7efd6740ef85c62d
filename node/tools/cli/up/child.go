// child.go keeps one process running.

package up

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/run"
	"concordat/node/tools/nodeproc"
)

const (
	minRestartDelay = time.Second
	maxRestartDelay = 30 * time.Second
	// settleDelay is how long a process must have run to count as started.
	settleDelay = 10 * time.Second
	// stopTimeout is how long a process may take to stop before it is killed.
	stopTimeout = 30 * time.Second
)

// child is the node or the follower.
type child struct {
	name string
	// command returns the command for one start, made with exec.CommandContext.
	command func(context.Context) (*exec.Cmd, error)
	// prepare, unless nil, runs before each start. It may return a function to run beside the
	// process, which reports whether that must be stopped and started again.
	prepare func(context.Context) (watch func(context.Context) (restart bool))
	// mustStart: a first start that fails by itself is not repeated.
	mustStart bool
	say       func(format string, args ...any)
}

// supervise runs the process, and again whenever it ends, until the context ends.
func (c *child) supervise(ctx context.Context) error {
	backoff := retry.Backoff{Min: minRestartDelay, Max: maxRestartDelay}
	for isFirst := true; ; isFirst = false {
		began := time.Now()
		err := c.runWatched(ctx)
		switch {
		case ctx.Err() != nil:
			return err
		case err == nil: // it was stopped for a restart
			continue
		case time.Since(began) >= settleDelay:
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
func (c *child) runWatched(ctx context.Context) error {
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
func (c *child) runOnce(ctx context.Context) error {
	// The system kills a child when the thread that started it ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd, err := c.command(ctx)
	if err == nil {
		nodeproc.SetKillWithParent(cmd)
		cmd.WaitDelay = stopTimeout
		err = cmd.Start()
	}
	if err != nil && ctx.Err() != nil {
		return nil
	} else if err != nil {
		return fmt.Errorf("the %s cannot start: %w", c.name, err)
	}
	c.say("the %s runs as process %d", c.name, cmd.Process.Pid)
	_ = cmd.Wait() // the state tells more
	return c.describeEnd(cmd.ProcessState, ctx.Err() != nil)
}

func (c *child) describeEnd(state *os.ProcessState, wasAsked bool) error {
	switch code := state.ExitCode(); {
	case wasAsked && wasKilled(state):
		return fmt.Errorf("the %s did not stop, and was killed", c.name)
	case wasAsked:
		return nil
	case code > 0:
		return &run.ExitError{Code: code, Err: fmt.Errorf(
			"the %s failed with exit code %d: its last line says why", c.name, code)}
	}
	return fmt.Errorf("the %s %w (%v)", c.name, errEnded, state)
}

func wasKilled(state *os.ProcessState) bool {
	status, ok := state.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
}
