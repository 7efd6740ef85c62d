package jwks

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/serve/auth/jwt"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// earlyFixture is a refresher of some issuers with a clock of its own. It records which issuers it
// asks, and which it sends to the primary.
type earlyFixture struct {
	*world
	now         time.Time
	asked, told []string
}

func newEarlyFixture(t *testing.T, issuers ...string) *earlyFixture {
	s := &earlyFixture{world: newWorld(t), now: time.Unix(1_800_000_000, 0)}
	s.ledger.setIssuer(s.issuer.URL, false)
	for _, url := range issuers {
		s.ledger.setIssuer(url, true)
	}
	s.r = s.refresher(func(_ context.Context, i Issuer) ([]byte, error) {
		s.ledger.mu.Lock()
		defer s.ledger.mu.Unlock()
		s.asked = append(s.asked, i.URL)
		return nil, errors.New("closed")
	})
	s.r.cfg.Now = func() time.Time { return s.now }
	s.r.cfg.NotifyPrimary = func(_ context.Context, issuer string) error {
		s.told = append(s.told, issuer)
		return errors.New("cut off")
	}
	s.r.loadIssuers(s.ledger)
	return s
}

// want calls RequestRefresh for an issuer, and expects that these are asked, by this node or by the
// primary.
func (s *earlyFixture) want(issuer string, asked ...string) {
	s.Helper()
	s.r.RequestRefresh(issuer)
	s.asked, s.told = nil, nil
	select {
	case <-s.r.earlyWake:
		s.r.refreshPending(s.Context(), s.ledger)
	default:
	}
	got := append(s.asked, s.told...)
	slices.Sort(got)
	fixture.SlicesEqual(s, got, asked, issuer, "are asked, not")
}

// A token under an unknown key makes the node ask its issuer, at most once a minute however many
// tokens come. Issuers that members did not name are never asked.
func TestEarlyRefresh(t *testing.T) {
	const a, b, many, gov = "https://a.example",
		"https://b.example/x/", "https://login.microsoftonline.com/common/v2.0",
		"https://login.microsoftonline.us/t/v2.0"
	for _, leads := range []bool{true, false} {
		s := newEarlyFixture(t, a, b, many, gov)
		s.ledger.leads = leads
		s.want(a, a)
		s.want(a)
		s.want("https://a.example/")
		s.want("https://b.example/x", b)
		s.want("https://login.microsoftonline.com/some-tenant/v2.0", many)
		s.want("https://login.microsoftonline.com/other-tenant/v2.0")
		s.want("https://evil.example")
		s.want("")
		s.want("https://evil.example/" + strings.Repeat("x", 10_000))
		s.now = s.now.Add(minEarlyInterval - time.Second)
		s.r.loadIssuers(s.ledger) // a change of the issuers keeps the least intervals
		s.want(a)
		s.now = s.now.Add(time.Second)
		s.want(a, a)
		fixture.Equal(t, len(s.r.mu.earlyWake), 4, "issuers are remembered")
		fixture.Equal(t, leads, !strings.Contains(s.log.String(), "the primary was not told"),
			"leads", s.log)
	}
}

// A client that sends tokens all the time cannot delay the regular round.
func TestEarlyRefreshDoesNotDelayARound(t *testing.T) {
	s := newEarlyFixture(t, "https://a.example")
	due := make(chan time.Time)
	done := make(chan bool)
	go func() { done <- s.r.awaitNextRound(t.Context(), s.ledger, due) }()
	s.r.earlyWake <- struct{}{}
	s.r.earlyWake <- struct{}{}
	select {
	case <-done:
		t.Error("a token began a round")
	case due <- time.Time{}:
		if !<-done {
			t.Error("the round did not begin")
		}
	}
}

// denyingPolicy is a policy that refuses with a given reason.
type denyingPolicy struct {
	frontend.Policy
	err error
}

func (p denyingPolicy) Authenticate(*frontend.Context) (*frontend.Identity, error) {
	return nil, p.err
}

// Only a token under an unknown key is a reason to ask.
func TestOtherRefusalsTriggerNoRefresh(t *testing.T) {
	// {"alg":"RS256","kid":"k"} and {"exp":1,"iss":"https://a.example"}
	const token = "eyJhbGciOiJSUzI1NiIsImtpZCI6ImsifQ.eyJleHAiOjEsImlzcyI6Imh0dHBzOi8vYS5leGFtcGxlIn0."
	for _, c := range []struct {
		err    error
		header string
		want   int
	}{
		{frontend.Deny("%sk", jwt.UnknownKeyPrefix), "bearer " + token, 1},
		{frontend.Deny("%sk", jwt.UnknownKeyPrefix), "bearer x" + token, 0},
		{frontend.Deny("Signature verification failed"), "bearer " + token, 0},
		{errors.New(jwt.UnknownKeyPrefix), "bearer " + token, 0},
	} {
		s := newEarlyFixture(t, "https://a.example")
		p := s.r.WrapPolicy(denyingPolicy{err: c.err})
		if _, err := p.Authenticate(&frontend.Context{Req: &server.Request{Fields: []server.Field{{Name: "authorization", Value: c.header}}}}); !errors.Is(err, c.err) {
			t.Errorf("the refusal became %v", err)
		}
		if len(s.r.earlyWake) != c.want {
			t.Errorf("%v with %.20s: %d, want %d", c.err, c.header, len(s.r.earlyWake), c.want)
		}
	}
}
