package maa_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"concordat/node/attest/fetch"
	"concordat/node/tools/enclave/maa"
	"concordat/tests/fixture"
)

// keyServer publishes its keys as Azure does. The certificate of its server is also that of its
// signing key.
type keyServer struct {
	*httptest.Server
	requests   int
	status     int
	kid        string
	trailer    string // bytes after the keys
	redirectTo string // target of a redirection
}

func newFetcher(dir string) *fetch.Fetcher {
	return &fetch.Fetcher{
		Dir: dir, MaxAttempts: 3, Now: time.Now,
		Sleep: func(context.Context, time.Duration) error { return nil },
	}
}

func startKeyServer(t *testing.T) *keyServer {
	s := &keyServer{status: http.StatusOK, kid: "k1"}
	s.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests++
		if r.URL.Path != "/certs" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Location", s.redirectTo)
		w.WriteHeader(s.status)
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":%q,"x5c":[%q]}]}%s`, s.kid,
			base64.StdEncoding.EncodeToString(s.Certificate().Raw), s.trailer)
	}))
	t.Cleanup(s.Close)
	return s
}

// Keys are cached for a day and no longer. A token with an unknown key causes a new request, but
// not every such token does.
func TestIssuerKeysAreCached(t *testing.T) {
	s, now, dir := startKeyServer(t), time.Now(), t.TempDir()
	f := newFetcher(dir)
	f.HTTP, f.Now = s.Client(), func() time.Time { return now }
	for _, step := range []struct {
		name   string
		later  time.Duration
		change func()
		wanted string
		ok     bool
		asked  int
	}{
		{"first", 0, nil, "k1", true, 1},
		{"kept", time.Hour, nil, "k1", true, 0},
		{"server down, kept", time.Hour, func() { s.status = http.StatusBadGateway }, "k1", true, 0},
		{"server down, a day old", 24 * time.Hour, nil, "k1", false, 3},
		{"server up", 0, func() { s.status = http.StatusOK }, "k1", true, 1},
		{"a key that nobody has", time.Second, nil, "k2", false, 0},
		{"the same, a minute later", time.Minute, nil, "k2", false, 1},
		{"the same at once", 0, nil, "k2", false, 0},
		{"a new key", time.Minute, func() { s.kid = "k2" }, "k2", true, 1},
		{"the one that it replaced", time.Second, nil, "k1", false, 0},
	} {
		now, s.requests = now.Add(step.later), 0
		if step.change != nil {
			step.change()
		}
		key, err := maa.FetchKeys(t.Context(), f, s.URL+"/")(step.wanted)
		if (err == nil) != step.ok || (key != nil) != step.ok || s.requests != step.asked {
			t.Errorf("%s: %v, asked %d times, want %d", step.name, err, s.requests, step.asked)
		}
	}
	names := fixture.Find(t, dir, "*")
	if len(names) != 1 {
		t.Fatalf("files %q", names)
	}
	if info, err := os.Stat(names[0]); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others may write the keys: %v, %v", info, err)
	}
}

// Only the issuer's own server is trusted, and only over TLS.
func TestKeysComeOnlyFromTheIssuer(t *testing.T) {
	other := startKeyServer(t)
	for name, c := range map[string]struct {
		change func(*keyServer, *fetch.Fetcher) (address string)
		want   string
		asked  int
	}{
		"sent elsewhere": {func(s *keyServer, _ *fetch.Fetcher) string {
			s.status, s.redirectTo = http.StatusFound, other.URL+"/certs"
			return s.URL
		}, "302 Found", 1},
		"without end": {func(s *keyServer, _ *fetch.Fetcher) string {
			s.trailer = strings.Repeat(" ", 1<<20)
			return s.URL
		}, "the answer is over 1048576 bytes", 1},
		"no keys": {func(s *keyServer, _ *fetch.Fetcher) string {
			s.trailer = "<html>"
			return s.URL
		}, "a key set is an object", 1},
		"a certificate of a root that nobody trusts": {func(s *keyServer, f *fetch.Fetcher) string {
			f.HTTP = nil
			return s.URL
		}, "certificate", 0},
		"without TLS": {func(s *keyServer, _ *fetch.Fetcher) string { return strings.Replace(s.URL, "https", "http", 1) }, "https://HOST", 0},
		"no address":  {func(*keyServer, *fetch.Fetcher) string { return "" }, "https://HOST", 0},
		"nobody there": {func(s *keyServer, _ *fetch.Fetcher) string {
			s.Close()
			return s.URL
		}, "refused", 0},
	} {
		s, dir := startKeyServer(t), t.TempDir()
		f := newFetcher(dir)
		f.HTTP = s.Client()
		address := c.change(s, f)
		key, err := maa.FetchKeys(t.Context(), f, address)("k1")
		if key != nil || !errors.Is(err, maa.ErrKeys) || !strings.Contains(err.Error(), c.want) ||
			s.requests != c.asked {
			t.Errorf("%s: %v, asked %d times; want %q and %d", name, err, s.requests, c.want,
				c.asked)
		}
		fixture.SlicesEqual(t, fixture.Find(t, dir, "*"), nil, name, "kept")
	}
	if other.requests != 0 {
		t.Error("the keys of whoever a server names were asked for")
	}
}
