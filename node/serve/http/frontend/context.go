package frontend

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
	"concordat/node/host/metrics"
	"concordat/node/serve/http/server"
)

// Param is one path parameter, not decoded.
type Param struct {
	Name, Value string
}

// Context is a request on its way through an endpoint. After a conflict the endpoint runs again
// from the start: with a new transaction and an empty response. Of all that the run before had set,
// only Kept remains.
type Context struct {
	Ctx      context.Context
	Session  *server.Session
	Req      *server.Request
	Resp     *server.Response
	Frontend *Frontend
	Endpoint *Endpoint
	Actor    string // "node", "gov" or "app"
	Path     string // as requested, without query: "/app/log/private" or "/log/private"
	Local    string // without the actor's prefix
	Query    Query
	Params   []Param
	Caller   *Identity
	Attempt  int // 1 for the first run
	Trace    any // what the handler recorded for Config.Observe
	// what the handler needs when it runs again; a method Done, if it has one, is called when the
	// request has its response
	Kept any
	// the attempts that ended in a conflict; a read barrier or a wait for memory is none
	Conflicts int

	headRequest     *server.Request // the request itself while an endpoint for GET answers a HEAD
	routes          *Routes         // the dynamic ones, as this run sees them; nil for none
	padding         padding.Sizes   // of the endpoint, or of the primary's response
	tx              *kv.Tx
	written         ledger.TxID
	repeats         ledger.TxID // the transaction whose response this run sends again
	root            ledger.Digest
	opts            SubmitOptions
	applyWrites     *bool
	lastWrites      func()
	localCommit     func(ledger.TxID) error
	wait            waitOptions
	linearRead      linearizableRead
	confirmation    confirmation
	onlyProves      bool          // the transaction is that of a proven read or refusal
	handedOn        bool          // it belongs on another node, and may have run there
	forwarded       bool          // another node forwarded the request to this one
	relayed         bool          // the response is the primary's
	pinnedView      bool          // this request gave the session its view
	totalBackoff    time.Duration // time spent waiting for another change of the nodes
	began           time.Duration // on the clock of package metrics
	responseMetrics *metrics.Answers
	memory          *requestLeases // nil until the request needs one
	ticket          *ticket        // nil until the request queues
	queued          bool           // it must wait for its turn before it runs
	execution       execution
	refusal         *Error // the last that became the response
	admission       admissionState
	reader          *eventReader // nil unless the request reads events
	polls           bool         // it runs again for a reader that waits
	knowsPathStyle  bool
	pathStyle       *Style           // for responses without an endpoint
	keyed           *keyedRequest    // nil without a key of idempotency
	retained        *server.Request  // nil unless the response needs it after Handle
	time            *runTime         // nil until the request asks for it
	job             *jobRun          // nil for the request of a client
	erasure         *erasure.Session // nil until the run uses erasable data
}

// Ledger returns the node's consensus, nil before the node has any.
func (c *Context) Ledger() Ledger { return c.Frontend.currentLedger() }

// Tx returns the request's transaction, opened at first use on the newest applied state. It is nil
// when the node has no ledger yet.
func (c *Context) Tx() *kv.Tx {
	if c.tx != nil {
		return c.tx
	}
	l := c.Ledger()
	if l == nil {
		return nil
	}
	c.tx = l.Begin()
	return c.tx
}

// SeparateTx opens a second transaction after Tx, for writes that are only tried out. The caller
// releases it. A response that waits for its reads also waits for those of this one.
func (c *Context) SeparateTx() *kv.Tx {
	tx := c.Ledger().Begin()
	c.confirmation.separate = tx.SnapshotID()
	return tx
}

// openWithRoot opens the transaction of an endpoint with NeedsRoot.
func (c *Context) openWithRoot() error {
	l := c.Ledger()
	if l == nil || !c.Endpoint.NeedsRoot {
		return nil
	}
	tx, root, err := l.BeginWithRoot(c.Ctx)
	if err != nil {
		return err
	}
	c.tx, c.root = tx, root
	return nil
}

