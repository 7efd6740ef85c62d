package historical

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"concordat/ledger"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// TxIDHeader names a transaction, in responses and in requests for a past state.
const TxIDHeader = "x-ms-ccf-transaction-id"

// retryAfter tells clients how long to wait, in seconds (docs/spec/http.md, Past transactions).
const retryAfter = "3"

// queryTimeout is how long a request waits for its transaction before the client is told to come
// back. Nearly all are read within a millisecond, and a client comes back only after seconds.
const queryTimeout = 20 * time.Millisecond

// Query finds the transaction that a request names. If it returns nil without an error, it has
// written the response: "not yet", 202.
func Query(c *frontend.Context, cache *Cache, text string) (*Transaction, error) {
	id, err := ledger.ParseTxID(text)
	if err != nil {
		return nil, frontend.Errorf(http.StatusNotFound, frontend.CodeTransactionInvalid,
			"Could not extract Transaction Id")
	}
	l := c.Ledger()
	if l == nil {
		return nil, frontend.Errorf(http.StatusInternalServerError,
			frontend.CodeTransactionPendingOrUnknown, "Node is not fully configured")
	}
	if err := checkCommitted(c, id, l.TxStatus(id)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(c.Ctx, queryTimeout)
	defer cancel()
	t, err := cache.fetchForClient(ctx, id)
	if t != nil || err != nil {
		return t, err
	}
	c.Resp.Set("retry-after", retryAfter)
	return nil, c.Raw(http.StatusAccepted,
		"text/plain", fmt.Appendf(nil, "Historical transaction %s is not currently available.", id))
}

// Await waits for the commit of a transaction and then for its read. It returns nil without an
// error if that takes longer than the timeout; a read that has begun goes on for the next call.
func Await(c *frontend.Context, cache *Cache, id ledger.TxID,
	timeout time.Duration) (*Transaction, error) {
	ctx, cancel := context.WithTimeout(c.Ctx, timeout)
	defer cancel()
	if l := c.Ledger(); l.WaitCommitted(ctx, id) != nil {
		if status := l.TxStatus(id); status == "Invalid" {
			return nil, checkCommitted(c, id, status)
		}
		return nil, nil
	}
	return cache.fetchForClient(ctx, id)
}

// isLost reports whether a recovery has left no file with an entry.
func (c *Cache) isLost(seqno ledger.Seqno) bool {
	return c.cfg.LostThrough != nil && seqno <= c.cfg.LostThrough()
}

func lostError(id ledger.TxID) error {
	return frontend.Errorf(http.StatusNotFound, frontend.CodeTransactionInvalid,
		"Transaction %s is not in the ledger any more: the service was recovered from a snapshot, without the files of before.", id)
}

// fetchForClient is Soon for a committed transaction, with errors in the form of responses.
func (c *Cache) fetchForClient(ctx context.Context, id ledger.TxID) (*Transaction, error) {
	if ids := c.cfg.Identities; ids != nil && ids.Recovering(id) {
		return nil, frontend.Errorf(http.StatusNotFound, frontend.CodeTransactionInvalid,
			"Transaction %s was committed before the service was recovered. It can be queried once members have submitted their recovery shares and the service is open.", id)
	}
	t, err := c.Soon(ctx, id.Seqno)
	if err != nil && c.isLost(id.Seqno) {
		return nil, lostError(id)
	}
	if unavailable, ok := errors.AsType[*frontend.Error](err); ok {
		return nil, unavailable
	}
	if err != nil {
		return nil, frontend.Errorf(http.StatusInternalServerError,
			frontend.CodeTransactionPendingOrUnknown, "%s", err.Error())
	}
	return t, nil
}

// checkCommitted turns every status except Committed into the recorded response.
func checkCommitted(c *frontend.Context, id ledger.TxID, status string) error {
	code := frontend.CodeTransactionInvalid
	switch status {
	case "Committed":
		return nil
	case "Pending", "Unknown":
		code = frontend.CodeTransactionPendingOrUnknown
	}
	e := frontend.Errorf(http.StatusNotFound, code,
		"Only committed transactions can be queried. Transaction %s is %s", id, status)
	if code == frontend.CodeTransactionPendingOrUnknown {
		e.Header = append(e.Header, server.Field{Name: "cache-control", Value: "no-cache"})
	}
	return e
}
