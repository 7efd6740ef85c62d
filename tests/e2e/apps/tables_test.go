//go:build integration

package apps

import (
	"fmt"
	"sync"

	"concordat/tests/fixture"
)

// emptyTablePrelude defines h, a handle of an empty table, and b, which turns texts into bytes.
const emptyTablePrelude = `const b = ccf.strToBuf, h = ccf.kv["scratch"]; h.clear(); `

// onEmptyTable returns code that evaluates an expression on a table that is empty before.
func onEmptyTable(expression string) string {
	return "(() => { " + emptyTablePrelude + expression + " })()"
}

const restricted = ` execution context. See https://microsoft.github.io/CCF/main/audit/read_write_restrictions.html for more detail.`

var tableChecks = []check{
	{34, "members_of_handles", func(t *tester) {
		t.expectValues(`Object.keys(ccf.kv["t"])`,
			`["_map_name","has","get","forEach","getVersionOfPreviousWrite","set","delete","clear"]`,
			onEmptyTable(`return [h.set(b("k"), b("v")) === h, h.has(b("k")), ccf.bufToStr(h.get(b("k"))), h.size, h.delete(b("k")), h.clear(), h.get(b("k"))]`),
			`[true,true,"v",1,undefined,undefined,undefined]`)
		for method, n := range map[string]int{
			"has": 1, "get": 1, "getVersionOfPreviousWrite": 1, "set": 2, "delete": 1,
			"clear": 0, "forEach": 1,
		} {
			t.expectThrows(`ccf.kv["t"].`+method+`(1, 2, 3)`,
				fmt.Sprintf("TypeError: Passed 3 arguments, but expected %d", n))
		}
		t.expectThrows(`ccf.kv["t"].has("k")`, "TypeError: Argument must be an ArrayBuffer",
			`ccf.kv["t"].set(new ArrayBuffer(1), "v")`, "TypeError: Arguments must be ArrayBuffers",
			`ccf.kv["t"].forEach(1)`, "TypeError: Argument must be a function")
	}},
	{35, "typed_arrays_are_no_keys", func(t *tester) {
		for _, key := range []string{
			"new Uint8Array(1)", "new DataView(new ArrayBuffer(1))",
			"[1]", "null", "undefined", "1",
		} {
			t.expectThrows(`ccf.kv["t"].get(`+key+`)`, "TypeError: Argument must be an ArrayBuffer",
				`ccf.kv["t"].set(`+key+`, new ArrayBuffer(1))`,
				"TypeError: Arguments must be ArrayBuffers")
		}
	}},
	{36, "own_writes", func(t *tester) {
		t.expectValues(onEmptyTable(`h.set(b("a"), b("1")); h.set(b("b"), b("2")); h.set(b("a"), b("3")); const x = [h.size, ccf.bufToStr(h.get(b("a")))]; h.delete(b("a")); x.push(h.size, h.has(b("a"))); h.clear(); return x.concat(h.size)`),
			`[2,"3",1,false,0]`)
	}},
	{37, "foreach", func(t *tester) {
		t.expectValues(onEmptyTable(`h.set(b("k"), b("v")); let x; const r = h.forEach(function (v, k, m) { x = [ccf.bufToStr(v), ccf.bufToStr(k), m === h, arguments.length] }); return [r, x]`),
			`[undefined,["v","k",true,3]]`,
			onEmptyTable(`for (const k of "abc") h.set(b(k), b(k)); let n = 0; h.forEach((v, k) => { n++; h.set(b("new" + n), v); h.delete(k) }); return [n, h.size]`),
			`[3,3]`,
			onEmptyTable(`h.set(b("k"), b("v")); return threw(() => h.forEach(() => { throw new RangeError("out") }))`),
			`{threw:"RangeError: out"}`)
	}},
	{38, "previous_writes", func(t *tester) {
		const version = `ccf.kv["versions"].getVersionOfPreviousWrite(ccf.strToBuf("k"))`
		t.js(`ccf.kv["versions"].delete(ccf.strToBuf("k")); return {}`).Must(200)
		t.expectValues(version, "undefined")
		t.js(`const h = ccf.kv["versions"]; h.set(ccf.strToBuf("k"), ccf.strToBuf("v")); return { body: [h.getVersionOfPreviousWrite(ccf.strToBuf("k")) === undefined] }`).Must(200).Text("[true]")
		t.expectValues(version, fmt.Sprint(t.last.Seqno))
	}},
	{39, "readonly_endpoints", func(t *tester) {
		for _, call := range []string{
			`set(new ArrayBuffer(1), new ArrayBuffer(1))`, `delete(new ArrayBuffer(1))`, `clear()`,
		} {
			name := call[:len(call)-len(call[indexOf(call, '('):])]
			t.expectThrowsAt("/app/ro", `ccf.kv["t"].`+call, `TypeError: Cannot call "`+name+
				`" on table named t. This table is read-only in current (read-only application)`+restricted)
		}
		t.expectValuesAt("/app/ro", `ccf.kv["t"].has(new ArrayBuffer(9))`, "false")
	}},
	{40, "tables_of_governance", func(t *tester) {
		t.expectValues(`ccf.kv["public:ccf.gov.members.certs"].size`, "1",
			`ccf.kv["public:ccf.gov.modules"].has(ccf.strToBuf("/run.js"))`, "true",
			`ccf.kv["public:ccf.internal.signatures"].size`, "1")
		t.expectThrows(`ccf.kv["public:ccf.gov.modules"].clear()`,
			`TypeError: Cannot call "clear" on table named public:ccf.gov.modules. This table is read-only in current (application)`+restricted,
			`ccf.kv["public:ccf.internal.signatures"].clear()`,
			`TypeError: Cannot call "clear" on table named public:ccf.internal.signatures. This table is read-only in current (application)`+restricted,
			`ccf.kv["ccf.internal.x"].get(new ArrayBuffer(1))`,
			`TypeError: Cannot call "get" on table named ccf.internal.x. This table is inaccessible in current (application)`+restricted,
			`ccf.kv["ccf.gov.x"].set(new ArrayBuffer(1), new ArrayBuffer(1))`,
			`TypeError: Cannot call "set" on table named ccf.gov.x. This table is inaccessible in current (application)`+restricted,
			`ccf.kv["ccf.internal.x"].size`,
			`TypeError: Cannot call "size" on table named ccf.internal.x. `)
	}},
	{41, "reserved_names", func(t *tester) {
		for _, path := range []string{"/app/run", "/app/ro", "/app/kept/a", "/app/kept/a"} {
			t.jsAt(path, `try { ccf.kv["public:ccf.foo"] } catch {} return { body: "went on" }`).Failed("Map name 'ccf.foo' includes disallowed reserved prefix 'ccf.'")
		}
		t.expectValues(`typeof ccf.kv["ccf"].get + typeof ccf.kv["CCF.foo"].get`,
			`"functionfunction"`)
	}},
	{42, "handles_kept_for_the_next_request", func(t *tester) {
		t.jsAt("/app/kept/a",
			`globalThis.kept = ccf.kv["kept"]; globalThis.text = request.body; globalThis.rpc = ccf.rpc; kept.set(ccf.strToBuf("n"), ccf.strToBuf("1")); return {}`).Must(200)
		t.jsAt("/app/kept/a",
			`/* second */ rpc.setApplyWrites(true); kept.set(ccf.strToBuf("n"), ccf.strToBuf("2")); return { statusCode: 400, body: [kept.size, text.text().slice(0, 12)] }`).Must(400).Text(`[1,"/* second */"]`)
		t.expectValues(`ccf.bufToStr(ccf.kv["kept"].get(ccf.strToBuf("n")))`, `"2"`)
	}},
	{43, "conflicting_writers", checkConflictRetries},
	{44, "empty_keys_and_values", func(t *tester) {
		t.expectValues(onEmptyTable(`const e = new ArrayBuffer(0); h.set(e, e); return [h.size, h.has(e), h.get(e).byteLength]`),
			`[1,true,0]`)
		t.js(`const e = new ArrayBuffer(0); ccf.kv["empty"].set(e, e); return {}`).Must(200)
		t.expectValues(`ccf.kv["empty"].get(new ArrayBuffer(0)).byteLength`, "0")
	}},
}

