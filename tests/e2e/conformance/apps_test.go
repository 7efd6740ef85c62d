//go:build integration

package conformance

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"concordat/tests/fixture"
)

// jwk returns an RSA key of a token issuer. Different n give different keys.
func jwk(kid string, n int, more args) args {
	modulus := make([]byte, 256)
	modulus[0], modulus[255] = 0xc0, byte(n)|1
	key := args{
		"kid": kid, "kty": "RSA", "n": base64.RawURLEncoding.EncodeToString(modulus), "e": "AQAB",
	}
	maps.Copy(key, more)
	return key
}

func issuer(name string, keys ...args) action {
	return action{"set_jwt_issuer", args{"issuer": name, "jwks": args{"keys": keys}}}
}

// issuersOf returns the issuers whose keys the service has under a key id.
func (t *tester) issuersOf(kid string) string {
	t.Helper()
	list, _ := t.getGov("/gov/service/jwk").Must(200).Value("keys", kid).([]any)
	var names []string
	for _, entry := range list {
		names = append(names, fmt.Sprint(entry.(map[string]any)["issuer"]))
	}
	return strings.Join(names, " ")
}

const (
	issuerA = "https://a.example.com"
	issuerB = "https://b.example.com"
)

var appChecks = []check{
	{96, "issuers_that_refresh", func(t *tester) {
		const at = "set_jwt_issuer at position 0 failed validation"
		auto := func(more args) action {
			a := args{"issuer": issuerA, "auto_refresh": true, "ca_cert_bundle_name": "conformance"}
			maps.Copy(a, more)
			return action{"set_jwt_issuer", a}
		}
		t.expectInvalid(at, auto(args{"ca_cert_bundle_name": nil}))
		t.expectInvalid(at, auto(args{"issuer": "http://a.example.com"}))
		t.expectInvalid(at, auto(args{"issuer": issuerA + "?x=1"}))
		t.expectInvalid(at, auto(args{"issuer": issuerA + "#part"}))
		t.expectApplyFails("Failed to apply(): Error: ", auto(nil))
	}},
	{97, "keys_that_are_refused", func(t *tester) {
		t.expectInvalid("set_jwt_issuer at position 0 failed validation",
			issuer(issuerA, args{"kid": "k", "kty": "RSA"}))
		t.expectApplyFails("Failed to apply(): ", issuer(issuerA,
			jwk("k", 1, args{"issuer": "https://elsewhere.example.org"})))
		fixture.Equal(t, t.issuersOf("k"), "", "keys of")
	}},
	{98, "two_issuers_with_one_kid", func(t *tester) {
		t.passProposal(issuer(issuerA, jwk("both", 1, nil)), issuer(issuerB, jwk("both", 3, nil)))
		fixture.Equal(t, t.issuersOf("both"), issuerA+" "+issuerB, "issuers")
		t.passProposal(action{"remove_jwt_issuer", args{"issuer": issuerA}})
		fixture.Equal(t, t.issuersOf("both"), issuerB, "issuers")
		t.passProposal(action{"remove_jwt_issuer", args{"issuer": issuerB}})
	}},
	{99, "unknown_issuer_removed", func(t *tester) {
		t.passProposal(action{"remove_jwt_issuer", args{"issuer": "https://nobody.example.com"}})
	}},
	{100, "applications", checkApplications},
	{101, "unknown_policy", func(t *tester) {
		t.deploy(smallApp("small.js", `["bogus"]`))
		t.get("/app/small").Refused(500, "InternalError", "Exception: Unknown auth policy: bogus")
		t.redeploy()
	}},
}

func smallApp(module, policies string) map[string]any {
	endpoint := fmt.Sprintf(`{"js_module":%q,"js_function":"f","authn_policies":%s,"forwarding_required":"sometimes","mode":"readonly","openapi":{}}`, module, policies)
	return map[string]any{
		"metadata": map[string]any{"endpoints": map[string]any{"/small": map[string]any{"get": json.RawMessage(endpoint)}}},
		"modules": []any{map[string]any{
			"name": "small.js", "module": `export function f() { return { body: "small" }; }`,
		}},
	}
}

func (t *tester) deploy(bundle any) {
	t.Helper()
	t.passProposal(action{"set_js_app", args{"bundle": bundle}})
}

// redeploy deploys the application of the other checks again.
func (t *tester) redeploy() {
	t.Helper()
	t.deploy(app(t))
}

func checkApplications(t *tester) {
	t.expectInvalid("set_js_app at position 0 failed validation",
		action{"set_js_app", args{"bundle": smallApp("missing.js", "[]")}})
	t.passProposal(action{
		"set_js_runtime_options", args{
			"max_heap_bytes": 64 << 20, "max_stack_bytes": 1 << 20, "max_execution_time_ms": 4000,
		},
	})
	t.deploy(smallApp("small.js", "[]"))
	for range t.peers {
		t.get("/app/small").Must(200).Text("small")
		r := t.get("/gov/service/javascript-app?api-version=" + version2024).Must(200)
		r.HasValue("/small.js", "endpoints", "/small", "GET", "jsModule").HasValue("f",
			"endpoints", "/small", "GET", "jsFunction")
		t.get("/gov/service/javascript-modules?api-version=" +
			version2024).Must(200).IsJSON(`{"value":[{"moduleName":"/small.js"}]}`)
	}
	t.passProposal(action{Name: "remove_js_app"})
	for range t.peers {
		t.get("/app/small").Refused(404, "ResourceNotFound")
		r := t.get("/node/js_metrics").Must(200)
		r.HasValue(float64(64<<20), "max_heap_size").HasValue(4000.0, "max_execution_time")
	}
	t.passProposal(action{
		"set_js_runtime_options", args{
			"max_heap_bytes": 100 << 20, "max_stack_bytes": 1 << 20, "max_execution_time_ms": 5000,
		},
	})
	t.redeploy()
}
