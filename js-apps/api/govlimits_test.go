package api_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// greedyScripts has ways in which a ballot or a constitution can run for ever. Each runs at the top
// level of the module, and inside the function.
var greedyScripts = map[string]string{
	"loop":                 "for (;;) ;",
	"loop in catch":        "for (;;) try { for (;;) ; } catch {}",
	"loop in finally":      "try { throw 1 } finally { for (;;) ; }",
	"getter":               "({ get x() { for (;;) ; } }).x",
	"toString":             "`${{ toString() { for (;;) ; } }}`",
	"toJSON":               "ccf.jsonCompatibleToBuf({ toJSON() { for (;;) ; } })",
	"reviver":              "JSON.parse('[1,2,3]', () => { for (;;) ; })",
	"sort":                 "[1, 2, 3].sort(() => { for (;;) ; })",
	"endless sort":         "for (;;) new Array(1e4).fill(0).map((_, i) => (i * 7919) % 1e4).sort((a, b) => a - b)",
	"regular expression":   "/(a+)+$/.test('a'.repeat(60) + 'b')",
	"regular expression 2": "'x'.repeat(40).replace(/(x+x+)+y/g, () => '')",
	"generator":            "for (const x of (function* () { for (;;) yield 1 })()) ;",
	"iterator":             "[...{ [Symbol.iterator]: () => ({ next: () => ({ value: 1 }) }) }]",
	"iterators in iterators": "const e = f => ({ [Symbol.iterator]: () => ({ next: f }) });" +
		"[...e(() => { for (;;) try { const [...a] = e(() => { for (;;) try { Array.from(e(() => { return { value: 1 } })) } catch {} }) } catch {} })]",
	"generators":           "function* g() { for (;;) try { yield* g() } catch {} } for (const x of g()) try { [...g()] } catch {}",
	"collections":          "const e = { [Symbol.iterator]: () => ({ next: () => ({ value: [1, 2] }) }) }; for (;;) try { new Map(e) } catch { try { new Set(e) } catch { try { Promise.all(e) } catch {} } }",
	"proxy":                "new Proxy({}, { get() { for (;;) ; } }).x",
	"promise jobs":         "const f = () => Promise.resolve().then(f); for (;;) f()",
	"slow builtins":        "const a = new Array(1 << 18).fill(0); for (;;) a.reverse()",
	"endless builtin":      "Array.prototype.indexOf.call({ length: 2 ** 53 - 1 }, 1)",
	"endless in a walk":    "ccf.kv['public:ccf.gov.t'].forEach(() => Array.prototype.indexOf.call({ length: 2 ** 53 - 1 }, 1))",
	"endless in a text":    "console.log({ toJSON() { return Array.prototype.indexOf.call({ length: 2 ** 53 - 1 }, 1) } })",
	"table walk":           "for (;;) ccf.kv['public:ccf.gov.t'].forEach(() => {})",
	"walk in a walk":       "const w = () => ccf.kv['public:ccf.gov.t'].forEach(w); for (;;) w()",
	"host calls":           "for (;;) ccf.crypto.digest('SHA-256', new ArrayBuffer(1 << 16))",
	"made-up key":          "const p = '_'.repeat(10000); for (;;) ccf.crypto.rsaJwkToPem({ kty: 'RSA', n: p.slice(0, 342), e: 'AQAB', d: 'Aw', p, q: p, dp: 'AQ', dq: 'AQ', qi: 'AQ' })",
	"keys":                 "for (;;) ccf.crypto.generateEcdsaKeyPair('secp256r1')",
	"console":              "for (;;) console.log('x')",
	"handles":              "for (let i = 0; ; i++) ccf.kv['public:ccf.gov.' + i].has(new ArrayBuffer(1))",
	"allocation":           "const a = []; for (;;) a.push(new ArrayBuffer(1 << 20))",
	"one large buffer":     "new ArrayBuffer(1 << 30)",
	"one huge string":      "'x'.repeat(2 ** 29)",
	"doubling":             "let s = 'x'; for (;;) s += s",
	"objects":              "const m = new Map(); for (let i = 0; ; i++) m.set({}, [i])",
	"symbols":              "for (let i = 0; ; i++) globalThis[Symbol(i)] = {}",
	"big integer":          "2n ** (2n ** 30n)",
	"recursion":            "const f = () => f() + 1; f()",
	"recursive getter":     "const o = { get x() { return this.x } }; o.x",
	"recursive toString":   "const o = { toString() { return '' + o } }; '' + o",
	"recursive table walk": "const w = () => ccf.kv['public:ccf.gov.t'].forEach(w); w()",
	"nested JSON":          "ccf.bufToJsonCompatible(ccf.strToBuf('['.repeat(1e5)))",
	"nested arrays":        "let a = []; for (let i = 0; i < 1e5; i++) a = [a]; ccf.jsonCompatibleToBuf(a)",
	"nested source":        "eval('['.repeat(1e5))",
	"nested expression":    "new RegExp('('.repeat(1e5))",
	"class fields":         "class A { #a = new A() } new A()",
	"constitutions":        "for (;;) try { ccf.gov.validateConstitution('x'.repeat(1000)) } catch {}",
}

