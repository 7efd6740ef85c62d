package jwks

import (
	"context"
	"errors"
	"strings"
	"time"

	"concordat/governance/jwtkeys"
	"concordat/node/serve/auth/jwt"
	"concordat/node/serve/http/frontend"
)

// minEarlyInterval is the least time between two early requests to one issuer.
const minEarlyInterval = time.Minute

// earlyRefresh says when an issuer may be refreshed outside a round, because a client showed a
// token under a key that the service lacks (OpenID Connect Core 1.0, section 10.1.1). Anybody can
// send such a token. So there is one earlyRefresh for each issuer that members named, and none for
// others.
type earlyRefresh struct {
	host      string
	notBefore time.Time
	pending   bool
}

// WrapPolicy wraps p, the policy of bearer tokens, and records the issuers whose keys are missing.
// The request is refused at once; a later one finds the key.
func (r *Refresher) WrapPolicy(p frontend.Policy) frontend.Policy { return missingKeyPolicy{p, r} }

type missingKeyPolicy struct {
	frontend.Policy
	r *Refresher
}

// Authenticate implements frontend.Policy.
func (w missingKeyPolicy) Authenticate(c *frontend.Context) (*frontend.Identity, error) {
	id, err := w.Policy.Authenticate(c)
	if err == nil {
		return id, nil
	}
	if d, ok := errors.AsType[*frontend.Denied](err); ok && strings.HasPrefix(d.Reason,
		jwt.UnknownKeyPrefix) {
		text, _ := c.Req.Lookup("authorization")
		w.r.RequestRefresh(jwt.UnverifiedIssuer(text))
	}
	return id, err
}

// RequestRefresh requests a refresh of a token's issuer before the next round. Members may know the
// issuer by another name on the same host: tokens of Microsoft Entra name one tenant of many. It
// does not wait, and does nothing for issuers that members did not name.
func (r *Refresher) RequestRefresh(issuer string) {
	host, ok := jwtkeys.Host(issuer)
	if !ok {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	marked, exact := false, false
	bare := strings.TrimSuffix(issuer, "/")
	for _, url := range []string{bare, bare + "/"} {
		if e := r.mu.earlyWake[url]; e != nil {
			marked, exact = r.markPending(e) || marked, true
		}
	}
	for _, e := range r.mu.earlyWake {
		marked = !exact && e.host == host && r.markPending(e) || marked
	}
	if marked {
		select {
		case r.earlyWake <- struct{}{}:
		default:
		}
	}
}

// markPending marks an issuer for an early refresh, unless it was marked within minEarlyInterval.
// The caller holds the lock.
func (r *Refresher) markPending(e *earlyRefresh) bool {
	now := r.cfg.Now()
	if now.Before(e.notBefore) {
		return false
	}
	e.notBefore, e.pending = now.Add(minEarlyInterval), true
	return true
}

// takePending returns the issuers that are marked for an early refresh, and clears their marks.
func (r *Refresher) takePending(list []issuerSnapshot) (pending []issuerSnapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range list {
		if e := r.mu.earlyWake[s.URL]; e != nil && e.pending {
			e.pending = false
			pending = append(pending, s)
		}
	}
	return pending
}

// refreshPending refreshes the marked issuers; a backup notifies the primary of them instead.
func (r *Refresher) refreshPending(ctx context.Context, l Ledger) {
	pending := r.takePending(r.loadIssuers(l))
	if l.CanReplicate() {
		r.refreshIssuers(ctx, l, pending)
		return
	}
	for _, s := range pending {
		if err := r.notifyPrimary(ctx, s.URL); err != nil {
			r.cfg.Log.Info("the primary was not told of a token under an unknown key",
				"issuer", truncateForLog(s.URL), "reason", errorText(err))
		}
	}
}

func (r *Refresher) notifyPrimary(ctx context.Context, issuer string) error {
	if r.cfg.NotifyPrimary == nil {
		return errors.New("there is no way to tell it")
	}
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	return r.cfg.NotifyPrimary(ctx, issuer)
}
