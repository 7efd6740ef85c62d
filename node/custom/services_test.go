package custom_test

import (
	"log/slog"
	"testing"

	"concordat/node/app"
	"concordat/node/custom"
	"concordat/node/tools/develop/testbed"
	"concordat/tests/fixture"
)

const verifyingBundle = `{
	"metadata": {"endpoints": {"/verify": {"get": {
		"js_module": "m.js", "js_function": "f", "mode": "readonly", "authn_policies": [],
		"forwarding_required": "never", "openapi": {}
	}}}},
	"modules": [{"name": "m.js", "module": "export function f() { try { snp_attestation.verifySnpAttestation(new ArrayBuffer(1184), new ArrayBuffer(1)) } catch (e) { return {body: e.message} } }"}]
}`

func TestScriptsReachTheVerifierOfEvidence(t *testing.T) {
	build := app.Build(func(a *app.App) error {
		registry, err := custom.New(a, custom.Options{})
		a.Handle("PUT", "/install", func(c *app.Ctx) error {
			fixture.Check(t, registry.Install(c, []byte(verifyingBundle)))
			return c.JSON(nil)
		}, app.Auth(app.UserCert))
		return err
	})
	config := testbed.Config{Native: build, Log: slog.New(slog.DiscardHandler)}
	s := fixture.Must(testbed.Start(t.Context(), config))(t)
	defer func() { fixture.Check(t, s.Close()) }()
	alice := fixture.Must(s.User("alice", nil))(t)
	fixture.Must(s.Call(alice, testbed.Request{Method: "PUT", Target: "/app/install"}))(t)
	got := fixture.Must(s.Call(alice, testbed.Request{Method: "GET", Target: "/app/verify"}))(t)
	fixture.Contains(t, got.Body, "Attestation version is 0")
}