// tightLimits are limits that a test reaches quickly.
var tightLimits = api.Limits{
	HeapBytes: 12 << 20, StackBytes: 256 << 10, Time: 150 * time.Millisecond,
}

func govStore(t testing.TB) *kv.Store {
	t.Helper()
	store := memory.Store(t)
	tx := store.Begin()
	defer tx.Release()
	for i := range 100 {
		tx.Map("public:ccf.gov.t").Put(fmt.Append(nil, i), []byte("value"))
	}
	store.Apply(ledger.TxID{View: 2, Seqno: 1}, tx.WriteSet())
	return store
}

// runner returns a function that runs the export f of a script, which may read governance's table.
func runner(t testing.TB, scripts *api.Scripts) func(api.Limits, string, ...any) (api.Value,
	error) {
	t.Cleanup(scripts.Close)
	store := govStore(t)
	return func(l api.Limits, source string, args ...any) (api.Value, error) {
		tx := store.Begin()
		defer tx.Release()
		s := api.Script{Name: "s.js", Source: source, Export: "f"}
		return scripts.Run(t.Context(), s, args, &api.Host{Tx: tx, Access: api.GovRO}, l)
	}
}

// oddThrowables are values to throw.
var oddThrowables = map[string]string{
	"undefined": "undefined", "null": "null", "5": "5", "'text'": "text", "''": "", "true": "true",
	"10n": "10", "[]": "[]", "[1, 2]": "[1,2]", "{}": "{}",
	"Symbol('s')": "", "() => 1": "undefined", "{ a: 1 }": `{"a":1}`, "Promise.resolve(1)": "{}",
	"new Proxy({}, {})":          "{}",
	"{ toString() { throw 1 } }": "{}", "{ toJSON() { throw 1 } }": "",
	"{ get a() { throw 1 } }": "", "(() => { const a = {}; a.a = a; return a })()": "",
	"new Error('m')": "Error: m", "new TypeError('m')": "TypeError: m",
	"Object.create(Error.prototype)":                                         "{}",
	"Object.assign(new Error('m'), { message: { toString() { throw 1 } } })": "",
	"Object.assign(new Error('m'), { stack: 5 })":                            "Error: m",
	"new (class X extends Error { name = 'Mine' })('m')":                     "Mine: m",
	"'x'.repeat(3e6)":            "xxx",
	"new Error('y'.repeat(3e6))": "Error: yyy",
	"'a\\0b'":                    "a\x00b", "'\\ud800'": "\xed\xa0\x80", "new String('s')": `"s"`,
	"ccf.kv['public:ccf.gov.t']": `{"_map_name":"public:ccf.gov.t"}`,
}

// tightMemory is tightLimits for tests that are not about time.
var tightMemory = api.Limits{
	HeapBytes: tightLimits.HeapBytes, StackBytes: tightLimits.StackBytes, Time: time.Minute,
}

// Every thrown value becomes a reason that members can read.
func TestOddThrows(t *testing.T) {
	run := runner(t, api.NewScriptsWithin(tightMemory))
	for value, want := range oddThrowables {
		_, err := run(tightLimits, "export function f() { throw "+value+" }")
		var e *api.ScriptError
		if !errors.As(err, &e) || e.Load || e.Host || e.TimedOut {
			t.Errorf("%s: %+v", value, err)
			continue
		}
		if long := strings.HasSuffix(value, "3e6)") ||
			strings.HasSuffix(value, "3e6))"); e.Reason != want &&
			!(long && strings.HasPrefix(e.Reason, want)) {
			t.Errorf("throw %s: %.100q, want %q", value, e.Reason, want)
		}
	}
}

