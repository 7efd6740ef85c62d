package app

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/http"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/historical"
	"concordat/node/serve/http/frontend"
)

// Ctx is one run of a handler: the request, its transaction, and the answer so far. Only the
// handler's goroutine may use it, and only during the run.
type Ctx struct {
	fc             *frontend.Context
	host           *native.Host
	endpoint       *endpoint
	caller         *Caller
	past           *Past
	openPast       []*Past // those in use, released after the run
	onCommit       []func(ledger.TxID, bool)
	onLocalCommit  func(ledger.TxID) error
	sequenced      bool   // the transaction was sequenced
	postSequenceTx *kv.Tx // for reads after that, nil while there are none
}

// Context returns a context that ends when the client disconnects or the node stops.
func (c *Ctx) Context() context.Context { return c.fc.Ctx }

// Method returns the request's verb.
func (c *Ctx) Method() string { return c.fc.Req.Method }

// Path returns the path as requested, with or without /app, and without the query.
func (c *Ctx) Path() string { return c.fc.Path }

// Param returns a path parameter, decoded.
func (c *Ctx) Param(name string) string { return c.fc.DecodedParam(name) }

// RawParam returns a path parameter without decoding it, as JavaScript applications get it.
func (c *Ctx) RawParam(name string) string { return c.fc.Param(name) }

// Query returns the first query parameter of that name, decoded.
func (c *Ctx) Query(name string) (value string, ok bool) { return c.fc.Query.Lookup(name) }

// QueryText returns the whole query, decoded before it is split, as JavaScript applications get it:
// a "&" in it may be part of a value.
func (c *Ctx) QueryText() string { return c.fc.Query.Text }

// RawQuery returns the query as sent, for url.ParseQuery.
func (c *Ctx) RawQuery() string { return c.fc.Query.Raw }

// Header returns a request header by its name in lower case.
func (c *Ctx) Header(name string) (value string, ok bool) { return c.fc.Req.Lookup(name) }

// Body returns the request's body. It is read-only.
func (c *Ctx) Body() []byte { return c.fc.Req.Body }

// Decode reads the body as JSON into v. An empty body, and that of a GET, counts as an empty
// object. Its error is a 400, for the handler to return.
func (c *Ctx) Decode(v any) error { return c.fc.Decode(v) }

// Attempt returns 1 for the first run, and more after a conflict or a linearizable read's barrier.
func (c *Ctx) Attempt() int { return c.fc.Attempt }

// Respond answers with the given body. Its error is always nil. An empty contentType sends none.
func (c *Ctx) Respond(status int, contentType string, body []byte) error {
	return c.fc.Raw(status, contentType, body)
}

// Text answers with text.
func (c *Ctx) Text(status int, text string) error {
	return c.fc.Raw(status, "text/plain", []byte(text))
}

// JSON answers 200 with v as JSON, or 204 when v is nil. A client whose accept header does not
// allow JSON gets a 406.
func (c *Ctx) JSON(v any) error { return c.fc.JSON(v) }

// SetHeader adds a header to the answer; the name is in lower case. If the handler returns an
// error, the header is dropped: see Error.Header and App.ResponseHeaders.
func (c *Ctx) SetHeader(name, value string) { c.fc.Resp.Set(name, value) }

// SetClaims binds a claims digest to the transaction. Its receipt then proves the digest too.
func (c *Ctx) SetClaims(digest ledger.Digest) { c.fc.SetClaims(digest) }

// ApplyWrites overrides the rule that writes count when the answer is a 2xx.
func (c *Ctx) ApplyWrites(apply bool) { c.fc.SetApplyWrites(apply) }

// OnCommit calls f once the result of this run's transaction is final: with committed true when it
// is committed, with false when it was rolled back. f runs on the node that ran the request, on a
// goroutine of its own, in no particular order. It is never called for a run that was repeated,
// whose writes do not count (see ApplyWrites), or that used no map, nor when this node stops
// before. Several functions may be given.
func (c *Ctx) OnCommit(f func(id ledger.TxID, committed bool)) {
	c.onCommit = append(c.onCommit, f)
}

// OnLocalCommit calls f once, when this run's transaction has its id and before the answer is sent.
// f may put the id into the answer, with JSON, Text, Respond or SetHeader. It may read maps in
// their state at that time, but not write. The transaction stays sequenced whatever f does, and can
// still be rolled back. If f fails, the answer is a 500 that names the transaction. f is not called
// for a run that was repeated, whose writes do not count, or that used no map. Only the last f
// counts. To wait for the commit, use the option Finish.
func (c *Ctx) OnLocalCommit(f func(id ledger.TxID) error) { c.onLocalCommit = f }

// Caller returns the authenticated caller, nil for endpoints without policies.
func (c *Ctx) Caller() *Caller { return c.caller }

// PeerCertificate returns the client's TLS certificate, nil if it has shown none, or one whose key
// members have revoked. The client has proved that it has the key; nothing else is verified,
// neither issuer nor dates. It is read-only.
func (c *Ctx) PeerCertificate() *x509.Certificate { return c.fc.PeerCertificate() }

// Past returns the transaction that the request names, for an endpoint with the option Historical;
// nil for others.
func (c *Ctx) Past() *Past { return c.past }

