package frontend

import (
	"context"
	"errors"
	"hash/maphash"
	"net/http"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/host/budget"
)

// This file draws a request's memory from the node's budget. A run never waits for memory. If a
// lease cannot grow, the run is dropped with all that it holds. The request then queues for what it
// lacked, and runs again with that.

const (
	// queueTimeout is how long a request waits for memory in all. It is below the time after which
	// a node that forwarded the request gives up.
	queueTimeout = 2 * time.Second
	// maxUnchargedResponse is the size up to which a response is part of what each connection
	// takes.
	maxUnchargedResponse = 16 << 10
)

// Causes that come from the budget.
var (
	errNoMemory     = errors.New("the node has no memory for the request")
	errScriptTooBig = errors.New("the script needs more memory than the node has for one")
)

// requestLeases has the memory of one request.
type requestLeases struct {
	script, response, uncommitted, unflushed budget.Lease

	failed     *budget.Lease // the first that could not grow in this run
	neededSize int64         // the size that it should have had
	queued     time.Duration
}

// ensureLeases returns those of the request, once its caller is known.
func (c *Context) ensureLeases() *requestLeases {
	if c.memory == nil {
		b, caller := c.Frontend.cfg.Budget, c.budgetCaller()
		answers := b.GovernanceResponses
		if c.Actor == appActor {
			answers = b.Responses
		}
		c.memory = &requestLeases{
			script: b.Scripts.Lease(caller), response: answers.Lease(caller),
			uncommitted: b.Uncommitted.Lease(caller), unflushed: b.Unflushed.Lease(caller),
		}
	}
	return c.memory
}

var callerSeed = maphash.MakeSeed()

// budgetCaller tells registered callers apart by who they are. Anybody can make certificates, so
// all others count by their address.
func (c *Context) budgetCaller() budget.Caller {
	if caller, ok := registeredCaller(c.Caller); ok && c.Session.Recognised() {
		return caller
	}
	return budget.Caller(maphash.Comparable(callerSeed, c.Session.ClientAddress()))
}

// registeredCaller returns whom an identity names. Of several policies, the last that names
// somebody counts.
func registeredCaller(id *Identity) (budget.Caller, bool) {
	switch {
	case id == nil || id.Policy == "any_cert":
	case len(id.Names) > 0:
		for i := len(id.Names) - 1; i >= 0; i-- {
			if caller, ok := registeredCaller(id.Each[id.Names[i]]); ok {
				return caller, true
			}
		}
	case id.JWT != nil && id.JWT.Subject != "":
		subject := [2]string{id.JWT.KeyIssuer, id.JWT.Subject}
		return budget.Caller(maphash.Comparable(callerSeed, subject)), true
	case id.Org != nil: // it can issue any number of certificates
		return budget.Caller(maphash.String(callerSeed, id.Org.Organisation)), true
	case id.ID != "":
		return budget.Caller(maphash.String(callerSeed, id.ID)), true
	}
	return 0, false
}

// identifyCaller authenticates outside a run, only for budgetCaller. If a policy refuses or panics,
// it returns false, and the caller counts by address; the run reports why.
func (c *Context) identifyCaller() (admitted bool) {
	defer c.releaseTx()
	defer func() { _ = recover() }()
	return c.authenticate(c.Endpoint.Auth) == nil
}

func (m *requestLeases) growLease(l *budget.Lease, size int64) bool {
	if m.failed == nil && !l.Grow(size) {
		m.failed, m.neededSize = l, size
	}
	return m.failed == nil
}

// ChargeScript leases all the memory that the request's script will have. After false the handler
// must return. Its result is dropped, and it may run again.
func (c *Context) ChargeScript(size int64) bool {
	b := c.Frontend.cfg.Budget
	if b == nil {
		return true
	}
	m := c.ensureLeases()
	if size > b.Plan.MaxScript() && m.failed == nil {
		m.failed, m.neededSize = &m.script, size
	}
	return m.growLease(&m.script, size)
}

// ChargeResponse leases memory that the response will take beside Response.Body as the handler
// leaves it. The handler must return an error that it gets, and may then run again.
func (c *Context) ChargeResponse(size int64) error {
	if size <= maxUnchargedResponse || c.Frontend.cfg.Budget == nil {
		return nil
	}
	if m := c.ensureLeases(); !m.growLease(&m.response, size) {
		return errNoMemory
	}
	return nil
}