// Written returns the id of the transaction that the request became, zero while it wrote nothing.
// The transaction is sequenced, and can still be lost with its primary.
func (c *Context) Written() ledger.TxID { return c.written }

// Root returns the Merkle root over the transaction's snapshot; only for endpoints with NeedsRoot.
func (c *Context) Root() ledger.Digest { return c.root }

// SetClaims binds a claims digest to the transaction. Its receipt then proves the digest too.
func (c *Context) SetClaims(d ledger.Digest) { c.opts.Claims = d }

// StampClaims makes the node vouch for the claims digest that was set, if it is one of these: see
// ledger.Stamp. Call it from WriteLast, when the application can change the digest no more.
func (c *Context) StampClaims(own []ledger.Digest) {
	c.opts.Stamp = slices.Contains(own, c.opts.Claims)
}

// SetApplyWrites overrides the rule that only 2xx responses commit.
func (c *Context) SetApplyWrites(apply bool) { c.applyWrites = &apply }

// ForceChunk closes the ledger chunk after this transaction.
func (c *Context) ForceChunk() { c.opts.ForceChunk = true }

// ForceSnapshot asks for a snapshot at the next signature transaction.
func (c *Context) ForceSnapshot() { c.opts.ForceSnapshot = true }

// AfterCommit holds the response back until the transaction is committed, as Endpoint.After does
// for every response.
func (c *Context) AfterCommit() { c.opts.Awaited = true }

// WriteLast runs f after the handler, if its writes count. It is for rows that grow while the
// handler runs: a transaction keeps a copy of each value that was put, also of a replaced one.
func (c *Context) WriteLast(f func()) { c.lastWrites = f }

// OnLocalCommit runs f after the transaction got its id and before the response leaves. When f
// fails the response is a 500 that names the id.
func (c *Context) OnLocalCommit(f func(ledger.TxID) error) { c.localCommit = f }

// Param returns a path parameter, not decoded, or "".
func (c *Context) Param(name string) string {
	for i := range c.Params {
		if c.Params[i].Name == name {
			return c.Params[i].Value
		}
	}
	return ""
}

// DecodedParam returns a path parameter with its escapes decoded.
func (c *Context) DecodedParam(name string) string { return unescape(c.Param(name)) }

// Began is when the request was read, on the clock of package metrics.
func (c *Context) Began() time.Duration { return c.began }

// resetForRetry discards the run that conflicted. The client has seen nothing of it, so a session
// that began with it begins anew.
func (c *Context) resetForRetry() {
	if c.pinnedView {
		c.Session.View, c.pinnedView = 0, false
	}
	c.Endpoint, c.Params, c.Caller, c.Trace = nil, nil, nil, nil
	c.root, c.opts, c.applyWrites = ledger.Digest{}, SubmitOptions{}, nil
	c.lastWrites, c.localCommit, c.repeats = nil, nil, ledger.TxID{}
	c.confirmation.separate, c.handedOn, c.retained = ledger.TxID{}, false, nil
	c.resetTime()
	c.onlyProves, c.execution.handled = false, false
	c.Resp.Reset()
	c.restoreHead()
}

// rewriteHeadAsGet turns a HEAD into a GET, which is all that handlers know. The server leaves the
// body out.
func (c *Context) rewriteHeadAsGet() {
	get := *c.Req
	get.Method = http.MethodGet
	c.Req, c.headRequest = &get, c.Req
}

// SentMethod returns the client's method, which is HEAD also while an endpoint for GET answers.
func (c *Context) SentMethod() string { return cmp.Or(c.headRequest, c.Req).Method }

// restoreHead undoes rewriteHeadAsGet.
func (c *Context) restoreHead() {
	if c.headRequest != nil {
		c.Req, c.headRequest = c.headRequest, nil
	}
}

// releaseRetained restores a HEAD request, and calls Done on Kept if it has that method.
func (c *Context) releaseRetained() {
	c.restoreHead()
	if k, ok := c.Kept.(interface{ Done() }); ok {
		k.Done()
	}
}

func (c *Context) releaseTx() {
	c.releaseTime()
	c.erasure = nil
	if c.tx != nil {
		c.tx.Release()
		c.tx = nil
	}
}
