//go:build integration

package apps

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"concordat/js-apps/bundle"
	"concordat/tests/fixture"
)

const (
	thrown  = "Exception thrown while executing."
	tooLong = "Operation took too long to complete."
)

// recursion is a function that the engine cannot optimise away.
const recursion = `const f = (n) => (n ? 1 + f(n - 1) : 0); return { body: f(%d) }`

var limitChecks = []check{
	{69, "limits", func(t *tester) {
		t.setRuntimeOptions(args{"max_stack_bytes": 512 << 10, "return_exception_details": true})
		if got, _ := exception(t.js(fmt.Sprintf(recursion,
			8192)).Failed(thrown)); got != "InternalError: stack overflow" {
			t.Errorf("%s", got)
		}
		t.js(fmt.Sprintf(recursion, 500)).Must(200)
		t.js(`try { (function f() { f() })() } catch (e) { return { body: String(e) } }`).Must(200).Text("InternalError: stack overflow")
		t.setRuntimeOptions(args{"max_heap_bytes": 4 << 20, "return_exception_details": true})
		if got, _ := exception(t.js(`return { body: new ArrayBuffer(8 << 20).byteLength }`).Failed(thrown)); got != "InternalError: out of memory" {
			t.Errorf("%s", got)
		}
		t.setRuntimeOptions(args{"max_execution_time_ms": 100, "return_exception_details": true})
		if got, _ := exception(t.js(`try { for (;;); } catch {} finally { return { body: "caught" } }`).Failed(tooLong)); got != "InternalError: interrupted" {
			t.Errorf("%s", got)
		}
		t.setRuntimeOptions(args{"max_heap_bytes": 100})
		t.js(`return {}`).Failed(thrown)
		t.setRuntimeOptions(args{"max_stack_bytes": 100})
		t.js(`return { body: [1].map((x) => x) }`).Failed(thrown)
		t.setRuntimeOptions(args{"max_execution_time_ms": 0})
		t.js(`for (;;);`).Failed(tooLong)
	}},
	{70, "hostile_handlers", checkHostileHandlers},
	{71, "governance_keeps_the_usual_limits", func(t *tester) {
		t.setRuntimeOptions(args{
			"max_heap_bytes": 100, "max_stack_bytes": 100, "max_execution_time_ms": 0,
		})
		t.js(`for (;;);`).Must(500)
		t.passProposal(action("set_js_runtime_options",
			args{
				"max_heap_bytes": 100 << 20, "max_stack_bytes": 1 << 20,
				"max_execution_time_ms": 5000,
			}))
		t.js(`return {}`).Must(200)
	}},
	{72, "regular_expressions_that_never_end", func(t *tester) {
		t.setRuntimeOptions(args{"max_execution_time_ms": 200})
		start := time.Now()
		t.js(`return { body: /(a+)+$/.test("a".repeat(60) + "b") }`).Failed(tooLong)
		if d := time.Since(start); d > 10*time.Second {
			t.Errorf("stopped after %v", d)
		}
	}},
}

var reuseChecks = []check{
	{73, "kept_interpreters", checkInterpreterCache},
	{74, "pristine_interpreters", func(t *tester) {
		for range 4 {
			t.js(`const before = [typeof globalThis.left, ({}).left, [].push.name, count(), typeof ccf.own];
			  globalThis.left = 1; Object.prototype.left = 1; Array.prototype.push = function mine() {}; ccf.own = 1; JSON.stringify = () => "mine"; Promise.resolve().then(() => { globalThis.late = 1 });
			  return { body: before.join() }`).Must(200).Text("undefined,,push,1,undefined")
		}
	}},
	{75, "metrics_of_scripts", func(t *tester) {
		t.setRuntimeOptions(args{
			"max_heap_bytes": 50 << 20, "max_stack_bytes": 2 << 20, "max_execution_time_ms": 4000,
			"max_cached_interpreters": 7,
		})
		r := t.get("/node/js_metrics").Must(200)
		for name, want := range map[string]any{
			"max_heap_size": 52428800.0, "max_stack_size": 2097152.0, "max_execution_time": 4000.0,
			"max_cached_interpreters": 7.0, "bytecode_used": true,
		} {
			r.HasValue(want, name)
		}
	}},
	{76, "other_applications", func(t *tester) {
		for _, name := range []string{"banking", "logging"} {
			t.deploy(args{"bundle": fixture.Must(bundle.Build(filepath.Join("..",
				"..", "..", "js-apps", name)))(t)})
			api := t.get("/app/api").Must(200)
			if paths, _ := api.Value("paths").(map[string]any); len(paths) < 8 {
				t.Errorf("%s: %d paths", name, len(paths))
			}
			if name == "logging" {
				t.send(testRequest{
					who: "user0", method: "POST", path: "/app/log/private",
					body: `{"id":1,"msg":"hello"}`,
				}).Must(200)
				t.send(testRequest{who: "user0", path: "/app/log/private?id=1"}).Must(200).
					Contains("hello")
			}
		}
	}},
}

func checkInterpreterCache(t *tester) {
	counted := func(path string, want ...string) {
		t.Helper()
		for _, w := range want {
			if r := t.jsAt(path, `return { body: count() }`).Must(200); r.Body != w {
				t.Errorf("%s: %s, want %s", path, r.Body, w)
			}
		}
	}
	fresh := func() { // a deployment clears all cached state
		t.Helper()
		t.passProposal(action("set_js_app", args{"bundle": t.main}))
	}
	fresh()
	counted("/app/kept/a", "1", "2", "3")
	counted("/app/kept/b", "1", "2") // another key
	counted("/app/kept/a/ro", "1", "2")
	counted("/app/kept/a", "4") // readonly endpoints have an interpreter of their own
	counted("/app/run", "1", "1")
	fresh()
	counted("/app/kept/a", "1")
	t.setRuntimeOptions(args{"max_cached_interpreters": 1})
	counted("/app/kept/a", "2")
	counted("/app/kept/b", "1") // the one before is forgotten
	counted("/app/kept/a", "1")
	t.setRuntimeOptions(args{"max_cached_interpreters": 0})
	t.jsAt("/app/kept/a", "return {}").Failed("Cache failed to produce interpreter")
	counted("/app/run", "1")
}

// residentMemory returns the memory of the first node, in bytes.
func (t *tester) residentMemory() int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", t.nodes[0].PID()))
	if err != nil {
		fixture.Missing(t.T, "the memory of a process:", err)
	}
	var kib int
	for _, line := range strings.Split(string(text), "\n") {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			fixture.Must(fmt.Sscan(rest, &kib))(t)
		}
	}
	return kib << 10
}
