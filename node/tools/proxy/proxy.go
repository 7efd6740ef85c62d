// Package proxy takes plain HTTP from a program in any language, and calls a service for it with
// package client (docs/PROXY.md). The rules for retries are the client's. This package adds who may
// use the proxy, the verification and storage of proofs, and how an outcome is told in HTTP.
//
// Nothing here may log a path, a body, a header or an error of a program's request, since errors of
// the client quote the path.
//
// Goroutines: those of net/http, and one that watches the service.
package proxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"

	"concordat/node/client"
	"concordat/node/client/attested"
	"concordat/node/tools/shared/localuser"
)

// Defaults of Config.
const (
	DefaultMaxRequests  = 256
	DefaultMaxBodyBytes = 4 << 20
)

// transferTimeout bounds the arrival of a request's body, and the delivery of a response.
const transferTimeout = 30 * time.Second

// discardTimeout is how long the body of a refused request is read and dropped.
const discardTimeout = 5 * time.Second

// Config describes a proxy. The limits must be more than 0.
type Config struct {
	// Seeds are addresses of nodes, with commas between them. The proxy learns the others.
	Seeds string
	// CertFile has the trusted certificates, unless there is a PinFile.
	CertFile, PinFile string
	// Policy says which evidence counts for the pin.
	Policy attested.Policy
	Caller client.Credential
	// Users may call on loopback without TLS.
	Users localuser.Set
	// ProofDir is the folder for proofs, "" to store none.
	ProofDir string

	// Timeout is how long a request is retried.
	Timeout time.Duration
	// MaxRequests bounds the open requests, and separately those that wait for events.
	MaxRequests, MaxBodyBytes int

	Log *slog.Logger
}

// Proxy is an http.Handler.
type Proxy struct {
	config  Config
	service *serviceWatcher
	proofs  *proofStore // nil if none are stored
	counts  counters
	own     http.Handler // serves the paths below ownPrefix

	// Each open request has a slot in one of these.
	callSlots, readerSlots chan struct{}
	// stopping ends when the proxy begins to stop.
	stopping  context.Context
	beginStop context.CancelFunc
}

// New reads the files of a configuration. It sends nothing yet.
func New(c Config) (p *Proxy, err error) {
	p = &Proxy{
		config:      c,
		callSlots:   make(chan struct{}, c.MaxRequests),
		readerSlots: make(chan struct{}, c.MaxRequests),
	}
	if p.service, err = newServiceWatcher(c); err != nil {
		return nil, err
	}
	if c.ProofDir != "" {
		if p.proofs, err = openProofStore(c.ProofDir); err != nil {
			return nil, err
		}
	}
	p.own = http.StripPrefix(ownPrefix, p.ownRoutes())
	p.stopping, p.beginStop = context.WithCancel(context.Background())
	return p, nil
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setDeadlines(w, time.Now().Add(transferTimeout))
	if refusal := checkRequest(r, &p.config); refusal != nil {
		p.refuseUnread(w, r, refusal)
		return
	}
	if isOwnPath(r.URL.Path) {
		p.own.ServeHTTP(w, r)
		return
	}
	slots := p.callSlots
	if waitsForEvents(r) {
		slots = p.readerSlots
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		p.serveRequest(w, r)
	default:
		p.refuseUnread(w, r, notRun(http.StatusServiceUnavailable, codeTooManyRequests,
			"The proxy has %d open requests: send this one again in a moment, or raise --max-requests.", cap(slots)))
	}
}

// serveRequest serves a request that has a slot.
func (p *Proxy) serveRequest(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(p.config.MaxBodyBytes)))
	switch _, isTooLarge := errors.AsType[*http.MaxBytesError](err); {
	case isTooLarge:
		p.refuseUnread(w, r, bodyTooLarge(p.config.MaxBodyBytes))
		return
	case err != nil:
		p.respond(w, r, notRun(http.StatusBadRequest, codeBadRequest,
			"The request's body broke off, or took more than %v: send it again.", transferTimeout))
		return
	}
	setDeadlines(w, time.Time{})
	if q := newRequest(r, body); waitsForEvents(r) {
		p.serveEvents(w, r, q)
	} else {
		p.respond(w, r, p.call(r.Context(), q))
	}
}

// setDeadlines bounds the transfers of a connection, or with the zero time lifts the bound. A
// failure means that the program has gone, which the next transfer reports.
func setDeadlines(w http.ResponseWriter, at time.Time) {
	conn := http.NewResponseController(w)
	_, _ = conn.SetReadDeadline(at), conn.SetWriteDeadline(at)
}

// call sends a request to the service, and returns the response for the program.
func (p *Proxy) call(ctx context.Context, q *request) *response {
	wait := q.wait()
	ctx, cancel := context.WithTimeout(ctx, p.config.Timeout+wait)
	defer cancel()
	s := p.service.current()
	result, err := q.send(ctx, s.client, client.AllowSilence(wait),
		client.BeforeEachAttempt(p.service.admit))
	failed, _ := errors.AsType[*client.CallError](err)
	if failed != nil && !errors.Is(failed.Outcome, client.ErrRefused) {
		return withoutAnswer(failed)
	}
	outcome := outcomeCommitted
	if failed != nil {
		outcome, result = outcomeRefused, failed.Result
	}
	if isRefusedAsLinearizable(result) {
		return notRun(http.StatusBadRequest, codeBadRequest,
			"This GET may write, so it cannot be read linearizably: send x-concordat-read: stale, or declare the endpoint readonly.")
	}
	verified, fault := p.secureProof(ctx, s, q, result)
	if fault != nil {
		p.config.Log.Error("a response is held back, since its proof is not verified and stored",
			"code", fault.code, "transaction", result.TxID().String())
		return withoutProof(q, result, fault)
	}
	return fromService(outcome, result, verified)
}

// secureProof verifies the proof of a result, and stores it. It returns what kind of proof that is.
func (p *Proxy) secureProof(ctx context.Context, s *service, q *request,
	r *client.Result) (proofKind, *proofFault) {
	kind, fault := s.verify(ctx, q, r)
	if kind == provenByNothing || p.proofs == nil {
		return kind, fault
	}
	if err := p.proofs.store(r.TxID(), r.Proof); err != nil {
		return kind, &proofFault{codeProofNotStored, err}
	}
	return kind, fault
}

// refuseUnread responds at once, and then drops the request's body. Many clients read only after
// they have sent all, and would see a broken connection in place of the outcome.
func (p *Proxy) refuseUnread(w http.ResponseWriter, r *http.Request, refusal *response) {
	if r.ContentLength == 0 {
		p.respond(w, r, refusal)
		return
	}
	conn := http.NewResponseController(w)
	refusal.header.Set("Connection", "close")
	_ = conn.EnableFullDuplex() // without it, net/http reads a part of the body first
	p.respond(w, r, refusal)
	if conn.Flush() == nil && conn.SetReadDeadline(time.Now().Add(discardTimeout)) == nil {
		_, _ = io.Copy(io.Discard, r.Body) // the connection closes either way
	}
}

// respond counts and sends a response.
func (p *Proxy) respond(w http.ResponseWriter, r *http.Request, answer *response) {
	p.counts.add(isWrite(r.Method), answer.outcome)
	if answer.outcome == outcomeUnknown {
		p.config.Log.Warn("the outcome of a write is unknown")
	}
	// It fails only if the program has gone.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(transferTimeout))
	answer.write(w)
}
