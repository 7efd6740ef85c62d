package endpoints

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	_ "embed" // for the page
	"encoding/base64"
	"encoding/hex"
	"html"
	"os"
	"time"

	"concordat/ledger/keys"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// The page does without html/template. Templates call methods by name, so the linker would keep all
// exported methods of the whole program: 2 MB of trusted code.
//
//go:embed welcome.html
var welcomeText string

//go:embed welcome.css
var welcomeStyle string

// These are the parts of the page that depend on the node. Their variables stand only in the text
// of elements, where html.EscapeString is enough.
const (
	welcomeService = `
<section><dl><dt>Service fingerprint</dt><dd><code>${fingerprint}</code></dd></dl></section>`

	welcomeCertificate = `<h2>Why your browser warned you</h2>
<p>Browsers know the certificates of public authorities. This node's is not signed by any of
them:</p>
<dl>
<dt>Its SHA-256 fingerprint</dt><dd><code>${fingerprint}</code></dd>
<dt>Signed by</dt><dd>${signer}</dd>
<dt>Expires</dt><dd>${expiry}</dd>
</dl>
<h2>How to check the certificate</h2>
<p>This page is no proof. Somebody between you and the service could have written it. Get the file
<code>${file}</code> from ${source}, and not from this address. This command
answers only if the certificate is genuine:</p>
<pre>curl --cacert ${file} https://${address}/node/version</pre>
<p>The browser stops warning you if you add that file to its certificate authorities. Do so only in
a browser profile for this service, because the browser then trusts the file for all sites.</p>`

	welcomeNoCertificate = `<h2>About this connection</h2>
<p>This node does not encrypt this connection. If the address begins with https, a proxy does, and
you trust whoever runs it.</p>`

	welcomeOpen = `<li><a href="/app/api">/app/api</a> lists the endpoints of the application.</li>`

	welcomeNotOpen = `<li>The application does not answer yet: members have not opened the service,
or this node is still starting. <a href="/node/state">/node/state</a> says how far the node is.</li>`
)

// welcomePolicy admits the page's own style, and nothing else.
var welcomePolicy = func() string {
	sum := sha256.Sum256([]byte(welcomeStyle))
	return "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) +
		"'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
}()

// Welcome returns the response to a person who opens a node's address in a browser: what it is, why
// the browser warned, and where to go on. published returns the address of an interface, and
// certificate its certificate; service returns that of the service. Both are nil for none.
func Welcome(published func(name string) string, service func() *x509.Certificate,
	certificate func(*server.Interface) *x509.Certificate) func(*frontend.Context) {
	return func(c *frontend.Context) {
		parts := map[string]string{
			"style": welcomeStyle, "connection": welcomeNoCertificate, "application": welcomeNotOpen,
		}
		app, _ := c.Frontend.Actor(c.Actor)
		if app.Open == nil || app.Open() {
			parts["application"] = welcomeOpen
		}
		if cert := certificate(c.Session.Interface); cert != nil {
			parts["connection"] = renderCertificate(cert, published(c.Session.Interface.Name))
		}
		if cert := service(); cert != nil {
			parts["service"] = renderPart(welcomeService,
				map[string]string{"fingerprint": keys.CertKeyID(cert)})
		}
		page := os.Expand(welcomeText, func(name string) string { return parts[name] })
		c.Resp.Body = []byte(page)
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

func renderCertificate(cert *x509.Certificate, address string) string {
	sum := sha256.Sum256(cert.Raw)
	texts := map[string]string{
		"address":     address,
		"fingerprint": hex.EncodeToString(sum[:]),
		"expiry":      cert.NotAfter.UTC().Format(time.DateOnly),
		"signer":      cert.Issuer.CommonName + ", the service itself",
		"file":        "service_cert.pem",
		"source":      "a member or an operator whom you trust",
	}
	if bytes.Equal(cert.RawIssuer, cert.RawSubject) {
		texts["signer"] = "this node itself"
		texts["file"] = "node_cert.pem"
		texts["source"] = "the operator of this node"
	}
	return renderPart(welcomeCertificate, texts)
}

// renderPart replaces the variables of a part by their texts, which it escapes.
func renderPart(part string, texts map[string]string) string {
	return os.Expand(part, func(name string) string { return html.EscapeString(texts[name]) })
}
