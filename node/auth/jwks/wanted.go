package jwks

import (
	"context"
	"errors"
	"strings"
	"time"

	"concordat/governance/jwtkeys"
	"concordat/node/auth/jwt"
	"concordat/node/http/frontend"
)

// earlyPause is the least time between two early requests to one issuer.
const earlyPause = time.Minute

// early says when an issuer may be asked outside a round, because a client showed a token under a
// key that the service lacks (OpenID Connect Core 1.0, section 10.1.1). Anybody can send such a
// token. So there is one early for each issuer that members named, and none for others.
type early struct {
	host   string
	from   time.Time
	wanted bool
}

// Watch wraps p, the policy of bearer tokens, and records the issuers whose keys are missing. The
// request is refused at once; a later one finds the key.
func (r *Refresher) Watch(p frontend.Policy) frontend.Policy { return watched{p, r} }

type watched struct {
	frontend.Policy
	r *Refresher
}

// Authenticate implements frontend.Policy.
func (w watched) Authenticate(c *frontend.Context) (*frontend.Identity, error) {
	id, err := w.Policy.Authenticate(c)
	if err == nil {
		return id, nil
	}
	if d, ok := errors.AsType[*frontend.Denied](err); ok && strings.HasPrefix(d.Reason, jwt.NoKey) {
		text, _ := c.Req.Lookup("authorization")
		w.r.Want(jwt.Issuer(text))
	}
	return id, err
}

// Want asks for the keys of a token's issuer before the next round. Members may know the issuer by
// another name on the same host: tokens of Microsoft Entra name one tenant of many. Want does not
// wait, and does nothing for issuers that members did not name.
func (r *Refresher) Want(issuer string) {
	host, ok := jwtkeys.Host(issuer)
	if !ok {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	some, exact := false, false
	bare := strings.TrimSuffix(issuer, "/")
	for _, url := range []string{bare, bare + "/"} {
		if e := r.mu.early[url]; e != nil {
			some, exact = r.want(e) || some, true
		}
	}
	for _, e := range r.mu.early {
		some = !exact && e.host == host && r.want(e) || some
	}
	if some {
		select {
		case r.early <- struct{}{}:
		default:
		}
	}
}

// want marks an issuer as wanted, unless it was wanted recently. The caller holds the lock.
func (r *Refresher) want(e *early) bool {
	now := r.cfg.Now()
	if now.Before(e.from) {
		return false
	}
	e.from, e.wanted = now.Add(earlyPause), true
	return true
}

// wanted returns the issuers to ask early, and clears their marks.
func (r *Refresher) wanted(list []source) (some []source) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range list {
		if e := r.mu.early[s.URL]; e != nil && e.wanted {
			e.wanted = false
			some = append(some, s)
		}
	}
	return some
}

// soon asks the wanted issuers, or tells the primary to.
func (r *Refresher) soon(ctx context.Context, l Ledger) {
	some := r.wanted(r.look(l))
	if l.CanReplicate() {
		r.ask(ctx, l, some)
		return
	}
	for _, s := range some {
		if err := r.tell(ctx, s.URL); err != nil {
			r.cfg.Log.Info("the primary was not told of a token under an unknown key",
				"issuer", short(s.URL), "reason", reason(err))
		}
	}
}

func (r *Refresher) tell(ctx context.Context, issuer string) error {
	if r.cfg.Tell == nil {
		return errors.New("there is no way to tell it")
	}
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	return r.cfg.Tell(ctx, issuer)
}
