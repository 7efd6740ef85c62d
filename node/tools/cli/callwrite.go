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
// wait, and refuses X-Idempotency-Key. Its key would also take the place of a request id, by which
// the endpoint knows a repeat of the command. So such a request is sent once as it is.
func (f *callFlags) submits(path string, header http.Header) bool {
	return f.writes() && (f.committed || f.receipt != "") && !isOfNode(path) &&
		header.Get(waitHeader) == "" && header.Get("X-Idempotency-Key") == "" &&
		(header.Get(idempotencyHeader) != "" || !mayHaveRequestID(header))
}

// mayHaveRequestID reports whether there is a header that an endpoint could take for a key.
func mayHaveRequestID(header http.Header) bool {
	for name := range header {
		if !slices.Contains([]string{"Accept", "Authorization", "Content-Type"}, name) &&
			!strings.HasPrefix(name, "X-Concordat-") {
			return true
		}
	}
	return false
}

// callOptions returns those for Submit and Read.
func callOptions(header http.Header) []client.CallOption {
	options := []client.CallOption{client.FailFast()}
	for name, values := range header {
		if value := strings.Join(values, ", "); name == idempotencyHeader {
			options = append(options, client.OfferKey(value))
		} else {
			options = append(options, client.WithHeader(name, value))
		}
	}
	return options
}

// escapePath does to a path what Do would, since Submit and Read refuse blanks and fragments.
func escapePath(path string) string {
	path, _, _ = strings.Cut(strings.ReplaceAll(path, " ", "%20"), "#")
	return path
}

// submit returns the last answer to a write, also if that is a refusal. After an interruption it
// still tells the outcome.
func submit(ctx context.Context, c *client.Client, method, path string, header http.Header,
	body []byte) (*client.Result, *client.CallError) {
	var content any
	if body != nil {
		content = body
	}
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	result, err := c.Submit(ctx, method, escapePath(path), content, callOptions(header)...)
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
