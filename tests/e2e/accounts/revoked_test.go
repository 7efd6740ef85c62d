//go:build integration

package accounts

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/app"
	"concordat/node/app/interior"
	"concordat/node/client"
	"concordat/node/serve/auth/policy"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

// addRevocationEndpoints adds the node's table of routes, and an endpoint whose policy knows
// nothing of revoked keys.
func addRevocationEndpoints(a *app.App) {
	a.Handle("GET", "/go/routes", func(c *app.Ctx) error {
		var routes []string
		for _, name := range []string{"node", "gov", "app"} {
			actor, _ := interior.Request(c).Frontend.Actor(name)
			for _, e := range actor.Endpoints {
				routes = append(routes, e.Verb+" /"+name+e.Path)
			}
		}
		return c.JSON(routes)
	}, app.ReadOnly(), app.Auth(app.NoAuth))
	careless := app.Custom("careless", func(c *app.Ctx) (*app.Caller, error) {
		if interior.Request(c).Session.PeerDER == nil {
			return nil, app.Deny("no certificate")
		}
		return &app.Caller{ID: "a"}, nil
	})
	a.Handle("GET", "/go/careless", func(c *app.Ctx) error { return c.JSON(true) }, app.ReadOnly(),
		app.Auth(careless))
}

// writePolicyApp makes an endpoint for each policy, and one that looks at the certificate itself.
func writePolicyApp(t *testing.T) (dir string, routes []string) {
	endpoints := map[string]any{}
	for name := range (policy.Set{}).ForApps() {
		endpoints["/"+name] = service.Args{"post": service.Args{
			"js_module": "m.js", "js_function": "f", "mode": "readwrite", "authn_policies": []string{name},
		}}
		routes = append(routes, "POST /app/"+name)
	}
	text := fixture.Must(json.Marshal(service.Args{"endpoints": endpoints}))(t)
	return service.WriteApp(t, string(text), `export const f = ({ caller }) =>
		({ statusCode: caller.policy != "no_auth" || concordat.node.getPeerCertificate() ? 200 : 403 });`), routes
}

// recertify returns another certificate of the same key.
func recertify(t *testing.T, id *pki.Identity) *pki.Identity {
	pem := keys.CertPEM(fixture.Must(
		x509.CreateCertificate(rand.Reader, id.Cert, id.Cert, id.Key.Public(), id.Key.ECDSA()))(t))
	return &pki.Identity{Issuer: keys.Issuer{Key: id.Key, Cert: pki.Parse(t, pem)}, PEM: pem}
}

// prober tries all routes with a key, over one connection. Without a key it is a stranger.
type prober struct {
	*service.Service
	key    *pki.Identity
	client *http.Client
}

func newProber(s *service.Service, key *pki.Identity) prober {
	if key == nil {
		return prober{s, pki.Client(s, "stranger", nil), s.HTTP("")}
	}
	return prober{s, key, service.HTTP(s, s.Cert(), []tls.Certificate{key.TLS()})}
}

var pathParameter = regexp.MustCompile(`\{[^}]*\}`)

func (p prober) status(url, route string) int {
	method, path, _ := strings.Cut(pathParameter.ReplaceAllString(route, "audit"), " ")
	header, body := http.Header{}, ""
	switch {
	case strings.HasSuffix(path, "/pages"):
		body = `{"table":"t","start":{"seqno":1,"row":0}}`
	case strings.HasSuffix(path, "user_cose_sign1"):
		header.Set("content-type", "application/cose")
		body = string(fixture.Must(cose.SignUser(rand.Reader, p.key.Key,
			cose.RequestHeader{Kid: service.CertID(p, p.key.PEM)}, []byte("{}")))(p))
		p.client = p.HTTP("") // only the signature counts
	}
	return service.Send(p, p.client, method, url+path+"?api-version=2024-07-01", header, body).Status
}

