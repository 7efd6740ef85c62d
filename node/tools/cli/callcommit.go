package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"concordat/node/client"
	"concordat/node/serve/http/server"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/shared/commitwait"
)

// callcommit.go keeps call from showing what is stale or not committed.

const (
	waitHeader  = "X-Concordat-Wait"
	readHeader  = "X-Concordat-Read"
	readOneNode = "To see what one node has, which may be stale, add --committed=false"
)

// isOfNode reports whether a path is about one node, which must answer also without a quorum.
func isOfNode(path string) bool { return strings.HasPrefix(path, "/node/") }

// exchange sends a request that does not go through Submit. The caller's own demands stay as they
// are. What Read cannot send waits for the commit, which confirms what it has read too.
func (f *callFlags) exchange(ctx context.Context, c *client.Client, path string,
	header http.Header, body []byte) (*client.Answer, error) {
	if !f.committed { // a closed service then waits only for what the request demands
		header = header.Clone()
		header.Set("X-Concordat-Attempt", rand.Text())
	}
	if !f.committed || isOfNode(path) || header.Get(waitHeader) != "" {
		return c.Do(ctx, f.method, path, header, body)
	}
	own := header.Get(idempotencyHeader) + header.Get("X-Idempotency-Key") + header.Get(readHeader)
	if f.method == http.MethodGet && body == nil && own == "" {
		if response, err := read(ctx, c, path, header); err != nil || !isOfWritingGet(response) {
			return response, err
		}
	}
	header = header.Clone()
	header.Set(waitHeader, "committed")
	return c.Do(ctx, f.method, path, header, body)
}

// read returns the last answer to a linearizable read, whatever its status.
func read(ctx context.Context, c *client.Client, path string,
	header http.Header) (*client.Answer, error) {
	result, err := c.Read(ctx, escapePath(path), callOptions(header)...)
	if failed, ok := errors.AsType[*client.CallError](err); ok {
		_, isAnswer := errors.AsType[*client.ServiceError](err)
		result = failed.Result
		if result == nil || !isAnswer && result.Status != http.StatusAccepted {
			return nil, failed.Cause
		}
	}
	return &result.Answer, nil
}

// isOfWritingGet reports whether a node has refused a read because its endpoint may write, as each
// one of an app.json without a mode may.
func isOfWritingGet(response *client.Answer) bool {
	return response.Status == http.StatusBadRequest &&
		response.Header.Get(server.HeaderExecuted) == "no"
}

// errorCode returns the code of the service's error, "" for none.
func errorCode(response *client.Answer) string {
	if e, ok := errors.AsType[*client.ServiceError](response.Err()); ok {
		return e.Code
	}
	return ""
}

// awaitCommit waits for the transaction of a success that the node has not held back: that of a
// write below /node, or any of CCF, which ignores the headers.
func (f *callFlags) awaitCommit(ctx context.Context, stderr io.Writer, c *client.Client,
	path string, response *client.Answer) error {
	id, isHeld := response.TxID(), response.Header.Get(server.HeaderReplyTo) != ""
	if isOfNode(path) {
		isHeld = !f.writes()
	}
	if !f.committed || isHeld || id.IsZero() || response.Err() != nil {
		return nil
	}
	err := commitwait.Wait(ctx, c, id, commitwait.Timeout, cmdutil.WaitPrinter(stderr))
	switch {
	case err == nil || errors.Is(err, client.ErrInvalid):
		return err
	case !f.writes():
		return cmdutil.NotReady(fmt.Errorf("the answer rests on transaction %s, which is not committed: %w. %s", id, err, readOneNode))
	}
	return cmdutil.NotRetryable(fmt.Errorf("%w: the request has run as transaction %s, which may still commit: ask /node/tx?transaction_id=%[2]s before you repeat it", err, id))
}
