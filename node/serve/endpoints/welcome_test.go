package endpoints

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// TestWelcomePage: the page fits the certificate of the interface and the state of the service, and
// shows names as text.
func TestWelcomePage(t *testing.T) {
	endorsed := &x509.Certificate{
		Raw: []byte("leaf"), RawIssuer: []byte("service"), RawSubject: []byte("node"),
		Issuer:   pkix.Name{CommonName: `<script>alert("${style}&")</script>`},
		NotAfter: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC),
	}
	service := &x509.Certificate{Raw: []byte("renewed"), RawSubjectPublicKeyInfo: []byte("abc")}
	own := &x509.Certificate{Raw: []byte("own"), RawIssuer: []byte("a"), RawSubject: []byte("a")}
	for _, c := range []struct {
		name       string
		cert       *x509.Certificate
		open       bool
		shows, not []string
	}{
		{"a service that is open", endorsed, true, []string{
			"9f91161f", "2026-03-01", `href="/app/api"`, "from a member or an operator",
			"&lt;script&gt;alert(&#34;${style}&amp;&#34;)&lt;/script&gt;, the service itself",
			"Service fingerprint</dt><dd><code>ba7816bf", // of the key
			"curl --cacert service_cert.pem https://&lt;b&gt;n0.example:443/node/version",
		}, []string{"<script", "<b>", "does not answer yet"}},
		{"a service that is not", endorsed, false,
			[]string{"does not answer yet"}, []string{"/app/api"}},
		{"the node's own certificate", own, true,
			[]string{"this node itself", "--cacert node_cert.pem"}, []string{"service_cert.pem"}},
		{"no certificate", nil, true,
			[]string{"does not encrypt this connection"}, []string{"curl", "SHA-256 fingerprint"}},
	} {
		front, err := frontend.New(frontend.Config{
			Actors: []frontend.Actor{{Name: "app", Open: func() bool { return c.open }}},
			Welcome: Welcome(func(string) string { return "<b>n0.example:443" },
				func() *x509.Certificate { return service },
				func(*server.Interface) *x509.Certificate { return c.cert }),
		})
		if err != nil {
			t.Fatal(err)
		}
		var resp server.Response
		front.Handle(context.Background(), server.NewSession(&server.Interface{}, "", nil),
			&server.Request{Method: "GET", Target: "/", Fields: []server.Field{
				{Name: "accept", Value: "text/html"},
			}}, &resp)
		page := string(resp.Body)
		if !strings.HasSuffix(page, "</main>\n") ||
			!strings.Contains(page, "<style>"+welcomeStyle+"</style>") ||
			!strings.Contains(resp.Get("content-security-policy"), "default-src 'none'") {
			t.Errorf("%s: not a whole page with its policy: %s", c.name, page)
		}
		for _, text := range c.shows {
			if !strings.Contains(page, text) {
				t.Errorf("%s: the page lacks %q:\n%s", c.name, text, page)
			}
		}
		for _, text := range c.not {
			if strings.Contains(page, text) {
				t.Errorf("%s: the page has %q:\n%s", c.name, text, page)
			}
		}
	}
}
