//go:build integration

package apps

import (
	"strings"
)

var moduleChecks = []check{
	{62, "imports", func(t *tester) {
		t.get("/app/modules").Must(200).Text(`["lib/shape.js",true,true,"ping pong ping end","undefined"]`)
		t.get("/app/dynamic").Must(200).Text(`[true,true]`)
		t.get("/app/dynamic/strict").Must(200).Text("")
		for _, e := range []string{"again", "renamed", "star"} { // the first two end a CCF node
			t.get("/app/reexport/" + e).Must(200).Contains("/app/reexport/" + e)
		}
	}},
	{63, "modules_that_do_not_load", checkModuleLoadErrors},
	{64, "bytecode_is_not_needed", func(t *tester) {
		a := app(endpoint("/a", "f", ""), `export function f() { return { body: "a" } }`)
		a["disable_bytecode_cache"] = true
		t.deploy(a)
		t.get("/app/a").Must(200).Text("a")
		t.get("/node/js_metrics").Must(200).HasValue(false, "bytecode_used").HasValue(0.0,
			"bytecode_size")
		t.passProposal(action("refresh_js_app_bytecode_cache", nil))
		t.get("/app/a").Must(200).Text("a")
		if r := t.get("/node/js_metrics").Must(200); r.Value("bytecode_used") != true ||
			r.Value("bytecode_size") == 0.0 {
			t.Errorf("%s", r.Body)
		}
	}},
	{65, "async_handlers", func(t *tester) {
		const write = `ccf.kv["async"].set(ccf.strToBuf(k), ccf.strToBuf("1"))`
		const source = `const put = (k) => ` + write +
			`; return (async () => { put("before"); await 0; put("after"); return { statusCode: 201, body: "late" } })()`
		t.js(`ccf.kv["async"].clear(); return {}`).Must(200)
		t.js(source).Must(200).Text("").HasHeader("Content-Type", "")
		t.expectValues(`["before", "after"].map((k) => ccf.kv["async"].has(ccf.strToBuf(k)))`,
			"[true,false]")
		t.jsAt("/app/await", source).Must(201).Text("late")
		t.expectValues(`["before", "after"].map((k) => ccf.kv["async"].has(ccf.strToBuf(k)))`,
			"[true,true]")
		t.jsAt("/app/await",
			`return (async () => { await 0; throw new TypeError("late") })()`).Failed("Exception thrown while executing.")
		t.jsAt("/app/await",
			`return new Promise(() => {})`).Failed("The promise that the endpoint function returned can never be settled: there is nothing left to run.")
		t.jsAt("/app/await",
			`Promise.resolve().then(() => { count() }); return { body: count() }`).Must(200).Text("1")
		t.jsAt("/app/await/kept",
			`Promise.resolve().then(() => count()); return { body: count() }`).Must(200).Text("1")
		// no job of another request
		t.jsAt("/app/await/kept",
			`return (async () => { await 0; return { body: count() } })()`).Must(200).Text("1")
	}},
	{66, "throws_at_the_top_level", func(t *tester) {
		t.get("/app/toplevel").Must(200).Text("works")
		t.get("/app/toplevel/late").Failed("Exception thrown while executing.")
	}},
	{67, "the_language", func(t *tester) {
		t.expectValues(`[2n ** 64n + "", /(?<=a)b/.test("ab"), "2026-11".replace(/(?<y>\d+)-(?<m>\d+)/, "$<m>/$<y>"), /^\p{Lu}\p{Ll}+$/u.test("Ünï"), new Proxy({}, { get: (_, k) => k }).x]`,
			`["18446744073709551616",true,"11/2026",true,"x"]`,
			`(() => { class A { #x = 1; static #n = 2; static { A.m = A.#n } get x() { return this.#x } has(o) { return #x in o } } const a = new A(); return [a.x, A.m, a.has(a), a.has({})] })()`,
			"[1,2,true,false]",
			`[[1, [2, [3]]].flat(Infinity), Object.fromEntries([["a", 1]]), "aXbX".replaceAll("X", "-"), [3, 1].at(-1), null ?? 5, ({ a: { b: 1 } }).a?.b]`,
			`[[1,2,3],{"a":1},"a-b-",1,5,1]`)
		t.jsAt("/app/await",
			`return (async () => { async function* g() { yield 1; yield 2 } const all = []; for await (const x of g()) all.push(x); return { body: all } })()`).Must(200).Text("[1,2]")
	}},
	{68, "errors_as_the_engine_words_them", func(t *tester) {
		for expression, want := range map[string]string{
			"undefinedName":   "ReferenceError: 'undefinedName' is not defined",
			"null.x":          "TypeError: cannot read property 'x' of null",
			"(1)()":           "TypeError: not a function",
			"JSON.parse('{')": "SyntaxError: ", "new Array(-1)": "RangeError: invalid array length",
			"(function f() { f() })()": "InternalError: stack overflow",
			"new ArrayBuffer(2 ** 30)": "InternalError: out of memory",
		} {
			t.expectThrows(expression, want)
		}
		t.js(`function inner() { return new Error("x").stack } return { body: inner() }`).Must(200).Contains("    at inner (")
		t.expectValues(`Object.prototype.toString.call(new InternalError("x"))`, `"[object Error]"`)
	}},
}

func checkModuleLoadErrors(t *tester) {
	t.get("/app/nofunction").Failed("Failed to find export 'nope' in module '/run.js'")
	t.get("/app/notafunction").Failed("Export 'value' of module '/run.js' is not a function")
	without := func(source string) args {
		a := app(endpoint("/a", "f", ""), source)
		a["disable_bytecode_cache"] = true
		return a
	}
	t.deploy(without(`import { x } from "./missing.js"; export function f() {}`))
	t.get("/app/a").Failed("Failed to compile module '/m.js': null")
	t.passProposal(action("set_js_app", without(`export function f( {`)))
	if r := t.get("/app/a"); !strings.HasPrefix(r.Str("error", "message"),
		"Failed to compile module '/m.js': SyntaxError: ") {
		t.Errorf("%s", r.Body)
	}
	a := without(`import { y } from "./n.js"; export function f() {}`)
	a["bundle"].(args)["modules"] = append(a["bundle"].(args)["modules"].([]any),
		args{"name": "n.js", "module": "export const x = 1"})
	t.passProposal(action("set_js_app", a))
	if r := t.get("/app/a"); !strings.HasPrefix(r.Str("error", "message"),
		"Failed to execute /m.js: SyntaxError: Could not find export 'y' in module") {
		t.Errorf("%s", r.Body)
	}
}