// TestTopLevelThrowsAreSwallowed: but exports that the module did not reach are missing.
func TestTopLevelThrowsAreSwallowed(t *testing.T) {
	run := runner(t, api.NewScripts())
	for source, want := range map[string]string{
		"export function f() { return 'called' } throw new Error('x')":                 "called",
		"export function f() { return 'called' } null.x":                               "called",
		"export function f() { return 'called' } await new Promise(() => {}); throw 1": "called",
		"throw 1; let later = 1; export function f() { return later }":                 "ReferenceError: later is not initialized",
		"throw 1; export const f = () => 1":                                            "Export 'f' of module 's.js' is not a function",
		"let n = 0; n++; export function f() { return n } throw 1; n++":                "1",
		"export function f() { return this === undefined }":                            "true",
		"export default function f() { return 1 }":                                     "Failed to find export 'f' in module 's.js'",
		"export { g as f }; function g() { return 'g' }":                               "g",
		"export class f {}":                       "TypeError: class constructors must be invoked with 'new'",
		"export async function f() { throw 1 }":   "[object Promise]",
		"export function* f() { throw 1 }":        "[object Generator]",
		"export let f = new Proxy(() => 'p', {})": "p",
	} {
		v, err := run(api.Limits{}, source)
		got := v.Text
		if err != nil {
			got = err.Error()
		}
		fixture.Equal(t, got, want, source)
	}
}

// Options of a service raise the limits of scripts and never lower them.
func TestLimitsOnlyGrow(t *testing.T) {
	script := runner(t, api.NewScriptsWithin(tightMemory))
	run := func(l api.Limits, body string) error {
		return fixture.Err(script(l, "export function f() { "+body+" }"))
	}
	const fits, much = "const a = []; for (let i = 0; i < 8; i++) a.push(new ArrayBuffer(1 << 20))",
		"const a = []; for (let i = 0; i < 20; i++) a.push(new ArrayBuffer(1 << 20))"
	const deep = "const g = (n) => n ? 1 + g(n - 1) : 0; g(3000)"
	for _, x := range []struct {
		name string
		l    api.Limits
		body string
		ok   bool
	}{
		{"no heap", api.Limits{HeapBytes: 1}, fits, true}, {"no stack", api.Limits{StackBytes: 1}, "const g = (n) => n ? 1 + g(n - 1) : 0; g(500)", true}, {"no time", api.Limits{Time: 1}, "for (let i = 0; i < 1e5; i++) ;", true},
		{"the heap", tightLimits, much, false}, {"more heap", api.Limits{HeapBytes: 64 << 20}, much, true},
		{"the stack", tightLimits, deep, false}, {"more stack", api.Limits{StackBytes: 1 << 20}, deep, true},
	} {
		if err := run(x.l, x.body); (err == nil) != x.ok {
			t.Errorf("%s: %v", x.name, err)
		}
	}
	script = runner(t, api.NewScriptsWithin(tightLimits))
	var e *api.ScriptError
	start := time.Now()
	if err := run(api.Limits{Time: time.Second}, "for (;;) ;"); !errors.As(err, &e) ||
		!e.TimedOut || time.Since(start) < time.Second {
		t.Errorf("more time: %v after %v", err, time.Since(start))
	}
}

// Checking a constitution or compiling an application counts as time of the calling script.
func TestNestedTime(t *testing.T) {
	run := runner(t, api.NewScriptsWithin(tightLimits))
	start := fixture.CPU()
	_, err := run(tightLimits,
		"export function f() { try { ccf.gov.validateConstitution('for (;;) ;') } catch {} for (;;) ; }")
	var e *api.ScriptError
	if !errors.As(err, &e) || !e.TimedOut {
		t.Errorf("%v", err)
	}
	if took := fixture.CPU() - start; took >= 2*time.Second {
		t.Errorf("a call of %v took %v", tightLimits.Time, took)
	}
}

