package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/retry"
)

// WaitFlags let a command wait for what it would otherwise report as not ready.
type WaitFlags struct {
	Wait    bool
	Timeout time.Duration
	stderr  func() io.Writer
}

const (
	// waitInterval is the time between two attempts.
	waitInterval = 200 * time.Millisecond
	// progressInterval is the least time before a line of progress, and between two.
	progressInterval = 3 * time.Second
)

// AddFlags declares the flags. until completes the words "wait until".
func (w *WaitFlags) AddFlags(c *cobra.Command, until string) {
	w.stderr = c.ErrOrStderr
	c.Flags().BoolVar(&w.Wait, "wait", false, "wait until "+until)
	c.Flags().DurationVar(&w.Timeout, "timeout", 5*time.Minute, "how long --wait waits")
}

// Poll makes an attempt. With --wait it repeats it while its error may pass, and returns the last
// such error after the timeout. Meanwhile it says on standard error what it waits for.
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
	progress := waitProgress{out: w.stderr(), printedAt: time.Now()}
	for {
		err := attempt(ctx)
		if err == nil || ctx.Err() == nil && !mayPass(err) {
			return err
		}
		if last == nil || ctx.Err() == nil { // an attempt that was cut short knows less
			last = err
			progress.report(err.Error(), time.Now())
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

// waitProgress prints why a command still waits, once for each reason.
type waitProgress struct {
	out       io.Writer
	repeats   RepeatFilter
	printedAt time.Time
}

func (p *waitProgress) report(reason string, now time.Time) {
	line := escape.Line(reason)
	if now.Sub(p.printedAt) >= progressInterval && p.repeats.Passes(line, now) {
		fmt.Fprintln(p.out, "waiting:", line)
		p.printedAt = now
	}
}

// mayPass reports whether a later attempt may go better. A node that starts or stops drops
// connections.
func mayPass(err error) bool {
	code := ExitCode(err)
	return code == ExitNotReady || code == ExitBehind || errors.Is(err, io.EOF) ||
		errors.As(err, new(*net.OpError))
}
