package frontend

import (
	"context"
	"errors"
	"fmt"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
)

// This file confirms a response that wrote nothing, for linearizable reads and for requests that
// wait for the commit (DESIGN.md, Waiting for a commit). The state that it read must be current,
// which means that it has all that was committed when the request came in, and committed itself.

// confirmation is how far a request has come with that.
type confirmation struct {
	passedBarrier bool          // every snapshot that begins from now on is current
	coversRepeat  bool          // see ConfirmRepeat
	waited        time.Duration // of the allowed time
	separate      ledger.TxID   // the snapshot of this run's SeparateTx
}

// errStaleSnapshot asks for another run, on a state that is read after the barrier.
var errStaleSnapshot = fmt.Errorf("the state is older than the barrier: %w", refusal.ErrConflict)

// wantsConfirmation reports whether the caller or the endpoint waits for commits. Endpoint.Finish
// is a writing endpoint's own way to wait; for a replayed write it alone decides how long.
func (c *Context) wantsConfirmation() bool {
	if c.Endpoint == nil {
		return c.wait.requested
	}
	return c.linearRead.requested || c.waitsForCommit() || c.confirmation.coversRepeat ||
		c.Endpoint.Finish != nil && c.Endpoint.Mode == ReadWrite && c.repeats.IsZero()
}

// ConfirmRepeat lets Endpoint.Authorize ask that a response that wrote nothing is confirmed, even a
// replayed one. The timeout of the caller's own wait takes precedence over limit.
func (c *Context) ConfirmRepeat(limit time.Duration) {
	c.confirmation.coversRepeat = true
	if !c.wait.requested {
		c.wait.timeout = limit
	}
}

// awaitReadBarrier holds a request before its run, until this node has applied all that was
// committed when it came in. One that may write here does not wait: its commit confirms its reads.
func (c *Context) awaitReadBarrier() error {
	if c.confirmation.passedBarrier || !c.wantsConfirmation() {
		return nil
	}
	switch l, mode := c.Ledger(), c.Endpoint.Mode; {
	case c.linearRead.requested && mode == ReadWrite:
		return c.linearizableWriteError()
	case c.linearRead.requested && l == nil:
		return c.notConfirmedError()
	case c.linearRead.requested:
	case c.wait.proof: // it may become a transaction, like a write
		return nil
	case l == nil || mode == NoTx || mode == ReadWrite && l.CanReplicate():
		return nil
	}
	c.releaseTx() // the state seen so far may be old
	if _, err := c.passBarrier(); err != nil {
		return err
	}
	return errStaleSnapshot
}

// passBarrier returns a seqno that is applied here, and covers all that is committed anywhere.
func (c *Context) passBarrier() (at ledger.Seqno, err error) {
	err = c.awaitConsensus(func(ctx context.Context) (err error) {
		at, err = c.Ledger().ReadIndex(ctx)
		return err
	})
	if err != nil {
		return 0, c.notConfirmedError()
	}
	c.confirmation.passedBarrier = true
	return at, nil
}

// confirmResponse holds the response of a run, which ended with cause, until what it read is
// confirmed. It returns false when that was stale or rolled back: the request must run again.
func (c *Context) confirmResponse(cause error) (done bool) {
	if !c.wantsConfirmation() || !c.restsOnReads(cause) {
		return c.confirmNoEvents()
	}
	switch err := c.confirmSnapshot(); {
	case errors.Is(err, errStaleSnapshot) && !c.execution.calledBack:
		return false
	case err != nil:
		c.respondWithError(c.notConfirmedError())
	case c.linearRead.requested && c.confirmation.passedBarrier:
		c.Resp.Set(headerRead, readLinearizable)
	}
	return true
}

// restsOnReads reports whether this node made the response, and no write of its own backs it. The
// node's reasons for not serving a request now say nothing about the state, and go out at once.
func (c *Context) restsOnReads(cause error) bool {
	if c.handedOn || !c.written.IsZero() {
		return false
	}
	if c.linearRead.requested && c.Endpoint != nil && !c.confirmation.passedBarrier {
		return false // it was refused before it ran
	}
	if e, own := asError(cause); own {
		return e.Code != CodeSessionConsistencyLost
	}
	// Whether a run needed the keyring depends on what it read.
	return findErrorMapping(cause) == nil ||
		c.IsConfidential() && errors.Is(cause, refusal.ErrNoKeyring)
}

// confirmSnapshot waits until the state that the run read is known to be current and committed.
func (c *Context) confirmSnapshot() error {
	if c.tx == nil || !c.tx.Touched() {
		return nil
	}
	snapshot := c.tx.SnapshotID()
	c.releaseRun()
	if !c.confirmation.passedBarrier {
		at, err := c.passBarrier()
		if err != nil {
			return err
		}
		if snapshot.Seqno < at && !leadsView(c.Ledger(), snapshot.View) {
			return errStaleSnapshot
		}
	}
	if err := c.awaitSnapshotCommit(snapshot); err != nil {
		return err
	}
	return c.awaitSnapshotCommit(c.confirmation.separate)
}

// leadsView reports whether this node is the primary of a view. If it still is after a barrier,
// each of its snapshots in that view was the service's newest state when it began.
func leadsView(l Ledger, view ledger.View) bool { return l.CanReplicate() && l.View() == view }

// releaseRun gives up what others may wait for: the snapshot, the turn, the permit to write and
// governance's lock.
func (c *Context) releaseRun() {
	c.admission.permit.Release()
	c.releaseTx()
	c.endTurn()
	c.releaseRetained()
	c.ticket, c.Kept = nil, nil
}

func (c *Context) awaitSnapshotCommit(id ledger.TxID) error {
	if id.Seqno == 0 {
		return nil
	}
	return c.awaitConsensus(func(ctx context.Context) error {
		err := c.Ledger().WaitCommitted(ctx, id)
		if errors.Is(err, refusal.ErrInvalid) {
			return errStaleSnapshot
		}
		return err
	})
}

// awaitConsensus calls wait with what is left of the allowed time. Runs use none of it.
func (c *Context) awaitConsensus(wait func(context.Context) error) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(c.Ctx, c.confirmationTimeout()-c.confirmation.waited)
	defer cancel()
	c.Session.Away()
	err := wait(ctx)
	c.confirmation.waited += time.Since(began)
	if !c.Session.Back() {
		return refusal.ErrStopped
	}
	return err
}

func (c *Context) confirmationTimeout() time.Duration {
	if c.linearRead.requested {
		return c.linearRead.timeout
	}
	return c.wait.timeout
}

// notConfirmedError replaces a response that could not be confirmed. The repeat of a write that may
// still commit gets the same timeout as that write.
func (c *Context) notConfirmedError() error {
	id := c.repeats
	if c.recordsRun() && c.keyed != nil { // otherwise it would tell whether the key is in use
		return unknownOutcomeError()
	}
	if id.IsZero() || c.Ledger().TxStatus(id) == "Committed" {
		return errorWithArgs{errNotConfirmed, []any{c.confirmationTimeout()}}
	}
	e := toHTTPError(errorWithArgs{errCommitTimeout, []any{id, c.wait.timeout}})
	e.Header = append(e.Header, headerField(headerTxID, id.String()))
	return e
}
