package api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// rangeScript evaluates the body of a request. R returns a range as text.
const rangeScript = script(`
const B = ccf.strToBuf, S = ccf.bufToStr;
const R = (...args) => concordat.kv.range(...args).map(([k, v]) => S(k) + "=" + S(v)).join();
export function f(r) {
	try { return { body: "" + eval(r.body.text()) } } catch (e) { return { body: String(e) } }
}`)

func rangeStore(t testing.TB) *kv.Store {
	store := memory.Store(t)
	memory.Write(store, func(tx *kv.Tx) {
		for n, key := range []string{"", "a1", "a2", "a3", "b"} {
			tx.Map("m").Put([]byte(key), fmt.Append(nil, n))
		}
	})
	return store
}

func evalOn(t *testing.T, apps *api.Apps, h *api.Host, expr string) string {
	t.Helper()
	r, err := apps.Call(t.Context(), api.F, rangeScript, api.DefaultOptions(),
		&api.Request{Body: []byte(expr)}, h)
	fixture.Check(t, err, expr)
	if r.Error != nil {
		return r.Error.HTTPMessage
	}
	return string(r.Body)
}

func TestRange(t *testing.T) {
	const (
		all       = "=0,a1=1,a2=2,a3=3,b=4"
		badLimit  = "TypeError: The option limit must be a whole number, 0 or more"
		badObject = "TypeError: The options must be a plain object with prefix, after, limit and reverse"
	)
	apps, store := api.NewTestApps(t), rangeStore(t)
	for _, c := range [][2]string{
		{`R("m")`, all},
		{`R("m", undefined)`, all},
		{`R(ccf.kv.m, Object.create(null))`, all},
		{`R("m", {prefix: undefined, after: undefined, limit: undefined, reverse: undefined})`, all},
		{`R("m", {limit: 2 ** 53 - 1, reverse: false})`, all},
		{`R("none")`, ""},
		{`R("m", {limit: 0})`, ""},
		{`R("m", {after: B(""), limit: 2})`, "a1=1,a2=2"},
		{`R("m", {prefix: B("a"), after: B("a3"), reverse: true})`, "a2=2,a1=1"},
		{`R("m", {prefix: new Uint8Array(B("xay"), 1, 1), after: new DataView(B("a2"))})`, "a3=3"},
		{`ccf.kv.m.delete(B("a1")); ccf.kv.m.set(B("a20"), B("x")); R("m", {prefix: B("a")})`, "a2=2,a20=x,a3=3"},
		{`ccf.kv.m.clear(); ccf.kv.m.set(B("b"), B("x")); R("m")`, "b=x"},
		{`let n = 0; for (const [k] of concordat.kv.range("m")) { ccf.kv.m.clear(); n++ }; n`, "5"},
		{`const p = concordat.kv.range("m"); for (let n = 0; n < 99; n++) { p.push(n); p[0].push(n) };
			[Array.isArray(p), p.length, p[0].length, p.at(-1), S(p[4][0]), p.splice(1).length]`, "true,104,101,98,b,103"},
		{`new Uint8Array(concordat.kv.range("m")[0][1]).fill(57); R("m", {limit: 1})`, "=0"},
		{`const p = B("a"); R("m", {prefix: p, get limit() { new Uint8Array(p).fill(98); return 1 }})`, "a1=1"},
		{`R("m", {get limit() { throw new Error("no") }})`, "Error: no"},
		{`R()`, "TypeError: Passed 0 arguments, but expected between 1 and 2"},
		{`R(B("m"))`, "TypeError: The table must be a name, or a table of ccf.kv"},
		{`R("m", B("a"))`, badObject},
		{`R("m", null)`, badObject},
		{`R("m", {prefx: B("a")})`, "TypeError: The options are prefix, after, limit and reverse, not prefx"},
		{`R("m", {prefix: "a"})`, "TypeError: The option prefix must be an ArrayBuffer or a view of one"},
		{`R("m", {after: null})`, "TypeError: The option after must be an ArrayBuffer or a view of one"},
		{`R("m", {reverse: 1})`, "TypeError: The option reverse must be true or false"},
		{`R("m", {limit: -1})`, badLimit},
		{`R("m", {limit: 1.5})`, badLimit},
		{`R("m", {limit: "1"})`, badLimit},
		{`R("m", {limit: NaN})`, badLimit},
		{`R("m", {limit: Infinity})`, badLimit},
	} {
		tx := store.Begin()
		fixture.Equal(t, evalOn(t, apps, &api.Host{Tx: tx}, c[0]), c[1], c[0])
		tx.Release()
	}
}

