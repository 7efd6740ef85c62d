package jwks

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
	"concordat/tests/fixture/pki"
)

// issuer is an HTTPS issuer. Handlers may be replaced while it runs.
type issuer struct {
	*httptest.Server
	document, keys atomic.Pointer[http.HandlerFunc]
	asked          atomic.Int64
}

func newIssuer(t *testing.T, a *pki.Identity) *issuer {
	t.Helper()
	i := &issuer{}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+discoveryPath, func(w http.ResponseWriter, r *http.Request) {
		i.asked.Add(1)
		(*i.document.Load())(w, r)
	})
	mux.HandleFunc("GET /keys", func(w http.ResponseWriter, r *http.Request) {
		(*i.keys.Load())(w, r)
	})
	i.Server = pki.Host(t, "issuer", a).Serve(t, mux.ServeHTTP)
	i.describe(`{"issuer":"` + i.URL + `","jwks_uri":"` + i.URL + `/keys"}`)
	return i
}

func text(s string) *http.HandlerFunc {
	f := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, s)
	})
	return &f
}

func handler(f http.HandlerFunc) *http.HandlerFunc { return &f }

func (i *issuer) describe(doc string)    { i.document.Store(text(doc)) }
func (i *issuer) publish(keys ...string) { i.keys.Store(text(set(keys...))) }

func set(keys ...string) string { return `{"keys":[` + strings.Join(keys, ",") + `]}` }

// key returns a fresh public key as a JWK, with more as further members.
func key(kid, more string) string {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	point, err := k.PublicKey.Bytes()
	if err != nil {
		panic(err)
	}
	b64 := base64.RawURLEncoding.EncodeToString
	return `{"kty":"EC","crv":"P-256","kid":"` + kid + `","x":"` + b64(point[1:33]) + `","y":"` +
		b64(point[33:]) + `"` + more + `}`
}

// memLedger is a ledger in memory.
type memLedger struct {
	t       *testing.T
	mu      sync.Mutex
	store   *kv.Store
	leads   bool
	deposed chan struct{}
	// before runs before each Submit.
	before func()
	// looked, if set, gets a value each time a node that is not the primary checks its part.
	looked chan struct{}
}

func (c *memLedger) CanReplicate() bool {
	c.mu.Lock()
	leads := c.leads
	c.mu.Unlock()
	if !leads && c.looked != nil {
		c.looked <- struct{}{}
	}
	return leads
}

func (c *memLedger) lead() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leads = true
}

// depose ends the leadership. With again, a new one begins at once.
func (c *memLedger) depose(recovered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leads = recovered
	close(c.deposed)
}

func (c *memLedger) WaitDeposed(ctx context.Context) error {
	select {
	case <-c.deposed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *memLedger) Begin() *kv.Tx {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.store.Begin()
}

func (c *memLedger) Submit(tx *kv.Tx) (ledger.TxID, error) {
	if c.before != nil {
		c.before()
	}
	defer tx.Release()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.leads:
		return ledger.TxID{}, refusal.ErrNotPrimary
	case c.store.Conflicts(tx):
		return ledger.TxID{}, refusal.ErrConflict
	}
	return memory.Append(c.store, tx), nil
}

func (c *memLedger) seqno() ledger.Seqno { return c.store.Head().Seqno }

// put writes to the tables as members' proposals do.
func (c *memLedger) put(f func(tx *kv.Tx)) {
	c.t.Helper()
	tx := c.Begin()
	defer tx.Release()
	f(tx)
	c.mu.Lock()
	defer c.mu.Unlock()
	memory.Append(c.store, tx)
}

func (c *memLedger) setIssuer(url string, auto bool) {
	c.t.Helper()
	c.put(func(tx *kv.Tx) {
		fixture.Check(c.t, tables.JWTIssuers.Put(tx, url,
			tables.JWTIssuer{AutoRefresh: auto, CACertBundleName: "ca"}))
	})
}

func (c *memLedger) setBundle(pem []byte) {
	c.t.Helper()
	c.put(func(tx *kv.Tx) { fixture.Check(c.t, tables.CACertBundles.Put(tx, "ca", string(pem))) })
}

// kids lists the keys of an issuer with their constraints: "a=https://… b=".
func (c *memLedger) kids(issuer string) string {
	c.t.Helper()
	tx := c.Begin()
	defer tx.Release()
	var list []string
	fixture.Check(c.t, tables.JWTKeys.Each(tx, func(kid string, entries []tables.JWTKey) bool {
		for _, e := range entries {
			if e.Issuer == issuer {
				list = append(list, kid+"="+e.Constraint)
			}
		}
		return true
	}))
	return strings.Join(list, " ")
}

// world has one issuer, voted in under its CA, and a node that refreshes its keys.
type world struct {
	*testing.T
	ca     *pki.Identity
	issuer *issuer
	ledger *memLedger
	log    *fixture.Log
	r      *Refresher
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, ca: pki.Authority(t, "issuers"), log: &fixture.Log{}}
	w.ledger = &memLedger{t: t, store: memory.Store(t), leads: true, deposed: make(chan struct{})}
	w.issuer = newIssuer(t, w.ca)
	w.ledger.setBundle(w.ca.PEM)
	w.ledger.setIssuer(w.issuer.URL, true)
	w.r = w.refresher(Fetcher{Timeout: 20 * time.Second}.Fetch)
	return w
}

func (w *world) refresher(fetch func(context.Context, Issuer) ([]byte, error)) *Refresher {
	return New(Config{Interval: time.Hour, Now: time.Now, Log: w.log.Logger(), Fetch: fetch})
}

// newWorldWithKey returns a world whose node has the key "a" of its issuer.
func newWorldWithKey(t *testing.T) *world {
	w := newWorld(t)
	w.issuer.publish(key("a", ""))
	w.expectKeys("a=" + w.issuer.URL)
	return w
}

func (w *world) round() { w.r.refreshAll(w.Context(), w.ledger) }

// expectFailure expects that the last attempt failed for a reason with all these words, that
// nothing was stored, and that the log has the reason.
func (w *world) expectFailure(words ...string) {
	w.Helper()
	before, was := w.r.Metrics(), w.ledger.seqno()
	w.round()
	s, _ := w.r.Status(w.issuer.URL)
	fixture.Contains(w, s.Reason, words...)
	if s.Reason == "" {
		w.Errorf("no failure; keys %q", w.ledger.kids(w.issuer.URL))
	}
	if after := w.r.Metrics(); after.Failures != before.Failures+1 ||
		after.Attempts != before.Attempts+1 || after.Successes != before.Successes {
		w.Errorf("metrics %+v after %+v", after, before)
	}
	if w.ledger.seqno() != was {
		w.Error("something was written")
	}
	fixture.Contains(w, w.log.String(), "were not refreshed")
}

// expectKeys expects these keys of the issuer after a successful round.
func (w *world) expectKeys(want string) {
	w.Helper()
	w.round()
	if s, ok := w.r.Status(w.issuer.URL); !ok || s.Reason != "" || s.LastSuccess.IsZero() {
		w.Errorf("status %+v", s)
	}
	fixture.Equal(w, w.ledger.kids(w.issuer.URL), want, "keys")
}
