package frontend

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"concordat/ledger/refusal"
	"concordat/node/http/server"
)

// Concordat's own request header: "x-concordat-read: linearizable" makes a read see every
// transaction that any client was told is committed before the read began, and nothing that is not
// committed itself, on any node. ";timeout=2s" bounds how long the read may take. Clients without
// the header get CCF's reads, which run on the state that the node has.
//
// How it works: the node asks the primary how far the service has committed, and the primary asks a
// majority (Raft's ReadIndex). The node waits until it has applied that point, runs the endpoint on
// its newest state, and holds the response until that state is committed.
const (
	headerRead         = "x-concordat-read"
	readLinearizable   = "linearizable"
	defaultReadTimeout = 5 * time.Second
)

// linearizableRead is the consistency that a request asked for.
type linearizableRead struct {
	requested     bool
	passedBarrier bool            // the barrier was passed
	ctx           context.Context // ends with the allowed time
	timeout       time.Duration
}

func parseReadHeader(req *server.Request) (linearizableRead, error) {
	text, ok := req.Lookup(headerRead)
	if !ok {
		return linearizableRead{}, nil
	}
	mode, timeout, ok := cutTimeout(text, defaultReadTimeout)
	if !ok || mode != readLinearizable {
		return linearizableRead{}, Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
			"Invalid value for %s: %q, expected %s, optionally followed by ;timeout=<duration up to %s>", headerRead, text, readLinearizable, maxWaitTimeout)
	}
	return linearizableRead{requested: true, timeout: timeout}, nil
}

// errStaleSnapshot asks for another run, on a state that is read after the barrier.
var errStaleSnapshot = fmt.Errorf("the state is older than the barrier: %w", refusal.ErrConflict)

// awaitReadBarrier holds a linearizable read until this node has applied all that was committed
// when the read came in.
func (c *Context) awaitReadBarrier() error {
	if !c.linearRead.requested || c.linearRead.passedBarrier {
		return nil
	}
	if c.Endpoint.Mode == ReadWrite {
		return Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
			"%s: %s is for endpoints that cannot write, and %s %s may write: leave the header out, or declare the endpoint readonly.",
			headerRead, readLinearizable, c.Endpoint.Verb, c.Endpoint.fullPath)
	}
	l := c.Ledger()
	if l == nil {
		return c.readNotConfirmedError()
	}
	c.releaseTx() // the state seen so far may be old
	c.Session.Away()
	_, err := l.ReadIndex(c.linearRead.ctx)
	if !c.Session.Back() || err != nil {
		return c.readNotConfirmedError()
	}
	c.linearRead.passedBarrier = true
	return errStaleSnapshot
}

func (c *Context) readNotConfirmedError() error {
	return errorWithArgs{errNotConfirmed, []any{c.linearRead.timeout}}
}

// confirmRead holds the response of a linearizable read until the state it saw is committed. It
// returns false when that state was rolled back: the read must run again.
func (c *Context) confirmRead() bool {
	if !c.linearRead.passedBarrier || c.Resp.Close {
		return true
	}
	if c.tx != nil && c.tx.Touched() {
		id := c.tx.SnapshotID()
		c.releaseTx()
		if id.Seqno > 0 {
			c.Session.Away()
			err := c.Ledger().WaitCommitted(c.linearRead.ctx, id)
			if !c.Session.Back() || c.linearRead.ctx.Err() != nil {
				c.respondWithError(c.readNotConfirmedError())
				return true
			}
			if err != nil {
				return false
			}
		}
	}
	c.Resp.Set(headerRead, readLinearizable)
	return true
}