// A script for which other requests wait gets less than the usual least time, loading included.
func TestTotalTimeLimit(t *testing.T) {
	tx := api.EmptyTx(t)
	scripts := api.NewScripts()
	defer scripts.Close()
	const wait = "for (const start = Date.now(); Date.now() - start < 200; );"
	for _, c := range []struct {
		name, source string
		most         time.Duration
		late         bool
	}{
		{"no bound", "export function f() { " + wait + " }", 0, false},
		{"called", "export function f() { " + wait + " }", 50 * time.Millisecond, true},
		{"loaded", wait + " export function f() {}", 50 * time.Millisecond, true},
		{"both", wait + " export function f() { " + wait + " }", 300 * time.Millisecond, true},
	} {
		_, err := scripts.Run(t.Context(), api.Script{Name: c.name, Source: c.source, Export: "f"},
			nil, &api.Host{Tx: tx, Access: api.GovRO}, api.Limits{TotalTime: c.most})
		var s *api.ScriptError
		if late := errors.As(err, &s) && s.TimedOut; late != c.late || err != nil && !late {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// A constitution whose loading does not end is refused, since it would end governance for good.
func TestConstitutionsThatNeverLoad(t *testing.T) {
	run := runner(t, api.NewScriptsWithin(tightLimits))
	const source = `export function f(text) { return ccf.gov.validateConstitution(text) }`
	check := func(l api.Limits, text string) error { return fixture.Err(run(l, source, text)) }
	const exports = " export function validate(a) {} export function resolve(a, b, c) {} export function apply(a, b) {}"
	fixture.NoError(t, check(tightMemory, "throw new Error('shown to nobody');"+exports),
		"one that throws")
	var e *api.ScriptError
	if err := check(tightLimits, "for (;;) {}"+exports); !errors.As(err, &e) ||
		!e.TimedOut && !strings.Contains(e.Reason, "does not finish") {
		t.Errorf("one that does not end: %v", err)
	}
}

// A host function holds copies of its first arguments while a getter of the next calls it again.
func TestCopiesOfArgumentsCount(t *testing.T) {
	run := runner(t, api.NewScriptsWithin(api.Limits{}))
	limits := api.Limits{HeapBytes: 12 << 20, StackBytes: 1 << 20, Time: time.Minute}
	for _, call := range []string{
		"ccf.crypto.wrapKey(bytes, new ArrayBuffer(8), { get name() { again() } })",
		"ccf.tcbHexToPolicy(text, { toString: again })",
	} {
		v, err := run(limits, "export function f() { const bytes = new ArrayBuffer(2e6), text = 'a'.repeat(2e6); let depth = 0;"+
			"const again = () => { if (++depth < 50) "+call+" }; try { again() } catch (e) { return depth + ' ' + e } }")
		fixture.NoError(t, err)
		fixture.Equal(t, v.Text, "8 InternalError: out of memory", call)
	}
	v, err := run(limits, "export function f() { const bytes = new ArrayBuffer(2e6);"+
		"ccf.kv['public:ccf.gov.t'].forEach(() => ccf.bufToStr(bytes)); return 'in turn' }")
	fixture.NoError(t, err)
	fixture.Equal(t, v.Text, "in turn")
}

// The host keeps the names of tables that a script has dropped. They count against its limit.
func TestNamesOfTablesCount(t *testing.T) {
	run := runner(t, api.NewScriptsWithin(api.Limits{}))
	limits := api.Limits{HeapBytes: 12 << 20, StackBytes: 1 << 20, Time: time.Minute}
	const start = "export function f() { const kept = [], long = 'public:ccf.gov.'.padEnd(1e5); let n = 0; " +
		"try { for (; n < 1000; n++) "
	for name, c := range map[string]struct{ step, want string }{
		"handles":     {"{ kept.push(ccf.kv[long + n]); delete kept[n]._map_name }", "InternalError: out of memory"},
		"open tables": {"ccf.kv[long + n].has(new ArrayBuffer(1))", "InternalError: out of memory"},
		"borrowed":    {"ccf.kv[long].has.call({ _map_name: long + n }, new ArrayBuffer(1))", "InternalError: out of memory"},
		"one name":    {"ccf.kv[long].has(new ArrayBuffer(1))", "1000"},
	} {
		v, err := run(limits, start+c.step+" } catch (e) { return e } return n }")
		fixture.NoError(t, err)
		fixture.Equal(t, v.Text, c.want, name)
	}
}
