//go:build integration

// Package repeats tests clients that send a write again, and applications in Go that shape the
// node's responses for the clients of other products.
package repeats

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/app"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m, func() { app.Main("concordat", buildApp) }) }

// Both applications count the writes of each name, and answer with the count and a secret.
const (
	secret   = "only for the caller"
	metadata = `{"endpoints": {"/js/{name}": {"post": {"js_module": "m.js", "js_function": "add",
		"mode": "readwrite", "authn_policies": ["user_cert"], "idempotency_key": ["x-id"]}},
		"/self": {"post": {"js_module": "m.js", "js_function": "node",
		"mode": "readwrite", "authn_policies": []}}}}`
	module = `export function add(request) {
		const counts = ccf.kv["public:js"], name = ccf.strToBuf(request.params.name);
		const count = 1 + (counts.has(name) ? ccf.bufToJsonCompatible(counts.get(name)) : 0);
		counts.set(name, ccf.jsonCompatibleToBuf(count));
		return { statusCode: 201, body: count + " ` + secret + `" };
	}
	export function node() {
		const { getId, getServiceKeys, getPeerCertificate } = globalThis.concordat?.node;
		const [key, ...earlier] = getServiceKeys();
		return { body: { node: getId(), peer: getPeerCertificate() ?? "none", ...key, earlier } };
	}`
)

var counts = app.NewMap("public:go", app.String, app.Uint64)

func add(c *app.Ctx) error {
	count, _, err := counts.Get(c, c.Param("name"))
	c.SetClaims(sha256.Sum256(c.Body()))
	return errors.Join(err, counts.Put(c, c.Param("name"), count+1),
		c.Text(http.StatusCreated, fmt.Sprint(count+1, " ", secret)))
}

// answerWithReceipt waits as long as the query says.
func answerWithReceipt(c *app.Ctx, id ledger.TxID) error {
	text, _ := c.Query("wait")
	limit, err := time.ParseDuration(text)
	if err != nil {
		return err
	}
	if status := c.Await(id, limit); status != "Committed" {
		return c.Text(http.StatusAccepted, status)
	}
	past, ready, err := c.At(id, limit)
	if !ready {
		return errors.Join(err, errors.New("a committed transaction cannot be read"))
	}
	receipt, err := past.Receipt()
	return errors.Join(err, c.JSON(receipt))
}

// byName admits every certificate.
var byName = app.Custom("by_name", func(c *app.Ctx) (*app.Caller, error) {
	if cert := c.PeerCertificate(); cert != nil {
		return &app.Caller{ID: cert.Subject.CommonName}, nil
	}
	return nil, app.Deny("no certificate")
})

func buildApp(a *app.App) error {
	a.LikeCCF()
	a.Handle("POST", "/go/{name}", add, app.Auth(app.UserCert, app.NoAuth), app.Idempotent("X-ID"))
	a.Handle("POST", "/receipt/{name}", add, app.Auth(app.UserCert), app.Idempotent(),
		app.Finish(answerWithReceipt))
	a.Handle("POST", "/who", func(c *app.Ctx) error { return c.Text(http.StatusOK, c.Caller().ID) },
		app.Auth(byName))
	a.RenderErrors(func(e *app.Error) (string, []byte) {
		return "text/plain", []byte("sorry: " + e.Code)
	})
	a.ResponseHeaders(func(h app.Headers) {
		if id, ok := h.Request("x-echo"); ok {
			h.Set("x-echo", id)
		}
	})
	return nil
}
