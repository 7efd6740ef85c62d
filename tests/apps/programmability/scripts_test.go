//go:build integration

package programmability

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

// tableAccessModule tries one method of one table.
const tableAccessModule = `export function touch(request) {
  const q = Object.fromEntries(request.query.split("&").map((p) => p.split("=")));
  const k = new ArrayBuffer(8), args = { get: [k], has: [k], set: [k, k], delete: [k], clear: [], forEach: [() => {}] };
  try { const h = ccf.kv[q.table]; h[q.method](...args[q.method]); return { body: "done" } } catch (e) { return { body: String(e) } }
}
export function borrow(request) {
  const table = request.query, k = new ArrayBuffer(8), free = ccf.kv["public:free"], tried = [];
  const renamed = ccf.kv["public:free"]; renamed._map_name = table;
  for (const f of [
    () => free.set.call(ccf.kv[table], k, k), () => free.set.call({ _map_name: table }, k, k), () => free.clear.call(ccf.kv[table]),
    () => free.delete.call(Object.create(ccf.kv[table]), k), () => Object.assign(ccf.kv[table], free).set(k, k), () => Reflect.apply(free.set, new Proxy(ccf.kv[table], {}), [k, k]),
  ]) { try { f(); tried.push("done") } catch (e) { tried.push("refused") } }
  return { body: tried };
}`

func tableAccessBundle() string {
	return bundle(tableAccessModule, map[string]string{
		"post /touch":  endpoint("touch", "readwrite", ""),
		"get /touch":   endpoint("touch", "readonly", ""),
		"post /borrow": endpoint("borrow", "readwrite", ""),
	})
}

func TestScriptTableRestrictions(t *testing.T) {
	s := startService(t, 1)
	s.call(s.other, "PUT", "/records/a", "written in Go").Must(204).Text("")
	s.install(tableAccessBundle())
	const (
		managed  = "The table programmability.records is managed by endpoints in Go, and read-only in JavaScript."
		reserved = "Names that begin with 'programmability.' are reserved for endpoints in Go."
		own      = "Tables of custom endpoints change only when endpoints are installed."
		gov      = "This table is read-only in current (application) execution context."
	)
	for _, tt := range []struct{ verb, table, method, want string }{
		{"POST", "mine", "set", ""}, {"POST", "public:mine", "set", ""}, {"POST", "mine", "get", ""}, {"GET", "mine", "get", ""},
		{"GET", "mine", "set", "This table is read-only in current (read-only application) execution context."},
		{"POST", "programmability.records", "get", ""}, {"POST", "programmability.records", "forEach", ""},
		{"POST", "programmability.records", "set", managed}, {"POST", "programmability.records", "clear", managed},
		{"POST", "programmability.other", "get", reserved}, {"POST", "public:programmability.roles.admin", "has", reserved},
		{"POST", "public:programmability.roles.admin", "set", reserved},
		{"POST", "public:custom_endpoints.modules", "get", ""}, {"POST", "public:custom_endpoints.modules", "set", own},
		{"POST", "public:custom_endpoints.metadata", "clear", own}, {"POST", "public:custom_endpoints.audit.info", "set", own},
		{"POST", "public:custom_endpoints.recent_actions", "clear", own}, {"POST", "public:custom_endpoints", "set", ""},
		{"POST", "public:ccf.gov.users.info", "get", ""}, {"POST", "public:ccf.gov.users.info", "set", gov}, {"POST", "public:ccf.gov.endpoints", "set", gov},
		{"POST", "public:ccf.internal.signatures", "delete", gov}, {"POST", "ccf.gov.x", "get", "inaccessible"}, {"POST", "ccf.internal.x", "set", "inaccessible"},
	} {
		want := "done"
		if tt.want != "" {
			want = fmt.Sprintf(`TypeError: Cannot call "%s" on table named %s. %s`,
				tt.method, tt.table, tt.want)
		}
		a := s.call(s.admin, tt.verb,
			"/touch?table="+url.QueryEscape(tt.table)+"&method="+tt.method, "").Must(200)
		if got := a.Body; !strings.HasPrefix(got, want) &&
			!(tt.want == "inaccessible" && strings.Contains(got, tt.want)) {
			t.Errorf("%s %s of %s: %s, want %s", tt.verb, tt.method, tt.table, got, want)
		}
	}
	for _, table := range []string{
		"public:ccf.gov.users.info", "public:ccf.gov.members.info", "public:ccf.internal.tree",
		"programmability.records", "public:custom_endpoints.modules",
	} {
		var tried []string
		s.call(s.admin, "POST", "/borrow?"+url.QueryEscape(table), "").Must(200).DecodeJSON(&tried)
		for i, what := range tried {
			if what != "refused" {
				t.Errorf("%s, way %d: %s", table, i, what)
			}
		}
	}
	// The tables are unchanged.
	s.call(s.other, "GET", "/records/a", "").Must(200).Text("written in Go")
	s.get("/custom_endpoints/modules?module_name=m.js").Must(200).Text(tableAccessModule)
	// still an administrator
	s.call(s.admin, "PATCH", "/custom_endpoints/runtime_options", `{}`).Must(200)
}

