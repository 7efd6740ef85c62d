package jwks

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// The result is stored only if the decision of members under which it was fetched still holds.
func TestDecisionsWhileKeysAreFetched(t *testing.T) {
	for name, change := range map[string]func(w *world){
		"removed": func(w *world) {
			w.ledger.put(func(tx *kv.Tx) { tables.JWTIssuers.Delete(tx, w.issuer.URL) })
		},
		"no longer automatic": func(w *world) { w.ledger.setIssuer(w.issuer.URL, false) },
		"another bundle":      func(w *world) { w.ledger.setBundle(pki.Authority(w, "other").PEM) },
		"no bundle": func(w *world) {
			w.ledger.put(func(tx *kv.Tx) { tables.CACertBundles.Delete(tx, "ca") })
		},
	} {
		for _, when := range []string{"while it answers", "while it is written"} {
			t.Run(name+" "+when, func(t *testing.T) {
				w := newWorld(t)
				w.issuer.publish(key("a", ""))
				var once sync.Once
				if when == "while it is written" {
					w.ledger.before = func() { once.Do(func() { change(w) }) }
				} else {
					answer := *w.issuer.keys.Load()
					w.issuer.keys.Store(handler(func(rw http.ResponseWriter, r *http.Request) {
						once.Do(func() { change(w) })
						answer(rw, r)
					}))
				}
				w.round()
				fixture.Equal(t, w.ledger.kids(w.issuer.URL), "", "stored keys")
				if s, _ := w.r.Status(w.issuer.URL); !strings.Contains(s.Reason,
					"members changed the issuer or its CA bundle meanwhile") {
					t.Errorf("status %+v", s)
				}
			})
		}
	}
}

// TestARemovedIssuerIsForgotten: the round that its removal starts drops its status.
func TestARemovedIssuerIsForgotten(t *testing.T) {
	w := newWorldWithKey(t)
	w.ledger.setIssuer(w.issuer.URL, false)
	w.round()
	if s, ok := w.r.Status(w.issuer.URL); ok {
		t.Errorf("still %+v", s)
	}
	fixture.Equal(t, w.issuer.asked.Load(), 1, "times asked")
}

// A running fetch is cancelled, waiting ones do not begin, and nothing is written.
func TestARoundEndsWithTheLeadership(t *testing.T) {
	for _, recovered := range []bool{false, true} {
		w := newWorld(t)
		for i := range 2 * maxParallel {
			w.ledger.setIssuer(fmt.Sprintf("https://issuer%d.example", i), true)
		}
		was := w.ledger.seqno()
		asked := make(chan string, 3*maxParallel)
		w.r = w.refresher(func(ctx context.Context, i Issuer) ([]byte, error) {
			asked <- i.URL
			<-ctx.Done()
			return []byte(set(key("a", ""))), nil // the response arrives at this moment
		})
		done := make(chan struct{})
		go func() { defer close(done); w.round() }()
		for range maxParallel {
			<-asked
		}
		w.ledger.depose(recovered)
		<-done
		// the next one may have just begun
		if m := w.r.Metrics(); m.Attempts != m.Failures || m.Attempts < maxParallel ||
			m.Attempts > maxParallel+1 {
			t.Errorf("metrics %+v", m)
		}
		if !strings.Contains(w.log.String(), "stopped being the primary") ||
			strings.Contains(w.log.String(), "WARN") {
			t.Errorf("log:\n%s", w.log)
		}
		if w.ledger.seqno() != was {
			t.Error("something was written")
		}
	}
}

// TestABackupFetchesNothing: it begins to ask when it is elected and woken.
func TestABackupFetchesNothing(t *testing.T) {
	w := newWorld(t)
	asked := make(chan string, 10)
	w.r = w.refresher(func(_ context.Context, i Issuer) ([]byte, error) {
		asked <- i.URL
		return nil, errors.New("closed")
	})
	w.ledger.leads, w.ledger.looked = false, make(chan struct{})
	stop := fixture.Background(t, func(ctx context.Context) { w.r.Run(ctx, w.ledger) })
	<-w.ledger.looked
	w.r.Wake()
	<-w.ledger.looked
	w.r.Wake()
	<-w.ledger.looked // the round before this look is over
	if len(asked) > 0 {
		t.Error("a backup asked an issuer")
	}
	w.ledger.lead()
	w.r.Wake()
	<-asked
	stop()
}

// A round runs at once, when woken, and after the interval.
func TestRunRepeatsRounds(t *testing.T) {
	w := newWorld(t)
	asked := make(chan struct{})
	fetch := func(ctx context.Context, _ Issuer) ([]byte, error) {
		select {
		case asked <- struct{}{}:
		case <-ctx.Done():
		}
		return nil, errors.New("closed")
	}
	run := func(interval time.Duration, f func()) {
		w.r = w.refresher(fetch)
		w.r.cfg.Interval = interval
		stop := fixture.Background(t, func(ctx context.Context) { w.r.Run(ctx, w.ledger) })
		f()
		stop()
	}
	run(time.Hour, func() {
		<-asked
		w.r.Wake()
		<-asked
	})
	run(time.Millisecond, func() {
		for range 5 {
			<-asked
		}
	})
}

// TestIssuersThatShareAKid: both write the same row at the same time, and both succeed.
func TestIssuersThatShareAKid(t *testing.T) {
	w := newWorld(t)
	var urls []string
	for i := range maxParallel {
		urls = append(urls, fmt.Sprintf("https://issuer%d.example", i))
		w.ledger.setIssuer(urls[i], true)
	}
	w.ledger.setIssuer(w.issuer.URL, false)
	var all sync.WaitGroup
	all.Add(len(urls))
	w.r = w.refresher(func(context.Context, Issuer) ([]byte, error) {
		all.Done()
		all.Wait()
		return []byte(set(key("shared", ""))), nil
	})
	w.round()
	for _, url := range urls {
		fixture.Equal(t, w.ledger.kids(url), "shared=", url)
	}
	fixture.Equal(t, w.r.Metrics(), Metrics{Attempts: maxParallel, Successes: maxParallel},
		"metrics")
}

// After a success the reason is gone, its time is set, and the log says so.
func TestSuccessClearsFailure(t *testing.T) {
	w := newWorldWithKey(t)
	answer := w.issuer.keys.Load()
	w.issuer.keys.Store(handler(http.NotFound))
	w.expectFailure("404")
	if s, _ := w.r.Status(w.issuer.URL); s.LastSuccess.IsZero() ||
		s.LastAttempt.Before(s.LastSuccess) {
		t.Errorf("status %+v", s)
	}
	w.issuer.keys.Store(answer)
	w.expectKeys("a=" + w.issuer.URL)
	fixture.Contains(t, w.log.String(), "can be refreshed again")
}

func TestImportIsForIssuersWithAutoRefresh(t *testing.T) {
	w := newWorld(t)
	w.ledger.setIssuer("https://manual.example", false)
	keys := []byte(set(key("a", "")))
	for issuer, want := range map[string]error{
		w.issuer.URL: nil, "https://manual.example": errNotAuto,
		"https://nobody.example": errNoIssuer,
	} {
		tx := w.ledger.Begin()
		fixture.Fails(t, Import(tx, issuer, keys), want, issuer)
		fixture.Equal(t, tx.Wrote(), want == nil, issuer, "wrote")
		tx.Release()
	}
}
