package jwks

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"concordat/governance/jwtkeys"
	"concordat/ledger"
)

// Config has what a Refresher needs.
type Config struct {
	// Interval is jwt.key_refresh_interval.
	Interval time.Duration
	Now      func() time.Time
	Log      *slog.Logger
	// Fetch fetches the key set of an issuer; nil is that of a Fetcher.
	Fetch func(context.Context, Issuer) ([]byte, error)
	// NotifyPrimary passes a call of RequestRefresh on to the primary, on a backup.
	NotifyPrimary func(ctx context.Context, issuer string) error
}

// Refresher keeps the keys of issuers up to date while this node is the primary.
type Refresher struct {
	cfg       Config
	wake      chan struct{}
	earlyWake chan struct{} // some issuer has a pending early refresh

	mu struct {
		sync.Mutex
		metrics   Metrics
		status    map[string]Status        // by issuer
		earlyWake map[string]*earlyRefresh // by issuer
	}
}

// maxParallel bounds how many issuers are refreshed at once, so that a slow one does not delay the
// others.
const maxParallel = 4

// retryInterval is the longest time until a failed refresh is repeated.
const retryInterval = time.Minute

// errDeposed ends a round when this node is no longer the primary.
var errDeposed = errors.New("this node stopped being the primary: the next primary refreshes")

// New returns a Refresher. It works once Run is called.
func New(c Config) *Refresher {
	if c.Fetch == nil {
		c.Fetch = Fetcher{Now: c.Now}.Fetch
	}
	r := &Refresher{cfg: c, wake: make(chan struct{}, 1), earlyWake: make(chan struct{}, 1)}
	r.mu.status = map[string]Status{}
	return r
}

// Wake starts a round after a change: a commit of the issuers or of the CA bundles, or an election.
// It never blocks and may be called under any lock.
func (r *Refresher) Wake() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Run works until ctx ends, in the caller's goroutine. The first round begins at once.
func (r *Refresher) Run(ctx context.Context, l Ledger) {
	timer := time.NewTimer(r.cfg.Interval)
	defer timer.Stop()
	for {
		if l.CanReplicate() {
			r.refreshAll(ctx, l)
		} else {
			r.loadIssuers(l)
			r.forgetFailures()
		}
		timer.Reset(r.cfg.Interval)
		if !r.awaitNextRound(ctx, l, timer.C) {
			return
		}
	}
}

// awaitNextRound returns when a round is due, and false when ctx ended. Early refreshes run
// meanwhile, and do not delay the round.
func (r *Refresher) awaitNextRound(ctx context.Context, l Ledger, due <-chan time.Time) bool {
	var retry <-chan time.Time
	for {
		if retry == nil && len(r.Conditions()) > 0 {
			retry = time.After(retryInterval)
		}
		select {
		case <-retry:
			return true
		case <-ctx.Done():
			return false
		case <-r.wake:
			return true
		case <-due:
			return true
		case <-r.earlyWake:
			r.refreshPending(ctx, l)
		}
	}
}

func (r *Refresher) loadIssuers(l Ledger) []issuerSnapshot {
	tx := l.Begin()
	list, err := readAutoRefreshIssuers(tx)
	tx.Release()
	if err != nil {
		r.cfg.Log.Warn("the issuers of tokens cannot be read: their keys are not refreshed",
			"err", err)
		return nil
	}
	r.retainIssuers(list)
	return list
}

// refreshAll is one round: it refreshes every issuer once.
func (r *Refresher) refreshAll(ctx context.Context, l Ledger) {
	r.refreshIssuers(ctx, l, r.loadIssuers(l))
}

// refreshIssuers refreshes the listed issuers in parallel, and ends early when this node is no
// longer the primary.
func (r *Refresher) refreshIssuers(ctx context.Context, l Ledger, list []issuerSnapshot) {
	if len(list) == 0 {
		return
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watch, fetches sync.WaitGroup
	watch.Go(func() {
		if l.WaitDeposed(ctx) == nil {
			cancel(errDeposed)
		}
	})
	slots := make(chan struct{}, maxParallel)
	for _, s := range list {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		fetches.Go(func() {
			defer func() { <-slots }()
			r.refreshIssuer(ctx, l, s)
		})
	}
	fetches.Wait()
	cancel(nil)
	watch.Wait()
}

func (r *Refresher) refreshIssuer(ctx context.Context, l Ledger, s issuerSnapshot) {
	r.recordAttempt(s.URL)
	var id ledger.TxID
	jwks, err := r.cfg.Fetch(ctx, s.Issuer)
	if err == nil {
		var skipped []string
		jwks, skipped, err = jwtkeys.FilterUsable(jwks)
		r.logSkippedKeys(s.URL, skipped)
	}
	if err == nil {
		id, err = s.storeKeys(ctx, l, jwks)
	}
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	recovered := r.recordResult(s.URL, err)
	switch {
	case errors.Is(err, errDeposed), errors.Is(err, errChanged), ctx.Err() != nil && err != nil:
		r.cfg.Log.Info("a refresh of token keys was interrupted", "issuer", truncateForLog(s.URL),
			"reason", errorText(err))
	case err != nil:
		r.cfg.Log.Warn("the token keys of an issuer were not refreshed",
			"issuer", truncateForLog(s.URL), "reason", errorText(err))
	case id != ledger.TxID{}:
		r.cfg.Log.Info("the token keys of an issuer changed",
			"issuer", truncateForLog(s.URL), "tx", id.String())
	case recovered:
		r.cfg.Log.Info("the token keys of an issuer can be refreshed again",
			"issuer", truncateForLog(s.URL))
	}
}
