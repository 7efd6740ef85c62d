package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/retry"
)

// WaitFlags let a command wait for what it would otherwise report as not ready.
type WaitFlags struct {
	Wait    bool
	Timeout time.Duration
}

// waitInterval is the time between two attempts.
const waitInterval = 200 * time.Millisecond

// AddFlags declares the flags. until completes the words "wait until".
func (w *WaitFlags) AddFlags(c *cobra.Command, until string) {
	c.Flags().BoolVar(&w.Wait, "wait", false, "wait until "+until)
	c.Flags().DurationVar(&w.Timeout, "timeout", 5*time.Minute, "how long --wait waits")
}

// Poll makes an attempt. With --wait it repeats it while its error may pass, and returns the last
// such error after the timeout.
func (w *WaitFlags) Poll(ctx context.Context, attempt func(context.Context) error) error {
	if !w.Wait {
		return attempt(ctx)
	}
	if w.Timeout <= 0 {
		return Usagef("--timeout %s: want more than 0", w.Timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	var last error
	for {
		err := attempt(ctx)
		if err == nil || ctx.Err() == nil && !mayPass(err) {
			return err
		}
		if last == nil || ctx.Err() == nil { // an attempt that was cut short knows less
			last = err
		}
		if retry.Sleep(ctx, waitInterval) != nil {
			break
		}
	}
	if last = fmt.Errorf("after %s: %w", w.Timeout, last); ExitCode(last) == ExitError {
		return NotReady(last)
	}
	return last
}

// mayPass reports whether a later attempt may go better. A node that starts or stops drops
// connections.
func mayPass(err error) bool {
	code := ExitCode(err)
	return code == ExitNotReady || code == ExitBehind || errors.Is(err, io.EOF) ||
		errors.As(err, new(*net.OpError))
}
