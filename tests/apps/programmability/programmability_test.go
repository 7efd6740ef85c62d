//go:build integration

package programmability

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
)

const helloModule = `export function hello(request) { return { body: "hello " + (request.caller ? request.caller.policy : "") } }
export function sum(request) { const { a, b } = request.body.json(); return { body: { sum: a + b } } }
export function greet(request) { return { body: request.params } }`

func helloBundle() string {
	return bundle(helloModule, map[string]string{
		"get /hello":        endpoint("hello", "readonly", ""),
		"POST /sum":         endpoint("sum", "readwrite", ""),
		"get /greet/{name}": endpoint("greet", "readonly", `"openapi":{"summary":"Greets"}`),
	})
}

func TestInstalledEndpointsAnswer(t *testing.T) {
	s := startService(t, 1)
	s.get(
		"/custom_endpoints").Must(200).Text(`{"metadata":{"endpoints":{}},"modules":[]}`)
	s.get("/hello").Refused(404, "ResourceNotFound")
	s.install(helloBundle())
	s.get("/hello").Must(200).Text("hello no_auth")
	s.call(s.nobody, "POST", "/sum", `{"a":2,"b":40}`).Must(200).Text(`{"sum":42}`)
	s.get("/greet/ada").Must(200).Text(`{"name":"ada"}`)
	s.call(s.nobody, "DELETE", "/hello", "").Refused(405, "UnsupportedHttpVerb", "OPTIONS, GET")

	var b struct {
		Metadata struct {
			Endpoints map[string]map[string]map[string]any
		}
		Modules []struct{ Name, Module string }
	}
	shown := s.get("/custom_endpoints").Must(200)
	shown.DecodeJSON(&b)
	if e := b.Metadata.Endpoints["/hello"]["GET"]; e["js_module"] != "m.js" ||
		e["mode"] != "readonly" || len(b.Metadata.Endpoints) != 3 {
		t.Errorf("%s", shown.Body)
	}
	if len(b.Modules) != 1 || b.Modules[0].Name != "/m.js" || b.Modules[0].Module != helloModule {
		t.Errorf("%s", shown.Body)
	}
	for _, name := range []string{"m.js", "/m.js", "%2Fm.js"} {
		s.get(
			"/custom_endpoints/modules?module_name="+name).Must(200).Text(helloModule).
			HasHeader("content-type",
				"text/javascript")
	}
	s.get("/custom_endpoints/modules?module_name=other.js").Refused(404,
		"ResourceNotFound", "other.js")
	s.get("/custom_endpoints/modules").Refused(400,
		"InvalidQueryParameterValue", "module_name")
	// The shown bundle can be installed again, and stays the same.
	s.install(shown.Body)
	s.get("/custom_endpoints").Must(200).Text(strings.TrimSpace(shown.Body))

	var doc struct {
		Paths map[string]struct{ Get, Put map[string]any }
	}
	s.get("/api").Must(200).DecodeJSON(&doc)
	if doc.Paths["/app/greet/{name}"].Get["summary"] != "Greets" ||
		doc.Paths["/app/custom_endpoints"].Put == nil {
		t.Errorf("%v", doc.Paths)
	}

	s.install(bundle("export function other() { return { body: 'other' } }",
		map[string]string{"get /other": endpoint("other", "readonly", "")}))
	s.get("/other").Must(200).Text("other")
	s.get("/hello").Refused(404, "ResourceNotFound")
	s.get(
		"/custom_endpoints/modules?module_name=m.js").Must(200).Text("export function other() { return { body: 'other' } }")
}

func TestOnlyAdministratorsInstall(t *testing.T) {
	s := startService(t, 1)
	const path = "/custom_endpoints"
	u := s.other
	s.call(u, "PUT", path, helloBundle()).Refused(403, "AuthorizationFailed", "Only admins")
	s.sendSigned(u, "PUT", path, "custom_endpoints", s.nextCreatedAt(), helloBundle()).Refused(403,
		"AuthorizationFailed", "Only admins")
	s.call(u, "PATCH", path+"/runtime_options", `{}`).Refused(403,
		"AuthorizationFailed", "Only admins")
	s.call(s.nobody, "PUT", path, helloBundle()).Refused(401,
		"InvalidAuthenticationInfo", "user_cose_sign1", "user_cert")
	s.passAction("set_user_data", map[string]any{
		"user_id": s.other.id, "user_data": map[string]any{"isAdmin": "yes"},
	})
	s.call(s.other, "PUT", path, helloBundle()).Refused(403, "AuthorizationFailed", "Only admins")
	s.get("/hello").Refused(404, "ResourceNotFound")
	s.get(path).Must(200).Text(`{"metadata":{"endpoints":{}},"modules":[]}`)
}

// auditModule is an endpoint that shows the audit rows.
const auditModule = `const row = (name) => ccf.bufToJsonCompatible(ccf.kv["public:custom_endpoints." + name].get(new ArrayBuffer(8)));
export function audit() { return { body: { info: row("audit.info"), input: row("audit.input") } } }
export function recent() { const keys = []; ccf.kv["public:custom_endpoints.recent_actions"].forEach((v, k) => keys.push(ccf.bufToStr(k))); return { body: keys.sort() } }`

