package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

// callwrite.go sends the writes of call and register that wait for their commit.

const idempotencyHeader = "Idempotency-Key"

// writes reports whether the method may have an effect.
func (f *callFlags) writes() bool {
	return !slices.Contains([]string{"GET", "HEAD", "OPTIONS", "TRACE"}, strings.ToUpper(f.method))
}

// submits reports whether the request goes through Submit. That would replace the caller's own
// wait, and refuses X-Idempotency-Key, so such a request is sent once as it is.
func (f *callFlags) submits(header http.Header) bool {
	waits := f.committed || f.receipt != "" && header.Get("x-concordat-wait") == ""
	return f.writes() && waits && header.Get("X-Idempotency-Key") == ""
}

// submit returns the last answer to a write, also if that is a refusal. After an interruption it
// still tells the outcome.
func submit(ctx context.Context, c *client.Client, method, path string, header http.Header,
	body []byte) (*client.Result, *client.CallError) {
	options := []client.CallOption{client.FailFast()}
	for name, values := range header {
		if value := strings.Join(values, ", "); name == idempotencyHeader {
			options = append(options, client.OfferKey(value))
		} else {
			options = append(options, client.WithHeader(name, value))
		}
	}
	var content any
	if body != nil {
		content = body
	}
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	path, _, _ = strings.Cut(strings.ReplaceAll(path, " ", "%20"), "#")
	result, err := c.Submit(ctx, method, path, content, options...)
	failed, _ := errors.AsType[*client.CallError](err)
	_, isAnswer := errors.AsType[*client.ServiceError](err) // or the result is an earlier attempt's
	if isAnswer && failed.Result != nil && !errors.Is(failed, client.ErrUnknown) {
		return failed.Result, nil
	}
	return result, failed
}

// explainOutcome says what the caller can do after a write without an answer. Only a command that
// has its key already, at a service that knows keys, is safe to run again as it is.
func explainOutcome(failed *client.CallError, header http.Header) error {
	switch {
	case !errors.Is(failed, client.ErrUnknown):
		return failed
	case failed.Key == "" || failed.Result != nil && failed.Result.Status == http.StatusConflict:
		return fmt.Errorf("%w. %s", failed, lookBeforeRepeat)
	case failed.IsKeyUnconfirmed:
		return fmt.Errorf("%w. %s. No node has shown that it knows keys: only if the service runs Concordat and not CCF, a repeat with -H '%s: %s' is safe", failed, lookBeforeRepeat, idempotencyHeader, failed.Key)
	case header.Get(idempotencyHeader) != "":
		return cmdutil.NotReady(fmt.Errorf("%w. Run the same command again: with %s: %s it writes only once", failed, idempotencyHeader, failed.Key))
	}
	return fmt.Errorf("%w. To write only once, repeat the command with -H '%s: %s'", failed,
		idempotencyHeader, failed.Key)
}

const lookBeforeRepeat = "A repeat could write twice: first read whether the request has taken effect"