// LastCommitted returns the newest committed transaction that this node knows.
func (c *Ctx) LastCommitted() ledger.TxID { return c.host.Consensus.LastCommitted() }

// Status returns "Unknown", "Pending", "Committed" or "Invalid".
func (c *Ctx) Status(id ledger.TxID) (string, error) { return c.host.Consensus.Status(id) }

// ViewAt returns the view of a seqno; false when this node does not know it.
func (c *Ctx) ViewAt(seqno ledger.Seqno) (ledger.View, bool) {
	return c.host.Consensus.ViewAt(seqno)
}

// COSESignatures returns issuer and subject of this service's COSE signatures.
func (c *Ctx) COSESignatures() (issuer, subject string) { return c.host.COSE() }

// openTable implements Tx with the request's own transaction.
func (c *Ctx) openTable(name string) (*kv.Map, error) {
	if err := checkNameReadable(name); err != nil {
		return nil, err
	}
	if !c.sequenced {
		return c.fc.Tx().Map(name), nil
	}
	if c.postSequenceTx == nil {
		c.postSequenceTx = c.fc.Ledger().Begin()
	}
	return c.postSequenceTx.Map(name), nil
}

// checkWritable implements Tx.
func (c *Ctx) checkWritable(name string) error {
	if c.sequenced {
		return errf("map %q: the transaction is over: write in the handler, not in what it has called after the commit", name)
	}
	if c.endpoint.mode != frontend.ReadWrite {
		return errf("map %q is read-only here: declare the endpoint app.ReadWrite() to write", name)
	}
	return checkNameWritable(name)
}

func (c *Ctx) releasePastTxs() {
	for _, p := range c.openPast {
		p.tx.Release()
	}
}

// serveRequest is the frontend.Endpoint.Handler of an endpoint.
func (e *endpoint) serveRequest(host *native.Host, fc *frontend.Context) error {
	if e.maxBody > 0 && len(fc.Req.Body) > e.maxBody {
		return Errorf(http.StatusRequestEntityTooLarge, frontend.CodeRequestBodyTooLarge,
			"The body has %d bytes; %s %s takes at most %d.", len(fc.Req.Body),
			e.method, e.path, e.maxBody)
	}
	c := &Ctx{fc: fc, host: host, endpoint: e, caller: identityToCaller(fc.Caller)}
	defer c.releasePastTxs()
	if e.mode == frontend.Historical {
		text, _ := fc.Req.Lookup(historical.TxIDHeader)
		t, err := historical.Query(fc, host.Historical, text)
		if err != nil || t == nil {
			return err
		}
		c.past = &Past{t: t, c: c}
	}
	err := e.handler(c)
	mayRepeat := e.idempotency != nil &&
		(!e.isIdempotentUnasked || fc.Req.Get("idempotency-key") != "")
	if mayRepeat && c.onLocalCommit != nil {
		fc.SetApplyWrites(false)
		return errLocalCommitOnRepeat
	}
	if e.provable && c.onLocalCommit != nil {
		fc.SetApplyWrites(false)
		return errLocalCommitOnProof
	}
	c.registerCommitCallbacks() // for every response: with ApplyWrites any may have a transaction
	if errors.Is(err, ErrAnswered) {
		return nil
	}
	return err
}

// registerCommitCallbacks arranges the calls of OnCommit and OnLocalCommit for when the transaction
// has an id.
func (c *Ctx) registerCommitCallbacks() {
	if len(c.onCommit) == 0 && c.onLocalCommit == nil {
		return
	}
	c.fc.OnLocalCommit(func(id ledger.TxID) error {
		c.sequenced = true
		err := c.runOnLocalCommit(id)
		if len(c.onCommit) > 0 {
			c.startCommitWaiter(id)
		}
		return err
	})
}

// runOnLocalCommit calls the function of OnLocalCommit.
func (c *Ctx) runOnLocalCommit(id ledger.TxID) (err error) {
	if c.onLocalCommit == nil {
		return nil
	}
	defer c.releasePostSequenceTx()
	defer func() {
		if p := recover(); p != nil {
			err = frontend.PanicException(p,
				errors.New("the application's function panicked, the node's log says where"))
		}
	}()
	err = c.onLocalCommit(id)
	if err == nil {
		err = c.fc.Resp.Check()
	}
	return err
}

func (c *Ctx) releasePostSequenceTx() {
	if c.postSequenceTx != nil {
		c.postSequenceTx.Release()
		c.postSequenceTx = nil
	}
}

func (c *Ctx) endpointName() string { return c.endpoint.method + " " + c.endpoint.path }

// startCommitWaiter starts a goroutine that calls the functions of OnCommit once the transaction is
// committed or rolled back.
func (c *Ctx) startCommitWaiter(id ledger.TxID) {
	l, log, functions, endpointName := c.fc.Ledger(), c.host.Log, c.onCommit, c.endpointName()
	if !c.fc.MayLog() {
		log = slog.New(slog.DiscardHandler)
	}
	go func() { // ends when the result is final, or the ledger stops
		defer c.releasePostSequenceTx()
		err := l.WaitCommitted(context.Background(), id)
		if err != nil && l.TxStatus(id) != "Invalid" {
			return
		}
		for _, f := range functions {
			callRecovering(log, endpointName, func() { f(id, err == nil) })
		}
	}()
}