func auditBundle(comment string) string {
	return bundle(auditModule+"\n// "+comment, map[string]string{
		"get /audit":  endpoint("audit", "readonly", ""),
		"get /recent": endpoint("recent", "readonly", ""),
	})
}

type auditRows struct {
	Info struct {
		Action string `json:"action_name"`
		Format string
		User   string `json:"user_id"`
	}
	Input string
}

func (s *testService) wantAudit(action, format string, body string) {
	s.Helper()
	var a auditRows
	s.get("/audit").Must(200).DecodeJSON(&a)
	if a.Info.Action != action || a.Info.Format != format || a.Info.User != s.admin.id ||
		a.Input != base64.StdEncoding.EncodeToString([]byte(body)) {
		s.Errorf("%+v", a)
	}
}

func TestActionsAreAuditedAndHappenOnce(t *testing.T) {
	s := startService(t, 1)
	const path, options = "/custom_endpoints", "/custom_endpoints/runtime_options"
	s.install(auditBundle("by certificate"))
	s.wantAudit("PUT /app/custom_endpoints", "JSON", auditBundle("by certificate"))

	first := s.sign(s.admin, "custom_endpoints", s.nextCreatedAt(), auditBundle("first"))
	s.sendCOSE("PUT", path, first).Must(204).Text("")
	s.wantAudit("PUT /app/custom_endpoints", "COSE", first)
	second := s.sign(s.admin, "custom_endpoints", s.nextCreatedAt(), auditBundle("second"))
	s.sendCOSE("PUT", path, second).Must(204).Text("")

	// The same request again, and the same with a changed unsigned part.
	s.sendCOSE("PUT", path, first).Refused(400, "InvalidInput", "Action was already applied")
	s.sendCOSE("PUT", path, withExtraUnprotectedHeader(t, first)).Refused(400,
		"InvalidInput", "Action was already applied")
	s.wantAudit("PUT /app/custom_endpoints", "COSE", second) // the refused one left nothing

	// For another purpose, with another name for the purpose, without a time.
	s.sendSigned(s.admin, "PUT", path, "runtime_options", s.nextCreatedAt(), auditBundle("x")).
		Refused(401,
			"InvalidAuthenticationInfo",
			"Unexpected message type: runtime_options, expected: custom_endpoints")
	s.sendSigned(s.admin, "PUT", path, "", s.nextCreatedAt(), auditBundle("x")).Refused(401,
		"InvalidAuthenticationInfo", "Unexpected message type")
	s.sendSigned(s.admin, "PUT", path, "custom_endpoints", 0, auditBundle("x")).Refused(400,
		"MissingRequiredHeader", "Missing app.msg.created_at protected header")
	s.sendSigned(s.admin, "PUT", path, "custom_endpoints", 10_000_000_000,
		auditBundle("x")).Refused(400, "InvalidInput", "created_at is too large")
	broken := []byte(second)
	broken[len(broken)-1] ^= 1
	s.sendCOSE("PUT", path, string(broken)).Refused(401,
		"InvalidAuthenticationInfo", "Failed to validate COSE Sign1")

	patch := s.sign(s.admin, "runtime_options", s.nextCreatedAt(), `{"max_execution_time_ms":4000}`)
	s.sendCOSE("PATCH", options, patch).Must(200)
	s.wantAudit("PATCH /app/custom_endpoints/runtime_options", "COSE", patch)
	s.sendCOSE("PATCH", options, patch).Refused(400, "InvalidInput", "Action was already applied")

	begin := s.clock
	for range 120 {
		s.sendSigned(s.admin, "PATCH", options, "runtime_options", s.nextCreatedAt(), `{}`).
			Must(200)
	}
	var recent []string
	s.get("/recent").Must(200).DecodeJSON(&recent)
	if want := fmt.Sprintf(`"%010d:`, s.clock-99); len(recent) != 100 ||
		!strings.HasPrefix(recent[0], want) {
		t.Errorf("%d are remembered, the first is %s; want 100 from %s",
			len(recent), recent[0], want)
	}
	s.sendSigned(s.admin, "PATCH", options, "runtime_options", begin+30,
		`{"max_heap_bytes":1000000}`).Refused(400,
		"InvalidInput", "Action created_at timestamp is too old")
	// in the newer half
	s.sendSigned(s.admin, "PATCH", options, "runtime_options", s.clock-40,
		`{"max_heap_bytes":100000000}`).Must(200)
}

// withExtraUnprotectedHeader adds something to the unprotected header of a signed body.
func withExtraUnprotectedHeader(t *testing.T, body string) string {
	t.Helper()
	// d2 84, the protected header as a byte string of one or two length bytes, then the empty map
	// a0.
	i := 2
	switch body[i] {
	case 0x58:
		i += 2 + int(body[i+1])
	case 0x59:
		i += 3 + int(body[i+1])<<8 + int(body[i+2])
	default:
		i += 1 + int(body[i]&0x1f)
	}
	if body[0] != 0xd2 || body[1] != 0x84 || body[i] != 0xa0 {
		t.Fatalf("not the form that is expected: %x", body[:i+1])
	}
	return body[:i] + "\xa1\x18\x63\x01" + body[i+1:] // {99: 1}
}