func TestRuntimeOptionsAreMerged(t *testing.T) {
	s := startService(t, 1)
	const path = "/custom_endpoints/runtime_options"
	options := func(cached, time, heap, stack int, log, show bool) string {
		return fmt.Sprintf(`{"log_exception_details":%v,"max_cached_interpreters":%d,"max_execution_time_ms":%d,"max_heap_bytes":%d,"max_stack_bytes":%d,"return_exception_details":%v}`,
			log, cached, time, heap, stack, show)
	}
	s.get(path).Must(200).Text(options(10, 5000, 100<<20, 1<<20, false, false))
	s.install(bundle(`export function spin() { for (;;) {} }
export function grow() { const a = []; for (;;) a.push("x".repeat(1000) + a.length) }
export function deep() { const f = (n) => f(n + 1) + 1; return { body: f(0) } }
export function fail() { throw new Error("on purpose") }
export function fine() { return { body: "fine" } }`, map[string]string{
		"get /spin": endpoint("spin", "readonly", ""),
		"get /grow": endpoint("grow", "readonly", ""),
		"get /deep": endpoint("deep", "readonly", ""),
		"get /fail": endpoint("fail", "readonly", ""),
		"get /fine": endpoint("fine", "readonly", ""),
	}))
	patch := func(body string) *reply { return s.call(s.admin, "PATCH", path, body) }
	s.get("/fail").Refused(500, "InternalError", "Exception thrown while executing.")
	patch(`{"return_exception_details":true,"max_execution_time_ms":100,"max_heap_bytes":10000000}`).Must(200).Text(options(10, 100, 10000000, 1<<20, false, true))
	s.get("/fail").Refused(500, "InternalError", "on purpose")
	s.get("/spin").Refused(500, "InternalError", "Operation took too long to complete.")
	patch(`{"max_execution_time_ms":null}`).Must(200).Text(options(10, 5000, 10000000,
		1<<20, false, true))
	s.get("/grow").Refused(500, "InternalError", "out of memory")
	s.get("/deep").Refused(500, "InternalError", "stack overflow")
	s.get("/fine").Must(200).Text("fine")
	for body, words := range map[string]string{
		`{"max_heap_bytes":-1}`:         "max_heap_bytes must be a whole number",
		`{"max_stack_bytes":1.5}`:       "max_stack_bytes must be a whole number",
		`{"max_execution_time_ms":"1"}`: "max_execution_time_ms must be a whole number",
		`{"log_exception_details":1}`:   "log_exception_details must be true",
		`{"max_heap":1}`:                "max_heap is no runtime option",
		`[]`:                            "must be a JSON object",
		`null`:                          "must be a JSON object", `{`: "must be a JSON object",
		``:                         "must be a JSON object",
		`{"max_heap_bytes":1e300}`: "max_heap_bytes must be a whole number",
	} {
		patch(body).Refused(400, "InvalidInput", words)
	}
	s.get(path).Must(200).Text(options(10, 5000, 10000000, 1<<20, false, true))
	// These limits apply only to installed endpoints.
	var metrics map[string]any
	if err := s.nobody.GetJSON(t.Context(), "/node/js_metrics", &metrics); err != nil ||
		metrics["max_heap_size"] != float64(100<<20) {
		t.Errorf("%v, %v", metrics, err)
	}
}

func TestNewBundleEvictsReusedInterpreter(t *testing.T) {
	s := startService(t, 1)
	counter := func(version string) string {
		return bundle("let n = 0;\nexport function count() { return { body: '"+version+"' + ++n } }", map[string]string{
			"get /count": endpoint("count", "readonly", `"interpreter_reuse":{"key":"k"}`),
			"get /fresh": endpoint("count", "readonly", ""),
		})
	}
	for _, version := range []string{"a", "b", "b"} {
		s.install(counter(version))
		for k := range 3 {
			s.get("/count").Must(200).Text(fmt.Sprint(version, k+1))
			s.get("/fresh").Must(200).Text(version + "1")
		}
	}
}
