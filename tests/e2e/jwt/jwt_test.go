//go:build integration

// Package jwt runs services as processes beside a token issuer that the test starts. Members make
// the service trust the issuer, and the service follows the issuer's keys.
package jwt

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

type testService struct {
	*service.Service
	issuer *issuer
	node   *sandbox.Node // that gets the requests
}

func startService(t *testing.T, nodes int, interval string) *testService {
	t.Helper()
	w := &testService{issuer: startIssuer(t)}
	w.Service = service.Start(t, service.Options{
		App: "tests/e2e/jwt/testdata/app", Nodes: nodes,
		Adjust: func(_ int, config map[string]any) {
			config["jwt"] = map[string]any{"key_refresh_interval": interval}
		},
	})
	w.node = w.Leader()
	return w
}

func caBundleAction(pem string) service.Action {
	return service.Action{
		Name: "set_ca_cert_bundle", Args: service.Args{"name": "issuer", "cert_bundle": pem},
	}
}

func (w *testService) voteIssuer() {
	w.Helper()
	w.Pass(caBundleAction(w.issuer.ca), service.Action{Name: "set_jwt_issuer", Args: service.Args{
		"issuer": w.issuer.url(), "ca_cert_bundle_name": "issuer", "auto_refresh": true,
	}})
}

// jwkStatus is the response of GET /gov/service/jwk.
type jwkStatus struct {
	Issuers map[string]struct {
		Refresh *struct{ LastAttempt, LastSuccess, Reason string }
	}
	Keys map[string][]struct{ Issuer, Constraint string }
}

const jwkPath = "/gov/service/jwk?api-version=2024-07-01"