func TestARevokedKeyHasNoRightAtAnyRoute(t *testing.T) {
	dir, routes := writePolicyApp(t)
	s := service.Start(t, service.Options{Nodes: 1, App: dir})
	url, carol, operator := s.Leader().URL, pki.CA(t, "carol", nil), pki.Client(t, "operator", nil)
	twin, id := recertify(t, carol), service.CertID(t, carol.PEM)
	until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	pass(s, "set_member", service.Args{"cert": string(carol.PEM), "member_data": service.Args{
		"name": "carol", "operator_id": service.CertID(t, operator.PEM), "operator_cert": string(operator.PEM),
	}})
	pass(s, "set_user", service.Args{"cert": string(carol.PEM)})
	pass(s, "set_user", service.Args{"cert": string(twin.PEM)})
	pass(s, "renew_user", service.Args{"user_id": id, "cert": newCaller(s, 9).pem, "until": until})
	pass(s, "set_organisation_authority", service.Args{"name": "north", "certs": string(carol.PEM)})
	pass(s, "set_disclosure", service.Args{
		"name": "audit", "reader": string(twin.PEM), "tables": []string{"t"},
		"from": "2000-01-01T00:00:00Z", "to": until, "expires": until,
	})
	pass(s, "set_reader", service.Args{"name": "carol", "cert": string(twin.PEM)})
	pass(s, "set_closed_service", service.Args{})
	pass(s, "set_follower_keys", service.Args{})
	c, member := s.As("member0", s.Leader()), s.Member(0)
	nameFollower := func(key *pki.Identity) error {
		status := fixture.Must(c.FollowerKey(t.Context(), member.ID))(t)
		_, err := c.SetFollowerKey(t.Context(), member, status.Next(string(key.PEM)))
		return err
	}
	fixture.Check(t, nameFollower(operator))
	checkIn := func() error {
		return c.CheckIn(t.Context(), member.ID,
			fixture.Must(cose.SignGov(rand.Reader, operator.Key,
				cose.RequestHeader{Kid: service.CertID(t, operator.PEM), Type: cose.TypeCheckIn,
					CreatedAt: cose.UnixSeconds(time.Now())}, []byte("{}")))(t), false)
	}

	var table []string
	s.Get(s.Leader(), "/app/go/routes", &table)
	stranger, probers := newProber(s, nil), []prober{
		newProber(s, carol), newProber(s, twin), newProber(s, operator),
		newProber(s, pki.Client(t, "clerk", carol)),
	}
	listPrivileged := func(probers []prober, routes ...string) (list string) {
		for _, route := range routes {
			want := stranger.status(url, route)
			if slices.ContainsFunc(probers, func(p prober) bool {
				return p.status(url, route) != want
			}) {
				list += route + "\n"
			}
		}
		return list
	}
	routes = append(routes, table...)
	fixture.Contains(t, listPrivileged(probers, routes...), "/user_cert", "/member_cert", "/any_cert",
		"/org_cert", "/user_cose_sign1", "/no_auth", "/careless", "/pages", "/node/metrics")

	leave := service.Action{Name: "remove_member", Args: service.Args{"member_id": id}}
	fixture.Contains(t, preview(s, c, leave), "refuse the disclosure", "refuse the account of user",
		"refuse the former certificate", "refuse the access of the reader", "refuse a root",
		"refuse the follower's key", "carol would keep the account of user")
	s.Pass(leave)
	fixture.Equal(t, listPrivileged(probers[:3], routes...), "")
	fixture.Equal(t, listPrivileged(probers[3:], "POST /app/org_cert"), "")
	fixture.Fails(t, checkIn(), "revoked with the member carol")
	fixture.Fails(t, nameFollower(twin), "revoked with the member carol")

	again := recertify(t, carol)
	s.Pass(service.Action{Name: "allow_revoked_keys", Args: service.Args{"organisation": "carol"}},
		service.Action{Name: "set_user", Args: service.Args{"cert": string(again.PEM)}})
	fixture.Equal(t, newProber(s, again).status(url, "POST /app/user_cert"), 200)
	fixture.Equal(t, probers[0].status(url, "POST /app/user_cert"), 401, "the earlier overlap")
}

func preview(s *service.Service, c *client.Client, a service.Action) string {
	text := fixture.Must(json.Marshal(service.Args{"actions": []service.Action{a}}))(s)
	p := fixture.Must(c.PreviewText(s.Context(), s.Member(0), text))(s)
	return fmt.Sprint(p.Effects, p.Warnings)
}
