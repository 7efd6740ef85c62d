//go:build integration

package programmability

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func oneEndpointBundle(where, properties string) string {
	return bundle("export function f() {}", map[string]string{where: properties})
}

// Each error names the endpoint and its property, and nothing of the bundle is kept.
func TestBadBundlesAreRefused(t *testing.T) {
	s := startService(t, 1)
	s.install(helloBundle())
	before := string(s.get("/custom_endpoints").Must(200).Body)
	good := endpoint("f", "readonly", "")
	change := func(old, new string) string { return strings.Replace(good, old, new, 1) }
	for body, words := range map[string]string{
		``: "unexpected end", `{`: "parse_error", `[]`: "type must be", `null`: `"endpoints"`,
		`{}`: `"endpoints"`, `{"metadata":{"endpoints":{}}}`: `"modules"`,
		`{"metadata":{"endpoints":{"/x":[]}},"modules":[]}`:                                                  "type must be",
		`{"metadata":{"endpoints":{"/x":{"get":7}}},"modules":[]}`:                                           `endpoint GET "/x": its properties must be an object`,
		`{"metadata":{"endpoints":{}},"modules":[{"name":"","module":""}]}`:                                  "a module has no name",
		`{"metadata":{"endpoints":{}},"modules":[{"name":"a.js","module":""},{"name":"/a.js","module":""}]}`: `module "a.js" appears twice`,
		"{\"metadata\":{\"endpoints\":{}},\"modules\":[{\"name\":\"a.js\",\"module\":\"\xff\"}]}":            "not UTF-8",
		oneEndpointBundle("get x", good):                                                                     `endpoint "x": the path must begin with a slash`,
		oneEndpointBundle("get /{a", good):                                                                   "lacks a closing brace",
		oneEndpointBundle("get /{a}/{a}",
			good): "{a} appears twice",
		oneEndpointBundle("brew /x", good): "unknown method",
		oneEndpointBundle("get /x", change(`"js_module":"m.js",`,
			"")): `endpoint GET "/x": js_module is missing`,
		oneEndpointBundle("get /x", change(`"m.js"`,
			`"n.js"`)): `js_module "n.js" is not among the modules`,
		oneEndpointBundle("get /x",
			change(`"m.js"`, `5`)): "js_module must be a string",
		oneEndpointBundle("get /x", change(`"js_function":"f",`, "")):    "js_function is missing",
		oneEndpointBundle("get /x", change(`"readonly"`, `"sometimes"`)): "mode must be one of",
		oneEndpointBundle("get /x",
			change(`"sometimes"`, `"often"`)): "forwarding_required must be one of",
		oneEndpointBundle("get /x", change(`["no_auth"]`,
			`["nobody"]`)): `unknown authentication policy "nobody"`,
		oneEndpointBundle("get /x", change(`["no_auth"]`,
			`[{"all_of":["jwt","jwt"]}]`)): "appears twice in all_of",
		oneEndpointBundle("get /x",
			change(`,"authn_policies":["no_auth"]`, "")): "authn_policies is missing",
		oneEndpointBundle("put /custom_endpoints",
			good): `endpoint PUT "/custom_endpoints": the application has an endpoint of its own there`,
		oneEndpointBundle("GET /records/{key}",
			good): "the application has an endpoint of its own there",
		oneEndpointBundle("GET /records/{other}",
			good): `endpoint GET "/records/{other}": the application has an endpoint of its own there`,
		oneEndpointBundle("PUT /records/total",
			good): `endpoint PUT "/records/total": the application has an endpoint of its own there`,
		oneEndpointBundle("get /commit", good): "the application has an endpoint of its own there",
		bundle("export function f( {",
			map[string]string{"get /x": good}): "module '/m.js' does not compile: SyntaxError",
		bundle("import './no.js'; export function f() {}",
			map[string]string{"get /x": good}): "module '/m.js' does not compile: it imports, directly or not, '/no.js'",
		strings.Replace(oneEndpointBundle("get /x", good), `"get":`, `"GET":`+good+`,"get":`,
			1): "the method appears twice, in different case",
	} {
		s.call(s.admin, "PUT", "/custom_endpoints", body).Refused(400, "InvalidInput", words)
		s.sendSigned(s.admin, "PUT", "/custom_endpoints", "custom_endpoints", s.nextCreatedAt(),
			body).Refused(400, "InvalidInput", words)
	}
	s.get("/custom_endpoints").Must(200).Text(strings.TrimSpace(before))
	s.get("/hello").Must(200).Text("hello no_auth")
}

