package frontend

import (
	"context"
	"errors"
	"hash/maphash"
	"net/http"
	"time"

	"concordat/ledger"
	"concordat/node/budget"
)

// This file draws a request's memory from the node's budget. A run never waits for memory. If a
// lease cannot grow, the run is dropped with all that it holds. The request then queues for what it
// lacked, and runs again with that.

const (
	// queueTimeout is how long a request waits for memory in all. It is below the time after which
	// a node that forwarded the request gives up.
	queueTimeout = 2 * time.Second
	// freeAnswerBytes is the size up to which an answer is part of what each connection takes.
	freeAnswerBytes = 16 << 10
)

// Causes that come from the budget.
var (
	errNoMemory     = errors.New("the node has no memory for the request")
	errScriptTooBig = errors.New("the script needs more memory than the node has for one")
)

// leases has the memory of one request.
type leases struct {
	script, answer, uncommitted, unflushed budget.Lease

	lacking *budget.Lease // the first that could not grow in this run
	need    int64         // the size that it should have had
	queued  time.Duration
}

// leases returns those of the request, once its caller is known.
func (c *Context) leases() *leases {
	if c.memory == nil {
		b, caller := c.Frontend.cfg.Budget, c.budgetCaller()
		answers := b.GovernanceAnswers
		if c.Actor == appActor {
			answers = b.Answers
		}
		c.memory = &leases{
			script: b.Scripts.Lease(caller), answer: answers.Lease(caller),
			uncommitted: b.Uncommitted.Lease(caller), unflushed: b.Unflushed.Lease(caller),
		}
	}
	return c.memory
}

var callerSeed = maphash.MakeSeed()

// budgetCaller tells registered callers apart by who they are. Anybody can make certificates, so
// all others count by their address.
func (c *Context) budgetCaller() budget.Caller {
	id := c.Caller
	if id != nil && len(id.Names) > 0 {
		id = id.Each[id.Names[len(id.Names)-1]]
	}
	switch {
	case id == nil || !c.Session.Recognised():
	case id.JWT != nil && id.JWT.Subject != "":
		subject := [2]string{id.JWT.KeyIssuer, id.JWT.Subject}
		return budget.Caller(maphash.Comparable(callerSeed, subject))
	case id.ID != "":
		return budget.Caller(maphash.String(callerSeed, id.ID))
	}
	return budget.Caller(maphash.Comparable(callerSeed, c.Session.Origin()))
}

func (m *leases) grow(l *budget.Lease, size int64) bool {
	if m.lacking == nil && !l.Grow(size) {
		m.lacking, m.need = l, size
	}
	return m.lacking == nil
}

// ChargeScript asks for all the memory that the request's script will have. After false the handler
// must return. Its result is dropped, and it may run again.
func (c *Context) ChargeScript(size int64) bool {
	b := c.Frontend.cfg.Budget
	if b == nil {
		return true
	}
	m := c.leases()
	if size > b.Plan.MaxScript() && m.lacking == nil {
		m.lacking, m.need = &m.script, size
	}
	return m.grow(&m.script, size)
}

// ChargeAnswer asks for memory that the answer will take beside Response.Body as the handler leaves
// it. The handler must return an error that it gets, and may then run again.
func (c *Context) ChargeAnswer(size int64) error {
	if size <= freeAnswerBytes || c.Frontend.cfg.Budget == nil {
		return nil
	}
	if m := c.leases(); !m.grow(&m.answer, size) {
		return errNoMemory
	}
	return nil
}

// chargeWrites asks for the memory that the application's writes take until they are flushed.
func (c *Context) chargeWrites() error {
	b := c.Frontend.cfg.Budget
	if b == nil || c.Actor != appActor || !b.Uncommitted.Metered() && !b.Unflushed.Metered() {
		return nil
	}
	m, size := c.leases(), c.tx.Bytes()
	if !m.grow(&m.uncommitted, size) || !m.grow(&m.unflushed, size) {
		return errNoMemory
	}
	return nil
}

// holdWrites leaves that memory with the transaction.
func (c *Context) holdWrites(id ledger.TxID) {
	if m := c.memory; m != nil {
		m.uncommitted.HoldUntil(id.Seqno)
		m.unflushed.HoldUntil(id.Seqno)
	}
}

// lacksMemory reports whether a lease could not grow in this run.
func (c *Context) lacksMemory() bool { return c.memory != nil && c.memory.lacking != nil }

// releaseRun returns the memory that a run needed, except that of its answer.
func (c *Context) releaseRun() {
	if m := c.memory; m != nil {
		m.script.Release()
		m.uncommitted.Release()
		m.unflushed.Release()
	}
}

// awaitMemory drops a run that lacked memory, and queues for it. After nil the request runs again.
func (c *Context) awaitMemory() error {
	m, limit := c.memory, c.Frontend.cfg.Budget.Plan.MaxScript()
	lease, size := m.lacking, m.need
	m.lacking = nil
	c.release()
	c.releaseRun()
	m.answer.Release()
	c.letGo()
	c.Kept, c.Trace, c.lastWrites, c.localCommit = nil, nil, nil, nil
	c.Resp.Reset()
	if lease == &m.script && size > limit {
		return because{errScriptTooBig, []any{limit >> 20}}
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

// holdAnswer gives the finished answer the lease for its size. Answers that commit could not charge
// in advance are replaced if there is no memory: errors, and those of the primary.
func (c *Context) holdAnswer() {
	c.releaseRun()
	size := int64(c.Resp.Size())
	if c.Frontend.cfg.Budget == nil || size <= freeAnswerBytes && c.memory == nil {
		return
	}
	if c.relayed && c.Actor == appActor { // only the primary knows the caller so far
		_ = c.authenticate(c.Endpoint.Auth) // one that is unknown here counts by address
		c.release()
	}
	lease := &c.leases().answer
	switch {
	case c.Resp.Stream != nil: // as the handler charged it
	case size <= freeAnswerBytes:
		lease.Release()
		return
	case c.written != ledger.TxID{} || lease.Grow(size):
		lease.Settle(size)
	default:
		lease.Release()
		c.dropAnswer()
		return
	}
	c.Resp.Lease = lease
}

// dropAnswer replaces an answer for which there is no memory. Only one that certainly wrote nothing
// asks the client to retry. A backup cannot tell by the endpoint: the primary may have a newer one.
func (c *Context) dropAnswer() {
	id := c.Resp.Get(headerTxID)
	if id == "" || !c.relayed {
		c.fail(errNoMemory)
		return
	}
	e := Errorf(http.StatusInternalServerError, CodeInternalError,
		"The primary executed the request at %s, but this node has no memory for its answer: do not send it again unless that is safe, and ask the primary for large answers.", id)
	e.Header = append(e.Header, field(headerTxID, id))
	c.fail(e)
}
