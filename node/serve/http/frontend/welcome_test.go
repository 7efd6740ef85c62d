package frontend

import (
	"testing"

	"concordat/tests/fixture"
)

const asChromium = "text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,*/*;q=0.8"

// TestWelcome: only a browser that asks for the address alone sees the page. All others get the
// same answers as without it.
func TestWelcome(t *testing.T) {
	page := func(cfg *Config) {
		cfg.Welcome = func(c *Context) { c.Resp.Body = []byte("welcome") }
	}
	with, without := newWorld(t, page), newWorld(t, nil)
	for _, c := range []struct {
		method, target string
		header         []string
		welcome        bool
	}{
		{"GET", "/", []string{"accept", asChromium}, true},
		{"GET", "/?from=mail", []string{"accept", "Text/HTML ; charset=utf-8"}, true},
		{"HEAD", "/", []string{"accept", asChromium}, true},
		{"GET", "/", nil, false},
		{"GET", "/", []string{"accept", "*/*"}, false},
		{"GET", "/", []string{"accept", "application/json, text/html"}, false},
		{"POST", "/", []string{"accept", asChromium}, false},
		{"OPTIONS", "/", []string{"accept", asChromium}, false},
		{"GET", "/nope", []string{"accept", asChromium}, false},
		{"GET", "/app/", []string{"accept", asChromium}, false},
		{"GET", "/node/state", []string{"accept", asChromium}, false},
	} {
		for _, open := range []bool{true, false} {
			with.open, without.open = open, open
			got := with.send(c.method, c.target, "", c.header...)
			want := without.send(c.method, c.target, "", c.header...)
			if c.welcome {
				want = "200 welcome"
			}
			fixture.Equal(t, got, want, c.method, c.target, c.header, "open", open)
		}
	}
}

// TestApplicationOverridesWelcome: an application may have its own endpoint there, also one that
// refuses.
func TestApplicationOverridesWelcome(t *testing.T) {
	w := newWorld(t, func(cfg *Config) {
		cfg.Welcome = func(*Context) { t.Error("the page took the seat of the application") }
	})
	w.app.install("POST /")
	if got := w.call("GET", "/", "", "accept", asChromium); got.Status != 405 {
		t.Errorf("an endpoint for another method: %s", formatResponse(got))
	}
	w.app.install("GET /")
	w.call("GET", "/", "", "accept", asChromium)
}