// A range is allowed exactly where forEach is, and is refused in the same words.
func TestRangeHasTheRightsOfForEach(t *testing.T) {
	apps, tx, refused := api.NewTestApps(t), api.EmptyTx(t), 0
	for _, name := range []string{
		"m", "public:m", "hidden", "shown", "ccf.gov.t", "public:ccf.gov.t", "ccf.internal.t",
		"public:ccf.internal.t", "ccf.mine", "public:ccf.mine",
	} {
		for _, access := range []api.Access{api.AppRW, api.AppRO} {
			h := &api.Host{
				Tx: tx, Access: access, Restrict: restrictions, HistoricalState: &api.State{Tx: tx},
			}
			present, past := `ccf.kv["`+name+`"]`, `ccf.historicalState.kv["`+name+`"]`
			for table, handle := range map[string]string{
				`"` + name + `"`: present, present: present, past: past,
			} {
				want := evalOn(t, apps, h, handle+`.forEach(() => {}), ""`)
				want = strings.Replace(want, `"forEach"`, `"range"`, 1)
				got := evalOn(t, apps, h, `R(`+table+`, {limit: 0})`)
				// The engine cuts long messages.
				fixture.Equal(t, got[:min(len(got), 200)], want[:min(len(want), 200)], table)
				if got != "" {
					refused++
				}
			}
		}
	}
	fixture.Equal(t, refused, 5*2*3)
}

func TestRangeOfAHistoricalState(t *testing.T) {
	h := &api.Host{Tx: api.EmptyTx(t), Access: api.AppRO, Historical: &pastStates{}}
	fixture.Equal(t, evalOn(t, api.NewTestApps(t), h,
		`ccf.historical.getStateRange(1, 2, 4, 60).map(s => R(s.kv.t, {after: B("a")}))`),
		"b=2,b=3,b=4")
}

func TestRangeConflictsOnlyWithinItsPage(t *testing.T) {
	apps := api.NewTestApps(t)
	for key, want := range map[string]bool{"a11": true, "a21": false} {
		store := rangeStore(t)
		tx := store.Begin()
		evalOn(t, apps, &api.Host{Tx: tx}, `R("m", {prefix: B("a"), limit: 2})`)
		memory.Write(store, func(rival *kv.Tx) { rival.Map("m").Put([]byte(key), nil) })
		fixture.Equal(t, store.Conflicts(tx), want, key)
		tx.Release()
	}
}

func TestRangeIsWithinTheLimits(t *testing.T) {
	apps, store := api.NewTestApps(t), memory.Store(t)
	memory.Write(store, func(tx *kv.Tx) {
		for n := range 300 {
			tx.Map("large").Put(fmt.Append(nil, n), make([]byte, 64<<10))
			tx.Map("removed").Delete(fmt.Append(nil, n))
		}
	})
	call := func(expr string, o api.Options, meter runtime.Meter) (*api.Response, error) {
		tx := store.Begin()
		defer tx.Release()
		return apps.Call(t.Context(), api.F,
			script("export function f() { "+expr+"; return {} }"), o, &api.Request{},
			&api.Host{Tx: tx, Meter: meter})
	}
	for _, expr := range []string{
		`concordat.kv.range("large")`, `concordat.kv.range("none", {prefix: new Uint8Array(7e6)})`,
	} {
		apps = api.NewTestApps(t)
		_, err := call(expr, api.DefaultOptions(), func(bytes int64) bool {
			return bytes <= 16<<20
		})
		fixture.Fails(t, err, runtime.ErrOverBudget, expr)
	}
	apps = api.NewTestApps(t)
	small := api.DefaultOptions()
	small.HeapBytes = 8 << 20
	r := fixture.Must(call(`concordat.kv.range("large")`, small, nil))(t)
	fixture.Equal(t, r.Error.Details.Reason, "InternalError: out of memory")

	apps = api.NewTestApps(t)
	brief := api.DefaultOptions()
	brief.Time = time.Nanosecond
	r = fixture.Must(call(`try { concordat.kv.range("removed", {limit: 1}) } catch {}`, brief, nil))(t)
	fixture.Equal(t, r.Error != nil && r.Error.TimedOut, true, "among removed keys")
}

// Whichever allocation fails, a range throws and leaves nothing behind.
func TestRangeInAFullHeap(t *testing.T) {
	store, o := memory.Store(t), api.DefaultOptions()
	memory.Write(store, func(tx *kv.Tx) {
		for n := range 100 {
			tx.Map("m").Put(fmt.Append(nil, n), make([]byte, n))
		}
	})
	tx := store.Begin()
	defer tx.Release()
	o.HeapBytes = 1 << 20
	r := fixture.Must(api.NewTestApps(t).Call(t.Context(), api.F, script(`export function f() {
		const counts = [];
		for (let round = 0; round < 100; round++) {
			let kept = [];
			try { for (;;) kept.push(concordat.kv.range("m", {limit: 50 + round % 50})) } catch {}
			let whole = true, n = kept.length;
			for (let k = 0; k < n; k++) whole &&= kept[k].length === 50 + round % 50;
			kept = null;
			counts.push(whole ? n : -1);
		}
		return {body: Math.min(...counts) > 0 && counts[50] >= counts[0] - 1} }`),
		o, &api.Request{}, &api.Host{Tx: tx}))(t)
	fixture.Equal(t, string(r.Body), "true", r.Error)
}

