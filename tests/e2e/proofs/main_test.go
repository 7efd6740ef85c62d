//go:build integration

// Package proofs tests provable answers, from the request to the words of the verifier.
package proofs

import (
	"crypto/sha256"
	"io"
	"net/http"
	"testing"

	"concordat/ledger"
	"concordat/node/app"
	"concordat/node/tools/cli"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m, func() { app.Main("concordat", buildApp) }) }

// Both applications sell each lot once. They write before they refuse. The description is spelt as
// the constitution does not store it.
const (
	metadata = `{"endpoints": {"/js/{lot}": {
		"post": {"js_module": "m.js", "js_function": "buy", "mode": "readwrite", "provable": true,
			"authn_policies": ["user_cert", "user_cose_sign1"], "idempotency_key": true,
			"openapi": {"x-a": {"b": [1.0, 1e21, -0, 12345678901234567890], "2": "\u00fc<\/\u2028"}}},
		"get": {"js_module": "m.js", "js_function": "show", "mode": "readonly", "provable": true,
			"authn_policies": ["user_cert", "no_auth"], "forwarding_required": "never"}},
		"/notarise": {"post": {"js_module": "m.js", "js_function": "notarise", "mode": "readwrite",
			"authn_policies": []}}}}`
	module = `export function buy(request) {
		const lot = ccf.strToBuf(request.params.lot), sold = ccf.kv.js.has(lot);
		ccf.kv.js.set(lot, request.body.arrayBuffer());
		ccf.rpc.setClaimsDigest(ccf.crypto.digest("SHA-256", request.body.arrayBuffer()));
		return sold ? { statusCode: 409, body: "sold" } : { body: "yours" };
	}
	export function show(request) {
		return { body: ccf.kv.js.get(ccf.strToBuf(request.params.lot)) };
	}
	export function notarise(request) {
		ccf.kv.js.set(request.body.arrayBuffer(), new ArrayBuffer(0));
		ccf.rpc.setClaimsDigest(request.body.arrayBuffer());
		return {};
	}`
)

var lots = app.NewMap("go", app.String, app.String)

func buy(c *app.Ctx) error {
	_, sold, err := lots.Get(c, c.Param("lot"))
	if err != nil {
		return err
	}
	if err := lots.Put(c, c.Param("lot"), string(c.Body())); err != nil {
		return err
	}
	c.SetClaims(sha256.Sum256(c.Body()))
	if c.Param("lot") == "changed" {
		c.OnLocalCommit(func(ledger.TxID) error { return c.Text(http.StatusOK, "not yours") })
	}
	if sold {
		return app.Errorf(http.StatusConflict, "Sold", "sold")
	}
	return c.Text(http.StatusOK, "yours")
}

func show(c *app.Ctx) error {
	buyer, _, err := lots.Get(c, c.Param("lot"))
	if err != nil {
		return err
	}
	return c.Text(http.StatusOK, buyer)
}

func buildApp(a *app.App) error {
	a.LikeCCF()
	anybody := app.Auth(app.UserCert, app.NoAuth)
	a.Handle("POST", "/go/{lot}", buy, anybody, app.Provable(), app.Idempotent())
	a.Handle("PUT", "/go/{lot}", buy, anybody, app.Provable())
	a.Handle("GET", "/go/{lot}", show, anybody, app.Provable(), app.ReadOnly())
	return nil
}

// run runs a command in this process.
func run(t testing.TB, args ...string) fixture.CommandResult {
	t.Helper()
	return fixture.Command(t, args, func(out, errs io.Writer) int {
		return cli.Main(args, cli.Stdio{Out: out, Err: errs}, func(string) string { return "" })
	})
}