func indexOf(s string, c byte) int {
	for i := range len(s) {
		if s[i] == c {
			return i
		}
	}
	return -1
}

// checkConflictRetries: increments that conflict run again, and none is lost.
func checkConflictRetries(t *tester) {
	const workers, each = 6, 20
	const add = `const h = ccf.kv["counter"], k = ccf.strToBuf("n"); const n = h.has(k) ? ccf.bufToJsonCompatible(h.get(k)) : 0;
	  for (let i = 0; i < 20000; i++); h.set(k, ccf.jsonCompatibleToBuf(n + 1)); return { body: n }`
	t.js(`ccf.kv["counter"].clear(); return {}`).Must(200)
	var wg sync.WaitGroup
	seen := make(chan string, workers*each)
	for range workers {
		wg.Go(func() {
			for range each {
				r := t.js(add)
				fixture.Equal(t, r.Status, 200, r.Body)
				seen <- r.Body
			}
		})
	}
	wg.Wait()
	close(seen)
	values := map[string]bool{}
	for v := range seen {
		values[v] = true
	}
	fixture.Equal(t, len(values), workers*each, "different values of", "increments")
	t.expectValues(`ccf.bufToJsonCompatible(ccf.kv["counter"].get(ccf.strToBuf("n")))`,
		fmt.Sprint(workers*each))
}
