//go:build integration

// Package accounts tests that users outlive their certificates, and the events that they get.
package accounts

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"concordat/node/app"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m, func() { app.Main("concordat", buildApp) }) }

const (
	metadata = `{"endpoints": {
		"/js/who": {"get": {"js_module": "m.js", "js_function": "who", "mode": "readonly",
			"authn_policies": [{"all_of": ["user_cert", "jwt"]}, "user_cert", "member_cert", "jwt",
				"any_cert", "no_auth"]}},
		"/js/emit": {"post": {"js_module": "m.js", "js_function": "emit", "mode": "readwrite",
			"authn_policies": ["user_cert"], "idempotency_key": true}},
		"/js/mistakes": {
			"get": {"js_module": "m.js", "js_function": "mistakes", "mode": "readonly",
				"authn_policies": []},
			"post": {"js_module": "m.js", "js_function": "mistakes", "mode": "readwrite",
				"authn_policies": []}},
		"/js/events": {"get": {"js_module": "m.js", "js_function": "admit", "mode": "readonly",
			"authn_policies": ["user_cert", "jwt"], "serve_events": true}}}}`
	module = `
	export const who = ({ caller }) => ({ body: { account: caller.account, caller, copy: { ...caller } } });
	export const admit = ({ caller }) => (caller.data?.frozen ? { statusCode: 403 } : {});
	export function emit({ searchParams: query, body }) {
		concordat.events.emit(query.get("to"), body.json(), { keepSeconds: +(query.get("keep") ?? 3600) });
		return { statusCode: query.has("refuse") ? 409 : 200 };
	}
	export function mistakes() {
		const calls = [
			["a", "x".repeat(8190)], ["a", "x".repeat(8191)], [undefined, 1], ["", 1], ["a", undefined],
			["a", new ArrayBuffer(1)], ["a", 1, 60], ["a", 1, { keep: 60 }],
			...[0.9, NaN, 1e300, "60"].map((keepSeconds) => ["a", 1, { keepSeconds }]),
		].map((args) => () => concordat.events.emit(...args));
		calls.push(() => concordat.kv.range("ccf.internal.concordat.events"));
		const accepted = (call, i) => {
			try { call(); return [i]; } catch (e) { return e instanceof TypeError ? [] : [String(e)]; }
		};
		return { body: calls.flatMap(accepted) };
	}`
)

var languages = []string{"/go", "/js"}

func buildApp(a *app.App) error {
	a.LikeCCF()
	named := app.Custom("a:b", func(c *app.Ctx) (*app.Caller, error) {
		if name, ok := c.Header("x-name"); ok {
			return &app.Caller{ID: name}, nil
		}
		return nil, app.Deny("no name")
	})
	a.Handle("GET", "/go/who", func(c *app.Ctx) error {
		return c.JSON(map[string]string{"account": c.Caller().Account})
	}, app.ReadOnly(), app.Auth(app.AllOf(app.UserCert, app.JWT), app.UserCert, app.MemberCert,
		app.JWT, app.AnyCert, app.NoAuth))
	a.Handle("POST", "/go/emit", func(c *app.Ctx) error {
		to, _ := c.Query("to")
		return c.Emit(to, json.RawMessage(c.Body()), time.Hour)
	}, app.Auth(app.NoAuth))
	a.ServeEvents("/go/events", app.Auth(app.UserCert, app.JWT, named))
	addOrganisationEndpoints(a, named)
	addRevocationEndpoints(a)
	return nil
}

// caller sends each request on a connection of its own, so that elections end no session.
type caller struct {
	t       testing.TB
	client  *http.Client
	header  http.Header
	id, pem string
}

func closing(t *http.Transport) { t.DisableKeepAlives = true }

func known(s *service.Service, who string) caller {
	return caller{t: s.TB, client: s.HTTP(who, closing), header: http.Header{}}
}

// newCaller makes a certificate that ends in so many days.
func newCaller(s *service.Service, days int) caller {
	id := pki.Issue(s, x509.Certificate{
		Subject:   pkix.Name{CommonName: "dave"},
		NotBefore: time.Now().AddDate(0, 0, -2), NotAfter: time.Now().AddDate(0, 0, days),
	}, nil)
	return caller{
		s.TB, service.HTTP(s, s.Cert(), []tls.Certificate{id.TLS()}, closing), http.Header{},
		service.CertID(s, id.PEM), string(id.PEM),
	}
}

func newUser(s *service.Service) caller {
	c := newCaller(s, 365)
	pass(s, "set_user", service.Args{"cert": c.pem})
	return c
}

func pass(s *service.Service, action string, args service.Args) {
	s.Helper()
	s.Pass(service.Action{Name: action, Args: args})
}

func (c caller) with(name, value string) caller {
	c.header = c.header.Clone()
	c.header.Set(name, value)
	return c
}

func (c caller) get(url string) *service.Reply {
	c.t.Helper()
	current := c.with("x-concordat-read", "linearizable;timeout=60s")
	return service.Send(c.t, c.client, "GET", url, current.header, "")
}

func (c caller) post(url, body string) *service.Reply {
	c.t.Helper()
	waiting := c.with("x-concordat-wait", "committed;timeout=60s")
	return service.Send(c.t, c.client, "POST", url, waiting.header, body)
}

// One node has no elections.
func TestOneNode(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 1, App: service.WriteApp(t, metadata, module), Bare: true,
	})
	t.Run("policies", func(t *testing.T) { testPolicies(s.On(t)) })
	t.Run("renewal", func(t *testing.T) { testRenewal(s.On(t)) })
	t.Run("events", func(t *testing.T) { testEvents(s.On(t)) })
	t.Run("retention", func(t *testing.T) { testRetention(s.On(t)) })
	t.Run("a thousand readers", func(t *testing.T) { testThousandReaders(s.On(t)) })
}
