package frontend

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/ledger/txtime"
	"concordat/node/host/budget"
	"concordat/node/host/conditions"
	"concordat/node/host/metrics"
	"concordat/node/host/outputs"
	"concordat/node/serve/admission"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
)

// Actor is one family of endpoints, named by the first segment of a path.
type Actor struct {
	Name string // "node", "gov" or "app"
	// Open reports whether the frontend serves yet; nil means always.
	Open func() bool
	// Exempt actors also serve on a retired node (the node's own endpoints).
	Exempt bool
	// Endpoints are fixed at construction.
	Endpoints []Endpoint
	// Dynamic routes win over Endpoints of the same path; nil for none.
	Dynamic Dynamic
	// Protocol serves paths that neither of them has; nil for none.
	Protocol *Protocol
	Info     Info
}

// Info heads an actor's OpenAPI document.
type Info struct {
	Title, Description, Version string
}

// Dynamic supplies endpoints that live in the store: those of the JavaScript application.
type Dynamic interface {
	// Routes returns the table as the transaction of c sees it. It must read the store through c.Tx
	// (so the response carries a transaction id), and should cache the compiled table by the
	// version of what it read.
	Routes(c *Context) (*Routes, error)
	// Document adds the dynamic endpoints to the paths of the OpenAPI document.
	Document(c *Context, paths map[string]map[string]any) error
}

// Config has what New needs.
type Config struct {
	Actors []Actor
	// Ledger returns consensus, nil before there is one.
	Ledger   func() Ledger
	Topology Topology
	// Forwarder carries requests to the primary on interfaces without redirections; nil for none.
	Forwarder Forwarder
	// Interfaces holds the rules of each interface by name.
	Interfaces map[string]*InterfaceRules
	// MaxUncommitted is consensus.max_uncommitted_tx_count; 0 turns back-pressure off.
	MaxUncommitted uint64
	// MaxTransaction is ledger.max_transaction_size, for the writes of requests; 0 for no limit.
	MaxTransaction uint64
	// DiskFull reports that the disks are too full for a write of this actor's endpoints; nil for
	// never.
	DiskFull func(actor string) bool
	// Conditions is told which requests of users are refused, and which served; nil for none.
	Conditions *conditions.List
	// CheckKey returns an error if a certificate has a revoked key; nil for no such keys.
	CheckKey func(tx *kv.Tx, certPEM string) error
	// Clock is the source of the times of transactions; nil for the machine's clock.
	Clock func() (time.Time, error)
	// Erasure has the keys of erasable data; nil if there are none.
	Erasure erasure.Node
	// CompactResponses reports whether all nodes can read compact stored responses; nil for never.
	CompactResponses func() bool
	// IsFullyClosed reports whether the application's responses wait for the commit by default; nil
	// for never. It is asked only once there is a ledger.
	IsFullyClosed func() bool
	// Budget bounds the memory of requests; nil for no bound.
	Budget *budget.Budget
	// Writes admits writes by the time that their commit will take; nil admits all. Its owner
	// tells it of each commit.
	Writes *admission.Gate
	// Receipts reads a committed transaction, for responses that wait for its receipt; nil when
	// receipts are not offered.
	Receipts func(ctx context.Context, id ledger.TxID) (ReceiptEncoder, error)
	// Welcome, when set, answers a browser that asks for "/", unless the application has an
	// endpoint there.
	Welcome func(*Context)
	// Observe, when set, is called after each request that this node ran or forwarded, with its
	// response. It is for development.
	Observe func(*Context)
	Log     *slog.Logger
}

// Frontend answers requests. It is safe for concurrent use. Only its counters, its queue, its
// cache of clients and its index of keys change after New.
type Frontend struct {
	cfg     Config
	actors  map[string]*compiledActor
	rules   map[string]*compiledRules
	clients keys.Memo[*server.Learned] // clients of forwarded requests, by certificate

	exceptions      routeCounters
	forwardWarnings outputs.LineLimiter

	mailboxes mailboxWatch
	pollSlots chan struct{} // one for each waiting reader of events that runs

	conflicts atomic.Uint64
	queue     conflictQueue
	slowSlots chan struct{}   // one for each slow request that waits for the primary's response
	forwards  *admission.Gate // admits the writes that a backup forwards
	keys      *idempotency.Store
	times     txtime.Issuer
}

type compiledActor struct {
	Actor
	routes          *Routes
	responseMetrics metrics.Answers
}

// appActor gets every path that names no other actor.
const appActor = "app"