// Bundles have the form that the constitution's set_js_app accepts, with both ways to write a
// module's name, and CCF's default for a mode.
func TestBundlesAreNormalized(t *testing.T) {
	s := startService(t, 1)
	s.install(`{"metadata":{"endpoints":{"/x":{"pOsT":{"js_module":"/lib/m.js","js_function":"f","forwarding_required":"always","authn_policies":[],"note":"kept <as it is>"}},
		"/y":{"get":{"js_module":"lib/m.js","js_function":"g","forwarding_required":"never","authn_policies":[],"mode":"readonly"}}}},
		"modules":[{"name":"lib/m.js","module":"import { y } from './y.js'; export function f() { ccf.kv.t.set(new ArrayBuffer(1), new ArrayBuffer(1)); return { body: y } } export const g = () => ({ body: 'g' });"},{"name":"/lib/y.js","module":"export const y = 'y';"}]}`)
	s.call(s.nobody, "POST", "/x", "").Must(200).Text("y")
	s.get("/y").Must(200).Text("g")
	a := s.get("/custom_endpoints").Must(200)
	fixture.Contains(t, a.Body,
		`"/x":{"POST":{"authn_policies":[],"forwarding_required":"always","js_function":"f","js_module":"/lib/m.js","mode":"readwrite","note":"kept <as it is>"}}`,
		`"js_module":"lib/m.js"`, `"name":"/lib/m.js"`, `"name":"/lib/y.js"`)
}

func TestModulesKeepTheirOrder(t *testing.T) {
	s := startService(t, 1)
	const installed = `{"metadata":{"endpoints":{}},"modules":[{"name":"/z.js","module":""},{"name":"/a.js","module":""}]}`
	s.install(installed)
	s.get("/custom_endpoints").Must(200).Text(installed)
}

// A template that matches every path hides none of them, so that something else can still be
// installed.
func TestTemplateDoesNotHideNativeEndpoints(t *testing.T) {
	s := startService(t, 1)
	catch := map[string]string{}
	for _, verb := range []string{"GET", "PUT", "PATCH", "POST"} {
		catch[verb+" /{all}"], catch[verb+" /{a}/{b}"] = endpoint("f", "readonly", ""),
			endpoint("f", "readonly", "")
	}
	s.install(bundle("export function f() { return { body: 'caught' } }", catch))
	s.get("/anything").Must(200).Text("caught")
	s.get("/custom_endpoints").Must(200)
	s.get("/custom_endpoints/runtime_options").Must(200)
	s.get("/api").Must(200)
	s.get("/commit").Must(200)
	s.get("/records/a").Refused(401, "InvalidAuthenticationInfo")
	s.get("/recorded/a").Must(200).Text("caught")
	s.call(s.nobody, "DELETE", "/records/a", "").Refused(405,
		"UnsupportedHttpVerb", "OPTIONS, GET, POST, PUT, PATCH.")
	s.install(helloBundle())
	s.get("/anything").Refused(404, "ResourceNotFound")
}

// An application that members deploy takes precedence over installed endpoints.
func TestDeployedAppOverridesInstalledEndpoints(t *testing.T) {
	s := startService(t, 1)
	s.install(helloBundle())
	voted := fmt.Sprintf(`{"bundle":{"metadata":{"endpoints":{"/hello":{"get":%s}}},"modules":[{"name":"m.js","module":"export function f() { return { body: 'voted' } }"}]}}`,
		strings.Replace(endpoint("f", "readonly", ""), `"sometimes"`, `"never"`, 1))
	s.passAction("set_js_app", json.RawMessage(voted))
	s.get("/hello").Must(200).Text("voted")
	s.get("/greet/ada").Must(200).Text(`{"name":"ada"}`)
	s.passAction("remove_js_app", nil)
	s.get("/hello").Must(200).Text("hello no_auth")
}

// An administrator may talk to any node.
func TestBackupsServeWhatIsInstalled(t *testing.T) {
	s := startService(t, 3)
	nodes := s.Nodes()
	installed := s.call(s.newUser("user0", nodes[1]),
		"PUT", "/custom_endpoints", helloBundle()).Must(204).Text("")
	for _, n := range nodes {
		u := s.newUser("user0", n)
		fixture.Check(t, u.WaitCommitted(t.Context(), installed.TxID()))
		s.call(u, "GET", "/hello", "").Must(200).Text("hello no_auth")
		s.call(u, "POST", "/sum", `{"a":1,"b":2}`).Must(200).Text(`{"sum":3}`)
	}
}
