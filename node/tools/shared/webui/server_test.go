package webui

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	_ "concordat/tests/fixture/watchdog"
)

// fakeBrowser is a browser that shows the pages of a server.
type fakeBrowser struct {
	*testing.T
	*Server
	notices []string
	handler http.Handler
}

func openPages(t *testing.T) *fakeBrowser {
	p := &fakeBrowser{T: t}
	s, err := Listen(Options{
		Files: fstest.MapFS{"index.html": {Data: []byte("<!doctype html>")}},
		Calls: map[string]Call{
			"echo": func(_ context.Context, args json.RawMessage) (any, error) { return args, nil },
			"fail": func(context.Context, json.RawMessage) (any, error) {
				return nil, errors.New("the node is gone")
			},
		},
		Notice: func(text string) { p.notices = append(p.notices, text) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.listener.Close() })
	p.Server, p.handler = s, s.newHandler()
	return p
}

// send sends a request as the page itself does, after change.
func (p *fakeBrowser) send(method, path, body string, change func(*http.Request)) (int, string) {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Host = p.listener.Addr().String()
	r.Header.Set("Origin", "http://"+r.Host)
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	if change != nil {
		change(r)
	}
	w := httptest.NewRecorder()
	p.handler.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

func code(address string) string {
	_, code, _ := strings.Cut(address, "#enter=")
	return code
}

func (p *fakeBrowser) enter(address string) (int, func(*http.Request)) {
	status, text := p.send("POST", "/api/enter", `{"code":"`+code(address)+`"}`, nil)
	var a struct{ Key string }
	if err := json.Unmarshal([]byte(text), &a); err != nil {
		p.Fatal(err)
	}
	return status, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+a.Key) }
}

func TestWhoMayCall(t *testing.T) {
	p := openPages(t)
	address := p.Address()
	status, key := p.enter(address)
	if status != 200 {
		t.Fatalf("the first use of an address: %d", status)
	}
	with := func(change func(*http.Request)) func(*http.Request) {
		return func(r *http.Request) { key(r); change(r) }
	}
	for _, c := range []struct {
		name   string
		change func(*http.Request)
		want   int
	}{
		{"the page", key, 200},
		{"the page through ssh -L", with(func(r *http.Request) {
			r.Host = "localhost:9"
			r.Header.Set("Origin", "http://localhost:9")
		}), 200},
		{"a program without a browser", with(func(r *http.Request) {
			r.Header.Del("Origin")
			r.Header.Del("Sec-Fetch-Site")
		}), 200},
		{"without a key", nil, 401},
		{"with another key", func(r *http.Request) { r.Header.Set("Authorization", "Bearer x") }, 401},
		{"a name that leads here", with(func(r *http.Request) { r.Host = "evil.example" }), 421},
		{"a page of another origin", with(func(r *http.Request) {
			r.Header.Set("Origin", "http://evil.example")
			r.Header.Set("Sec-Fetch-Site", "cross-site")
		}), 403},
		{"a page of another port", with(func(r *http.Request) {
			r.Header.Set("Sec-Fetch-Site", "same-site")
		}), 403},
	} {
		if got, text := p.send("POST", "/api/echo", `{"a":1}`, c.change); got != c.want {
			t.Errorf("%s: %d %s, want %d", c.name, got, text, c.want)
		}
	}
}

func TestAnAddressOpensOnce(t *testing.T) {
	p := openPages(t)
	first := p.Address()
	second := p.Address()
	if status, _ := p.enter(first); status != 403 {
		t.Errorf("an address that a newer one replaced: %d", status)
	}
	if status, _ := p.enter(second); status != 200 {
		t.Errorf("the newest address: %d", status)
	}
	if status, _ := p.enter(second); status != 403 {
		t.Errorf("the second use of an address: %d", status)
	}
	if len(p.notices) != 2 {
		t.Errorf("the terminal was told %q", p.notices)
	}
}

func TestAPageLeftOpenLosesItsKey(t *testing.T) {
	p := openPages(t)
	_, key := p.enter(p.Address())
	now := time.Now()
	p.auth.now = func() time.Time { return now }
	for _, step := range []struct {
		after time.Duration
		want  int
	}{
		{idleTimeout - time.Minute, 200}, {idleTimeout - time.Minute, 200},
		{idleTimeout + time.Minute, 401}, {0, 401},
	} {
		now = now.Add(step.after)
		if got, _ := p.send("POST", "/api/echo", "1", key); got != step.want {
			t.Errorf("after %v more: %d, want %d", step.after, got, step.want)
		}
	}
}

func TestResponses(t *testing.T) {
	p := openPages(t)
	_, key := p.enter(p.Address())
	for _, c := range []struct {
		method, path, body string
		want               int
		text               string
	}{
		{"POST", "/api/echo", `{"a":"<b>"}`, 200, `{"a":"\u003cb\u003e"}`},
		{"POST", "/api/fail", ``, 400, "the node is gone"},
		{"POST", "/api/echo", `{`, 400, "cannot be read"},
		{"POST", "/api/none", ``, 404, "no call"},
		{"GET", "/", ``, 200, "<!doctype html>"},
		{"GET", "/shared/vendor/preact.js", ``, 200, ""},
		{"GET", "/shared/../pages.go", ``, 307, ""},
		{"GET", "/nothing.js", ``, 404, ""},
	} {
		got, text := p.send(c.method, c.path, c.body, key)
		if got != c.want || !strings.Contains(text, c.text) {
			t.Errorf("%s %s: %d %.200s, want %d %s", c.method, c.path, got, text, c.want, c.text)
		}
	}
}

// TestUnattendedCallsDoNotRenewTheKey: pages refresh themselves every few seconds, also when their
// user is away.
func TestUnattendedCallsDoNotRenewTheKey(t *testing.T) {
	for attended, want := range map[bool]int{true: 401, false: 200} {
		p := openPages(t)
		p.RequireActivity = attended
		_, key := p.enter(p.Address())
		now, got := time.Now(), 0
		p.auth.now = func() time.Time { return now }
		for range idleTimeout/time.Minute + 1 {
			now = now.Add(time.Minute)
			got, _ = p.send("POST", "/api/echo", "1", func(r *http.Request) {
				key(r)
				r.Header.Set(unattendedHeader, "1")
			})
		}
		if got != want {
			t.Errorf("attended %t: %d, want %d", attended, got, want)
		}
	}
}

// TestAGuessedCodeDoesNothing: a notice could push a question out of the terminal, and `dev`
// answers one with a new address, which ends the one that its developer has.
func TestAGuessedCodeDoesNothing(t *testing.T) {
	p := openPages(t)
	address := p.Address()
	p.enter(address)
	for guess, want := range map[string]int{"": 403, "A": 403, strings.Repeat("A", 1<<11): 400} {
		if status, _ := p.enter("#enter=" + guess); status != want || len(p.notices) != 0 {
			t.Errorf("%.9q: %d, and the terminal was told %q", guess, status, p.notices)
		}
	}
}
