package frontend

import (
	"context"
	"errors"
	"math"
	"net/http"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/serve/admission"
)

// This file makes requests wait for the links between the nodes: writes on the primary, and
// forwarded requests on a backup (DESIGN.md, Admission).

const (
	// admissionTimeout is how long a request waits for its turn in all. On a link of 10 Mbit/s the
	// largest request of the default limits takes a third of it.
	admissionTimeout = 5 * time.Second
	// maxVoteBytes is the largest request of a member that goes before all others. Ballots and
	// most proposals are much smaller.
	maxVoteBytes = 16 << 10
	// forwardedHeadBytes is what a forwarded request counts for beside its body.
	forwardedHeadBytes = 256
	// maxForwardedWrites is the number of writes that a backup forwards at once. It is that of the
	// calls that share a connection, so that no queue forms there, where callers take no turns.
	maxForwardedWrites = 512
)

// NewWriteGate returns the gate for Config.Writes. It stays an eighth below Config.MaxUncommitted,
// which refuses every user alike. A very small limit is left to do that, as in CCF.
func NewWriteGate(maxUncommitted uint64) *admission.Gate {
	const leastWrites = 1024
	if maxUncommitted == 0 || maxUncommitted > math.MaxInt32 {
		return admission.NewGate(math.MaxInt32)
	}
	return admission.NewGate(max(int(maxUncommitted-maxUncommitted/8), leastWrites))
}

// errAwaitsAdmission drops a run whose write must wait for its turn.
var errAwaitsAdmission = errors.New("the write waits for its turn")

// admissionState is how far a request has come with a gate.
type admissionState struct {
	permit admission.Permit
	wanted int // the size of the write that this run could not submit; 0 for none
	waited time.Duration
	// refused says that the request waited in vain.
	refused bool
}

// tryAdmitCaller gets a permit that the caller may have before those who wait: for a vote or
// another small request of a member, and for the small request of a light caller.
func (c *Context) tryAdmitCaller(gate *admission.Gate, size int) (admission.Permit, bool) {
	if c.Actor != appActor && c.Caller != nil && len(c.Req.Body) <= maxVoteBytes {
		return gate.TryAdmitVote(c.budgetCaller(), size)
	}
	return gate.TryAdmitFor(c.budgetCaller(), size)
}

// admitWrite gets the permit for the transaction's writes. Only a slow endpoint waits for it here.
func (c *Context) admitWrite() (err error) {
	gate, a := c.Frontend.cfg.Writes, &c.admission
	if gate == nil {
		return nil
	}
	// A run after a wait may write a little more than the one before it.
	size, granted := ledger.EntrySize(c.tx.WriteSet()), a.permit.Size()
	if c.IsConfidential() {
		size = c.admittedBytes()
	}
	if size <= granted+granted/4 {
		return nil
	}
	a.permit.Release()
	var ok bool
	if a.permit, ok = gate.TryAdmit(size); !ok {
		a.permit, ok = c.tryAdmitCaller(gate, size)
	}
	switch {
	case ok:
	case c.Endpoint.Slow > 0: // a second run would hold its permit while the links stand idle
		a.permit, err = c.awaitPermit(gate, size)
	default:
		a.wanted, err = size, errAwaitsAdmission
	}
	return err
}

// awaitWriteAdmission drops a run whose write was not admitted, and waits for its turn. After nil
// the request runs again.
func (c *Context) awaitWriteAdmission() (err error) {
	a := &c.admission
	size := a.wanted
	a.wanted = 0
	c.endTurn()
	c.ticket = nil
	c.dropRun()
	a.permit, err = c.awaitPermit(c.Frontend.cfg.Writes, size)
	return err
}

// admitForwarding gets the permit to forward a request. Requests that write nothing need none.
func (c *Context) admitForwarding() (p admission.Permit, err error) {
	gate, size := c.Frontend.forwards, forwardedHeadBytes+len(c.Req.Body)
	if c.Endpoint.Mode != ReadWrite {
		return p, nil
	}
	if p, ok := gate.TryAdmit(size); ok {
		return p, nil
	}
	c.identifyCaller()
	if p, ok := c.tryAdmitCaller(gate, size); ok {
		return p, nil
	}
	return c.awaitPermit(gate, size)
}

// endForwarding ends a forwarded request's permit. A request that the primary refused earns the
// next ones nothing, since its bytes crossed the link in vain.
func (c *Context) endForwarding(p *admission.Permit) {
	if c.relayed && c.Resp.Status != http.StatusServiceUnavailable {
		p.Passed()
	}
	p.Release()
}

// awaitPermit queues at a gate, for no longer than the caller would wait for a commit.
func (c *Context) awaitPermit(gate *admission.Gate, size int) (admission.Permit, error) {
	began, timeout := time.Now(), admissionTimeout
	if c.wait.timeout > 0 {
		timeout = min(timeout, c.wait.timeout)
	}
	ctx, cancel := context.WithTimeout(c.Ctx, timeout-c.admission.waited)
	defer cancel()
	c.Session.Away()
	p, ok := gate.Await(ctx, c.budgetCaller(), size)
	c.admission.waited += time.Since(began)
	if !c.Session.Back() || !ok {
		p.Release()
		c.admission.refused = true
		return p, refusal.ErrTooManyPending
	}
	return p, nil
}
