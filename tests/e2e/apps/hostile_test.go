//go:build integration

package apps

import (
	"strings"
	"sync"
	"time"
)

// hostileScripts are handlers that use too much, with how each ends: stopped by time, with an
// exception, or with a response. The limits are low, as in js-apps/runtime, which runs more such
// scripts without a node.
var hostileScripts = []struct {
	name, source string
	want         string // tooLong, thrown, "" for a response, "either" for the first two
}{
	{"loop", `for (;;);`, tooLong},
	{"loop in catch", `for (;;) try { for (;;); } catch {}`, tooLong},
	{"loop in finally", `try { throw 1 } finally { for (;;); }`, tooLong},
	{"generator", `function* g() { for (;;) yield 1 } for (const x of g());`, tooLong},
	{"promise flood", `const f = () => Promise.resolve().then(f); for (;;) f();`, "either"},
	{"async loop", `return (async () => { for (;;); })()`, tooLong},
	{"calls", `const f = () => f(); f()`, thrown},
	{"getters", `const o = { get x() { return this.x } }; o.x`, thrown},
	{"proxies", `let p = {}; for (let i = 0; i < 1e5; i++) p = new Proxy(p, {}); p.x`, "either"},
	{"texts of texts", `const o = { toString() { return "" + o } }; "" + o`, thrown},
	{"nested JSON", `JSON.parse("[".repeat(1e6))`, thrown},
	{"nested source", `eval("(".repeat(1e5))`, thrown},
	{"nested expression", `new RegExp("(".repeat(1e5))`, thrown},
	{"deep result", `let a = []; for (let i = 0; i < 1e5; i++) a = [a]; return { body: a }`, "any 500"},
	{"big buffer", `new Uint8Array(1 << 30)`, thrown},
	{"long text", `"x".repeat(2 ** 29)`, thrown},
	{"padding", `"x".padStart(2 ** 29)`, thrown},
	{"big number", `2n ** (2n ** 30n)`, thrown},
	{"growing text", `let s = "x"; for (;;) s += s`, thrown},
	{"growing array", `const a = []; for (;;) a.push(a.slice())`, "either"},
	{"growing map", `const m = new Map(); for (let i = 0; ; i++) m.set({}, i)`, "either"},
	{"wide array", `new Array(4e9).fill(0)`, thrown},
	{"regex bomb", `/(a+)+$/.test("a".repeat(60) + "b")`, tooLong},
	{"regex bombs while sorting", `[1, 2, 3].sort(() => /(x+x+)+y/.test("x".repeat(40)))`, tooLong},
	{"slow builtins", `const a = new Array(1 << 18).fill(0); for (;;) a.reverse()`, "either"},
	{"exceptions in exceptions", `const f = () => { try { f() } catch { f() } }; f()`, "either"},
	{"polluted prototype", `Object.defineProperty(Object.prototype, "then", { get() { for (;;); } }); Object.defineProperty(Object.prototype, "statusCode", { get() { for (;;); } }); return {}`, tooLong},
	{"broken builtins", `JSON.stringify = JSON.parse = Object.keys = Array.prototype.push = undefined; ccf.kv = ccf.rpc = undefined; return { body: {} }`, ""},
	{"throwing trap", `return new Proxy({}, { get() { throw 1 } })`, "any 500"},
	{"endless trap", `return { body: new Proxy({}, { ownKeys() { for (;;); } }) }`, "any 500"},
	{"endless text", `return { headers: { "x-a": { toString() { for (;;); } } } }`, "any 500"},
	{"endless exception", `throw { toJSON() { for (;;); } }`, "any 500"},
	{"exception of exceptions", `throw Object.assign(new Error("e"), { toString() { throw 1 }, get stack() { throw 2 } })`, "any 500"},
	{"junk", `return 7`, "any 500"},
	{"long header", `return { headers: { "x-a": "x".repeat(4 << 20) } }`, "any"},
	{"long name", `return { headers: { ["x" + "a".repeat(4 << 20)]: "1" } }`, "any"},
	{"many headers", `const h = {}; for (let i = 0; i < 2e4; i++) h["x-" + i] = "v"; return { headers: h }`, "any"},
	{"long key", `ccf.kv.t.set(new ArrayBuffer(4 << 20), new ArrayBuffer(1)); return { statusCode: 400 }`, "any"},
	{"long table name", `ccf.kv["x".repeat(1 << 20)].size; return {}`, "any"},
	{"many tables", `for (let i = 0; i < 1e5; i++) ccf.kv["t" + i].has(new ArrayBuffer(1)); return {}`, "any"},
	{"many writes", `for (let i = 0; ; i++) ccf.kv.flood.set(ccf.strToBuf("k" + i), new ArrayBuffer(1000))`, "either"},
	{"callbacks that write", `const t = ccf.kv.walk; t.set(new ArrayBuffer(1), new ArrayBuffer(1)); t.forEach(() => { for (;;) t.forEach(() => t.clear()) })`, tooLong},
	{"large keys", `ccf.crypto.generateRsaKeyPair(1 << 20)`, "any 500"},
	{"imports", `return import("./missing.js").then(() => { for (;;); })`, "any"},
}