// chargeWrites leases the memory that the application's writes take until they are flushed.
func (c *Context) chargeWrites() error {
	b := c.Frontend.cfg.Budget
	if b == nil || c.Actor != appActor || !b.Uncommitted.Metered() && !b.Unflushed.Metered() {
		return nil
	}
	m, size := c.ensureLeases(), c.tx.Bytes()
	if c.IsConfidential() {
		size = int64(c.admittedBytes())
	}
	if !m.growLease(&m.uncommitted, size) || !m.growLease(&m.unflushed, size) {
		return errNoMemory
	}
	return nil
}

// chargePadded raises those leases to what a confidential write takes, which may not refuse it.
func (c *Context) chargePadded(tx *kv.Tx) {
	b, m := c.Frontend.cfg.Budget, c.memory
	if !c.IsConfidential() || m == nil {
		return
	}
	if b.Uncommitted.Metered() {
		m.uncommitted.ForceSize(tx.Bytes())
	}
	if b.Unflushed.Metered() {
		m.unflushed.ForceSize(tx.Bytes())
	}
}

// holdWriteLeases leaves that memory with the transaction.
func (c *Context) holdWriteLeases(id ledger.TxID) {
	if m := c.memory; m != nil {
		m.uncommitted.HoldUntil(id.Seqno)
		m.unflushed.HoldUntil(id.Seqno)
	}
}

// lacksMemory reports whether a lease could not grow in this run.
func (c *Context) lacksMemory() bool { return c.memory != nil && c.memory.failed != nil }

// releaseAttemptLeases returns the memory that a run needed, except that of its response.
func (c *Context) releaseAttemptLeases() {
	if m := c.memory; m != nil {
		m.script.Release()
		m.uncommitted.Release()
		m.unflushed.Release()
	}
}

// dropRun gives up all that a run has, before its request waits in a queue.
func (c *Context) dropRun() {
	c.releaseTx()
	c.releaseAttemptLeases()
	if c.memory != nil {
		c.memory.response.Release()
	}
	c.releaseRetained()
	c.Kept, c.Trace, c.lastWrites, c.localCommit = nil, nil, nil, nil
	c.Resp.Reset()
}

// awaitMemory drops a run that lacked memory, and queues for it. After nil the request runs again.
func (c *Context) awaitMemory() error {
	m, limit := c.memory, c.Frontend.cfg.Budget.Plan.MaxScript()
	lease, size := m.failed, m.neededSize
	m.failed = nil
	c.dropRun()
	if lease == &m.script && size > limit {
		return errorWithArgs{errScriptTooBig, []any{limit >> 20}}
	}
	ctx, cancel := context.WithTimeout(c.Ctx, queueTimeout-m.queued)
	defer cancel()
	began := time.Now()
	granted := lease.Await(ctx, size)
	if m.queued += time.Since(began); !granted {
		return errNoMemory
	}
	if lease == &m.script {
		lease.Grow(2 * size) // if it is free: the script was not at its end
	}
	return nil
}

// attachResponseLease gives the finished response the lease for its size. Responses that
// applyTransaction could not charge in advance are replaced if there is no memory: errors, and
// those of the primary.
func (c *Context) attachResponseLease() {
	c.releaseAttemptLeases()
	size := int64(c.Resp.Size())
	if c.Frontend.cfg.Budget == nil || size <= maxUnchargedResponse && c.memory == nil {
		return
	}
	if c.relayed && c.Actor == appActor { // only the primary knows the caller so far
		c.identifyCaller()
	}
	lease := &c.ensureLeases().response
	switch {
	case c.Resp.Stream != nil: // as the handler charged it
	case size <= maxUnchargedResponse:
		lease.Release()
		return
	case c.written != ledger.TxID{} || lease.Grow(size):
		lease.ForceSize(size)
	default:
		lease.Release()
		c.dropResponse()
		return
	}
	c.Resp.Lease = lease
}

// dropResponse replaces a response for which there is no memory. Only one that certainly wrote
// nothing asks the client to retry. A backup cannot tell by the endpoint: the primary may have a
// newer one.
func (c *Context) dropResponse() {
	id := c.Resp.Get(headerTxID)
	if id == "" || !c.relayed {
		c.respondWithError(errNoMemory)
		return
	}
	e := Errorf(http.StatusInternalServerError, CodeInternalError,
		"The primary executed the request at %s, but this node has no memory for its answer: do not send it again unless that is safe, and ask the primary for large answers.", id)
	e.Header = append(e.Header, headerField(headerTxID, id))
	c.respondWithError(e)
}
