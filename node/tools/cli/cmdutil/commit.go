package cmdutil

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/shared/commitwait"
)

// CommitFlags say how long a command waits for its commit. With the zero value, and unless the
// user gives --timeout, that is as long as the service makes progress.
type CommitFlags struct {
	timeout time.Duration
	cmd     *cobra.Command // that has the flag, or nil
}

// AddFlags declares --timeout.
func (f *CommitFlags) AddFlags(c *cobra.Command) {
	f.cmd = c
	c.Flags().DurationVar(&f.timeout, "timeout", commitwait.Timeout,
		"how long to wait for the commit; exit code 3 if that was not long enough. Unless it is given, only time without progress counts")
}

func (f *CommitFlags) isGiven() bool { return f.cmd != nil && f.cmd.Flags().Changed("timeout") }

// Validate checks the flag.
func (f *CommitFlags) Validate() error {
	if f.isGiven() && f.timeout <= 0 {
		return Usagef("--timeout %s: want more than 0, or --wait=false", f.timeout)
	}
	return nil
}

// Limit describes the time after which Wait gives up, to follow the word "after".
func (f *CommitFlags) Limit() string {
	if f.isGiven() {
		return f.timeout.String()
	}
	return commitwait.Timeout.String() + " without progress"
}

// Wait waits for a commit, and says on stderr what takes long. When its time is over, the error
// matches context.DeadlineExceeded.
func (f *CommitFlags) Wait(ctx context.Context, stderr io.Writer, c *client.Client,
	id ledger.TxID) error {
	if f.isGiven() {
		return commitwait.WaitAtMost(ctx, c, id, f.timeout, WaitPrinter(stderr))
	}
	return commitwait.Wait(ctx, c, id, commitwait.Timeout, WaitPrinter(stderr))
}

// WaitPrinter returns a function that prints why a long wait goes on, once for each reason.
func WaitPrinter(stderr io.Writer) func(reason string) {
	progress := waitProgress{out: stderr, printedAt: time.Now()}
	return func(reason string) { progress.report(reason, time.Now()) }
}

// TransferPrinter returns a client.Options.Progress that tells how far slow transfers are.
func TransferPrinter(stderr io.Writer) func(client.Transfer) {
	var mu sync.Mutex
	var printedAt time.Time
	return func(t client.Transfer) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(t.Began) < progressInterval || time.Since(printedAt) < progressInterval {
			return
		}
		printedAt = time.Now()
		verb := "received"
		if t.Sending {
			verb = "sent"
		}
		fmt.Fprintf(stderr, "%s %.1f of %.1f MB\n", verb, float64(t.Done)/1e6, float64(t.Total)/1e6)
	}
}