// pollJWKs repeats the request until the response is as expected.
func (w *testService) pollJWKs(what string, ok func(s *jwkStatus) bool) {
	w.Helper()
	service.RetryUntil(w, what, func() error {
		var s jwkStatus
		if w.Get(w.node, jwkPath, &s); !ok(&s) {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// waitKeys waits until the service has exactly the keys with these kids.
func (w *testService) waitKeys(kids ...string) {
	w.Helper()
	w.pollJWKs("keys "+strings.Join(kids, " "), func(s *jwkStatus) bool {
		var got []string
		for kid, entries := range s.Keys {
			for _, e := range entries {
				if e.Issuer == w.issuer.url() && e.Constraint == w.issuer.url() {
					got = append(got, kid)
				}
			}
		}
		slices.Sort(got)
		return slices.Equal(got, kids)
	})
}

// callWithToken sends a request with a token, and checks the status and a text in the response.
func (w *testService) callWithToken(token string, status int, text string) {
	w.Helper()
	c := w.Client(w.node)
	defer c.Close()
	a := fixture.Must(c.Do(w.Context(), http.MethodGet,
		"/app/whoami", http.Header{"Authorization": {"Bearer " + token}}, nil))(w)
	if a.Status != status || !strings.Contains(string(a.Body), text) {
		w.Errorf("got %d %s, want %d and %q", a.Status, a.Body, status, text)
	}
}

// waitRefreshError waits until the refresh fails with this text, or until it succeeds if the text
// is "".
func (w *testService) waitRefreshError(text string) {
	w.Helper()
	w.pollJWKs("a reason "+text, func(s *jwkStatus) bool {
		r := s.Issuers[w.issuer.url()].Refresh
		return r != nil && (text == "" && r.Reason == "" ||
			text != "" && strings.Contains(r.Reason, text))
	})
}

func (w *testService) metrics() (m struct{ Attempts, Failures, Successes int }) {
	w.Helper()
	w.Get(w.node, "/node/jwt_keys/refresh/metrics", &m)
	return m
}

// Covers the life of an issuer's keys at a service of one node.
func TestKeysFollowTheIssuer(t *testing.T) {
	w := startService(t, 1, "1s")
	w.issuer.rotate("first")
	w.voteIssuer()
	w.waitKeys("first")
	first := w.issuer.token("first", nil)
	w.callWithToken(first, 200, `{"issuer":"`+w.issuer.url()+`","subject":"alice"}`)

	// The claims of a token must be valid.
	past := time.Now().Add(-time.Minute).Unix()
	w.callWithToken(w.issuer.token("first", func(c map[string]any) {
		c["exp"] = past
	}), 401, "is after token's Expiration Time (exp) claim")
	w.callWithToken(w.issuer.token("first", func(c map[string]any) {
		c["nbf"] = past + 600
	}), 401, "is before token's Not Before (nbf) claim")
	w.callWithToken(w.issuer.token("first", func(c map[string]any) {
		c["iss"] = "https://evil.example"
	}), 401, "failed issuer constraint validation "+w.issuer.url())
	w.callWithToken(first[:len(first)-8]+"AAAAAAAA", 401, "Signature verification failed")

	// The issuer changes its key.
	w.issuer.rotate("second")
	w.waitKeys("second")
	w.callWithToken(first, 401, "JWT signing key not found for kid first")
	w.callWithToken(w.issuer.token("second", nil), 200, "alice")

	// The issuer does not answer. Its keys stay, and everybody can see the reason.
	w.issuer.setUnavailable(true)
	w.waitRefreshError("/keys answered 503 instead of 200")
	w.callWithToken(w.issuer.token("second", nil), 200, "alice")
	if m := w.metrics(); m.Failures == 0 || m.Successes < 2 || m.Attempts < m.Failures+m.Successes {
		t.Errorf("metrics %+v", m)
	}
	w.WaitLogLine(w.node, "the token keys of an issuer were not refreshed")
	w.WaitLogLine(w.node, "answered 503")
	w.issuer.setUnavailable(false)
	w.waitRefreshError("")

	// Members set a wrong CA for the issuer.
	_, foreign := newServerCert(t)
	w.Pass(caBundleAction(foreign))
	w.waitRefreshError(`is not valid under the CA bundle "issuer"`)
	w.Pass(caBundleAction(w.issuer.ca))
	w.waitRefreshError("")

	// Members remove the issuer.
	w.Pass(service.Action{Name: "remove_jwt_issuer", Args: service.Args{"issuer": w.issuer.url()}})
	w.waitKeys()
	w.callWithToken(w.issuer.token("second", nil), 401, "JWT signing key not found")
}

// TestRefreshSurvivesThePrimary: only the primary refreshes the keys, and a new primary continues.
func TestRefreshSurvivesThePrimary(t *testing.T) {
	w := startService(t, 3, "1s")
	w.issuer.rotate("first")
	w.voteIssuer()
	w.waitKeys("first")
	for _, n := range w.Backups() {
		var s jwkStatus
		w.Get(n, jwkPath, &s)
		if s.Issuers[w.issuer.url()].Refresh != nil {
			t.Errorf("backup %d refreshed", n.Index)
		}
	}
	w.callWithToken(w.issuer.token("first", nil), 200, "alice")

	old := w.node
	w.Kill(old)
	w.issuer.rotate("second")
	w.node = w.Leader()
	if w.node.ID == old.ID {
		t.Fatal("the dead node still leads")
	}
	w.waitKeys("second")
	w.callWithToken(w.issuer.token("second", nil), 200, "alice")
	for _, n := range w.Nodes() { // a backup accepts the token as soon as it knows the key
		w.node = n
		w.waitKeys("second")
		w.callWithToken(w.issuer.token("second", nil), 200, "alice")
	}
}

// TestUnknownKeyTriggersRefresh: an issuer changes its key without notice. The first token with the
// new key makes the service fetch it, whichever node gets the token.
func TestUnknownKeyTriggersRefresh(t *testing.T) {
	w := startService(t, 2, "1h")
	w.issuer.rotate("first")
	w.voteIssuer()
	w.waitKeys("first")
	w.node = w.Backups()[0] // it fetches no keys itself
	w.waitKeys("first")
	w.issuer.rotate("second")
	w.callWithToken(w.issuer.token("second", nil), 401, "JWT signing key not found for kid second")
	w.waitKeys("second")
	w.callWithToken(w.issuer.token("second", nil), 200, "alice")
}