// Modules that were written before every endpoint had the global.
func TestAnApplicationKeepsItsOwnGlobal(t *testing.T) {
	tx := api.EmptyTx(t)
	for source, want := range map[string]string{
		`const concordat = {own: 1}`:                                              "own",
		`Object.assign(globalThis, {concordat: {own: 1}})`:                        "own",
		`globalThis.concordat ??= {own: 1}`:                                       "own",
		`globalThis["concordat"]||={own: 1}`:                                      "own",
		`if (!("concordat" in globalThis)) globalThis.concordat = {own: 1}`:       "own",
		`if (typeof concordat === "undefined") globalThis.concordat = {own: 1}`:   "own",
		`import "./lib.js"; globalThis.concordat ??= {}`:                          "lib",
		`const c = globalThis.concordat.kv; globalThis.concordat === c`:           "erasure,events,jobs,kv,node,now,schedule,paddedJson",
		`globalThis.concordats = 1; globalThis.concordat?.kv; concordat.kv.x = 1`: "erasure,events,jobs,kv,node,now,schedule,paddedJson",
		`if (typeof concordat === "object") concordat.node.getPeerCertificate()`:  "erasure,events,jobs,kv,node,now,schedule,paddedJson",
	} {
		// The clock makes each call load the modules again, from their bytecode.
		apps, app := api.NewTestApps(t), api.Sources{
			"/m.js":   source + "; Date.now(); export const f = () => ({body: Object.keys(concordat).join()})",
			"/lib.js": `globalThis.concordat ??= {lib: 1}`,
		}
		for range 3 {
			r := fixture.Must(apps.Call(t.Context(), api.F, app, api.DefaultOptions(),
				&api.Request{}, &api.Host{Tx: tx}))(t)
			fixture.Equal(t, string(r.Body), want, source)
		}
	}
}

// The manuals of earlier releases taught `typeof concordat` as the test for an index.
func TestAnOlderTestForTheGlobalStaysFalse(t *testing.T) {
	tx := api.EmptyTx(t)
	for test, want := range map[string]string{
		`typeof concordat`: "undefined",
		`typeof concordat!=="undefined"?"index":"none"`:                    "none",
		`typeof(concordat)`:                                                "undefined",
		`typeof globalThis.concordat`:                                      "undefined",
		`globalThis.concordat ? "index" : "none"`:                          "none",
		`String("concordat" in globalThis)`:                                "false",
		`typeof concordat && typeof concordat.kv`:                          "object",
		`typeof globalThis.concordat?.kv`:                                  "object",
		`((c) => c ? typeof c.kv : c.kv.range("m"))(globalThis.concordat)`: "object",
		`(({kv}) => typeof kv)(concordat)`:                                 "object",
	} {
		app := api.Sources{"/m.js": "export const f = () => ({body: " + test + "})"}
		r := fixture.Must(api.NewTestApps(t).Call(t.Context(), api.F, app, api.DefaultOptions(),
			&api.Request{}, &api.Host{Tx: tx}))(t)
		fixture.Equal(t, string(r.Body), want, test)
	}
}

// A call that reads a page of 20, beside one that reads a row.
func BenchmarkRangeCall(b *testing.B) {
	store := memory.Store(b)
	memory.Write(store, func(tx *kv.Tx) {
		for n := range 100 {
			tx.Map("m").Put(fmt.Appendf(nil, "%016d", n), make([]byte, 256))
		}
	})
	for name, body := range map[string]string{
		"row":  `ccf.kv.m.get(key)`,
		"page": `concordat.kv.range("m", {after: key, limit: 20})`,
	} {
		b.Run(name, func(b *testing.B) {
			apps, app := api.NewTestApps(b), script(`export function f() {
				const key = ccf.strToBuf("0000000000000050"); `+body+`; return {} }`)
			for b.Loop() {
				tx := store.Begin()
				r, err := apps.Call(b.Context(), api.F, app, api.DefaultOptions(), &api.Request{},
					&api.Host{Tx: tx})
				if tx.Release(); err != nil || r.Error != nil {
					b.Fatal(err, r)
				}
			}
		})
	}
}