// New compiles the fixed endpoints and the interfaces' rules.
func New(cfg Config) (*Frontend, error) {
	f := &Frontend{
		cfg: cfg, actors: map[string]*compiledActor{}, rules: map[string]*compiledRules{},
		pollSlots: make(chan struct{}, maxPolls),
		slowSlots: make(chan struct{}, maxSlowForwards),
		forwards:  admission.NewGate(maxForwardedWrites),
		keys:      idempotency.NewStore(idempotency.Slots),
	}
	for _, a := range cfg.Actors {
		routes := newRoutes(a.Name, a.Endpoints, false)
		err := routes.firstError()
		if err == nil && a.Protocol != nil {
			a.Protocol, err = a.Protocol.withCompiledRoutes(a.Name)
		}
		if err != nil {
			return nil, fmt.Errorf("actor %s: %w", a.Name, err)
		}
		a.Endpoints = routes.all
		f.actors[a.Name] = &compiledActor{Actor: a, routes: routes}
	}
	if f.actors[appActor] == nil {
		return nil, fmt.Errorf("there is no %q actor to take unknown paths", appActor)
	}
	for name, r := range cfg.Interfaces {
		compiled, err := compileRules(name, r)
		if err != nil {
			return nil, err
		}
		f.rules[name] = compiled
	}
	return f, nil
}

// Actor returns an actor's configuration, for the OpenAPI document.
func (f *Frontend) Actor(name string) (Actor, bool) {
	a, ok := f.actors[name]
	if !ok {
		return Actor{}, false
	}
	return a.Actor, true
}

func (f *Frontend) currentLedger() Ledger {
	if f.cfg.Ledger == nil {
		return nil
	}
	return f.cfg.Ledger()
}

func (f *Frontend) logger() *slog.Logger {
	if f.cfg.Log != nil {
		return f.cfg.Log
	}
	return slog.Default()
}

// maxAttempts bounds how often a request runs again after a conflict.
const maxAttempts = 30

// Handle is a server.Handler.
func (f *Frontend) Handle(ctx context.Context, s *server.Session, req *server.Request,
	resp *server.Response) {
	c := &Context{Ctx: ctx, Session: s, Req: req, Resp: resp, Frontend: f, began: s.Heard}
	if c.began == 0 {
		c.began = metrics.Now()
	}
	defer c.recordMetrics()
	defer c.addStyleHeaders()
	defer c.reportExecution()
	var err error
	if c.wait, err = parseWaitHeader(req); err != nil {
		c.respondWithError(err)
		return
	}
	f.serveWithRetries(c)
	c.awaitEvents()
	c.reportIgnoredKey()
	c.Resp.Block = c.padding.Response
	// an endpoint for OPTIONS answers browsers itself
	if c.Endpoint == nil && c.Attempt <= maxAttempts {
		s.Interface.Preflight(req, resp)
	}
}

// serveWithRetries runs a request until it has a response. Each attempt (runAttempt) ends in one of
// these ways:
//
//   - with a response, which ends the loop;
//   - with a conflict over what others write: the next attempt follows when it is the request's
//     turn;
//   - with another conflict, a passed read barrier, or reads that proved stale or rolled back:
//     the next follows;
//   - with a cause whose policy is retryWithBackoff: the next follows after waitBackoff;
//   - without enough memory: the next follows once awaitMemory has got it;
//   - with a write that is not admitted: the next follows once awaitWriteAdmission has its permit.
//
// After maxAttempts the response is that of refusal.ErrConflict.
//
// Invariant: the client sees nothing of a discarded attempt, and none of its writes is sequenced.
func (f *Frontend) serveWithRetries(c *Context) {
	if f.cfg.Observe != nil && !c.polls {
		defer f.cfg.Observe(c)
	}
	path, query := splitTarget(c.Req.Target)
	a, local := f.actorForPath(path)
	c.Actor, c.Path, c.Local, c.Query = a.Name, path, local, parseQuery(query)
	c.responseMetrics = &a.responseMetrics
	defer c.attachResponseLease()
	defer c.reportToConditions()
	var err error
	if c.linearRead, err = parseReadHeader(c.Req); err != nil {
		c.respondWithError(err)
		return
	}
	defer c.releaseRetained()
	defer c.endTurn()
	defer c.admission.permit.Release()
	for c.Attempt = 1; c.Attempt <= maxAttempts; c.Attempt++ {
		if done := c.runAttempt(a); done {
			return
		}
		if c.queued && c.Attempt < maxAttempts {
			if err := c.awaitTurn(); err != nil {
				c.respondWithError(err)
				return
			}
			continue
		}
		c.resetForRetry()
		if c.Attempt > 3 { // it may wait for a signature transaction that is being made
			time.Sleep(time.Duration(c.Attempt) * 100 * time.Microsecond)
		}
	}
	c.respondWithError(refusal.ErrConflict)
}

// actorForPath returns the actor of a path, and the path without the actor's prefix. A path that
// names no actor belongs to the application, unchanged.
func (f *Frontend) actorForPath(path string) (*compiledActor, string) {
	if len(path) > 1 && path[0] == '/' {
		if i := strings.IndexByte(path[1:], '/'); i >= 0 {
			if a, ok := f.actors[path[1:1+i]]; ok {
				return a, path[1+i:]
			}
		}
	}
	return f.actors[appActor], path
}
