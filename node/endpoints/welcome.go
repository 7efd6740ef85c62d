package endpoints

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	_ "embed" // for the page
	"encoding/base64"
	"encoding/hex"
	"html/template"
	"time"

	"concordat/ledger/keys"
	"concordat/node/http/frontend"
	"concordat/node/http/server"
)

//go:embed welcome.html
var welcomeText string

//go:embed welcome.css
var welcomeStyle string

var welcomePage = template.Must(template.New("welcome").Parse(welcomeText))

// welcomePolicy admits the page's own style, and nothing else.
var welcomePolicy = func() string {
	sum := sha256.Sum256([]byte(welcomeStyle))
	return "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) +
		"'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
}()

// welcomeView is what the page says about a node.
type welcomeView struct {
	Style      template.CSS
	Address    string
	Service    string // its fingerprint; "" while the node knows none
	Open       bool   // the application answers
	SelfSigned bool
	// of the certificate; "" without one
	Fingerprint, Issuer, End string
	File                     string // with the certificate to trust
}

// Welcome returns the response to a person who opens a node's address in a browser: what it is, why
// the browser warned, and where to go on. published returns the address of an interface, and
// certificate its certificate; service returns that of the service. Both are nil for none.
func Welcome(published func(name string) string, service func() *x509.Certificate,
	certificate func(*server.Interface) *x509.Certificate) func(*frontend.Context) {
	return func(c *frontend.Context) {
		g := welcomeView{
			Style:   template.CSS(welcomeStyle),
			Address: published(c.Session.Interface.Name),
		}
		app, _ := c.Frontend.Actor(c.Actor)
		g.Open = app.Open == nil || app.Open()
		if cert := certificate(c.Session.Interface); cert != nil {
			g.setCertificate(cert)
		}
		if cert := service(); cert != nil {
			g.Service = keys.CertKeyID(cert)
		}
		var page bytes.Buffer
		_ = welcomePage.Execute(&page, g) // a buffer takes everything, and a test runs each branch
		c.Resp.Body = page.Bytes()
		for _, f := range []server.Field{
			{Name: "content-type", Value: "text/html; charset=utf-8"},
			{Name: "content-security-policy", Value: welcomePolicy},
			{Name: "x-content-type-options", Value: "nosniff"},
			{Name: "referrer-policy", Value: "no-referrer"},
			{Name: "cache-control", Value: "no-store"},
			{Name: "vary", Value: "accept"},
		} {
			c.Resp.Set(f.Name, f.Value)
		}
	}
}

func (g *welcomeView) setCertificate(cert *x509.Certificate) {
	sum := sha256.Sum256(cert.Raw)
	g.Fingerprint = hex.EncodeToString(sum[:])
	g.Issuer, g.End = cert.Issuer.CommonName, cert.NotAfter.UTC().Format(time.DateOnly)
	g.SelfSigned = bytes.Equal(cert.RawIssuer, cert.RawSubject)
	g.File = "service_cert.pem"
	if g.SelfSigned {
		g.File = "node_cert.pem"
	}
}