// checkHostileHandlers: each gets the right response, the next request finds everything unchanged,
// the process goes on, and its memory is released.
func checkHostileHandlers(t *tester) {
	limits := func(ms int) {
		t.setRuntimeOptions(args{"max_heap_bytes": 24 << 20, "max_execution_time_ms": ms})
	}
	const pristine = `return { body: [typeof ({}).x, ({}).statusCode, [].push.name, typeof JSON.stringify, typeof ccf.kv.t.get, count()].join() }`
	round := func(which func(want string) bool) {
		for _, h := range hostileScripts {
			if !which(h.want) {
				continue
			}
			start := time.Now()
			for _, path := range []string{"/app/run", "/app/await"} {
				t.expectOutcome(t.jsAt(path, h.source), h.name, h.want)
			}
			if d := time.Since(start); d > 30*time.Second {
				t.Errorf("%s took %v", h.name, d)
			}
			t.js(pristine).Must(200).Text("undefined,,push,function,function,1")
		}
	}
	many := func() {
		var wg sync.WaitGroup
		for k := range 4 {
			wg.Go(func() {
				for n := k; n < len(hostileScripts); n += 4 {
					t.jsAt("/app/run", hostileScripts[n].source)
				}
			})
		}
		wg.Wait()
	}
	byTime := func(want string) bool { return want != thrown && want != "" }
	limits(200)
	many() // the first ones load and allocate what all later ones use again
	round(byTime)
	limits(10_000) // enough time for the others to end by themselves, however busy the machine is
	round(func(want string) bool { return !byTime(want) })
	limits(60)
	before := t.memoryAfterGC(0)
	many()
	most := before + before/10
	if after := t.memoryAfterGC(most); after > most {
		t.Errorf("the node has %d MiB, %d MiB before", after>>20, before>>20)
	} else {
		t.Logf("the node has %d MiB, %d MiB before", after>>20, before>>20)
	}
	if !t.nodes[0].Alive() || !t.nodes[1].Alive() {
		t.Error("a node ended")
	}
}

func (t *tester) expectOutcome(r *reply, name, want string) {
	t.Helper()
	message := ""
	if r.Status == 500 {
		message = r.Str("error", "message")
	}
	switch {
	case want == "any" && (r.Status < 500 || message != ""):
	case want == "any 500" && message != "":
	case want == "either" && (message == tooLong || message == thrown):
	case want == "" && r.Status == 200:
	case want != "" && message == want:
	default:
		t.Errorf("%s at %s: %d %.200s, want %q", name, r.What[:10], r.Status, r.Body, want)
	}
}

// memoryAfterGC returns the memory of the first node after some ordinary requests, or as soon as it
// is at most enough. Garbage is released while the node goes on, one collection later.
func (t *tester) memoryAfterGC(enough int) int {
	t.Helper()
	least := t.residentMemory()
	ordinary := "return {} //" + strings.Repeat("x", 900_000)
	for k := 0; k < 600 && least > enough; k++ {
		t.send(testRequest{method: "POST", path: "/app/echo/x", body: ordinary}).Must(200)
		least = min(least, t.residentMemory())
	}
	return least
}
