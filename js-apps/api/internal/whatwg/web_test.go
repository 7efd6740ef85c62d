package whatwg_test

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"concordat/js-apps/api"
	"concordat/js-apps/api/internal/whatwg"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// module is an application of one module.
type module string

func (m module) Version() string { return string(m) }

func (m module) Module(name string) ([]byte, bool) { return []byte(m), name == "/m.js" }

type rig struct {
	t        testing.TB
	apps     *api.Apps
	endpoint api.Endpoint
	options  api.Options
	host     api.Host
	printed  []string
}

func newRig(t testing.TB) *rig {
	r := &rig{t: t, apps: api.NewApps(), options: api.DefaultOptions()}
	r.endpoint = api.Endpoint{Module: "/m.js", Function: "f"}
	r.options.Time = 4 * time.Minute
	r.host = api.Host{Tx: memory.Store(t).Begin(), WebGlobals: true}
	r.host.Log = func(_ slog.Level, tag, line string) {
		if tag == "app" {
			r.printed = append(r.printed, line)
		}
	}
	t.Cleanup(r.host.Tx.Release)
	t.Cleanup(r.apps.Close)
	return r
}

// run returns the result of a function's body as a text, or why it failed.
func (r *rig) run(topLevel, body string) string {
	source := module(topLevel + ";export const f = () => ({body: String((() => {" + body + "})())})")
	out := fixture.Must(r.apps.Call(r.t.Context(), r.endpoint, source, r.options, &api.Request{},
		&r.host))(r.t)
	switch {
	case out.Error == nil:
		return string(out.Body)
	case out.Error.Details == nil || out.Error.TimedOut:
		return out.Error.HTTPMessage
	}
	return out.Error.Details.Reason
}

// expect accepts the name of an exception without its message.
func (r *rig) expect(topLevel, body, want string) {
	r.t.Helper()
	if got := r.run(topLevel, body); got != want && !strings.HasPrefix(got, want+": ") {
		r.t.Errorf("%s\n got %.300s\nwant %s", body, got, want)
	}
}

func TestStandards(t *testing.T) {
	r := newRig(t)
	for _, c := range [][2]string{
		{`new URL("http://h/a^b")`, "http://h/a%5Eb"},
		{`new URL("data:a  #b")`, "data:a %20#b"},
		{`new URL("http://[[::1]]")`, "TypeError"},
		{`new URL("http://127.0.0.+1").host`, "127.0.0.+1"},
		{`new URL("http://+127.0.0.1")`, "TypeError"},
		{`new URL("http://a_b.bücher.de").host`, "a_b.xn--bcher-kva.de"},
		{`["1.2.3.4.xn--", "xn--é-", "aℵ"].some((host) => URL.canParse("http://" + host))`, "false"},
		{`new URL("#b", "a:/?")`, "a:/?#b"},
		{`new URL("http://h", "")`, "TypeError"},
		{`[URL.parse("x"), URL.parse("x", "a:/"), URL.canParse("x"), URL.canParse("a:")]`, ",a:/x,false,true"},
		{`JSON.stringify([new URL("a:b"), {...new URL("a:b")}])`, `["a:b",{}]`},
		{`(a = new URL("a:?x=1"), b = a.searchParams, b.append("z", 1), a.search = "y=2", [b, a])`, "y=2,a:?y=2"},
		{`[new URL("a:??x").searchParams, new URLSearchParams("é%ff")]`, "%3Fx=,%C3%A9%EF%BF%BD="},
		{`[new URLSearchParams({a: 1}), new URLSearchParams(new Map([[1, 2]]))]`, "a=1,1=2"},
		{`new URLSearchParams(["ab"])`, "TypeError"},
		{`(a = [], new URLSearchParams("x=1").forEach((v, k) => a.push(k, v)), a)`, "x,1"},
		{`[new TextEncoder(), crypto, new URLSearchParams().keys()]`, "[object TextEncoder],[object Crypto],[object URLSearchParams Iterator]"},
		{`new TextDecoder(" Latin1").decode(new Uint8Array([65, 0x80, 0x9f, 0xe9]))`, "A€Ÿé"},
		{`new TextDecoder("shift_jis")`, "RangeError"},
		{`new TextDecoder().decode("text")`, "TypeError"},
		{`(a = "€".repeat(1e5), new TextDecoder().decode(new TextEncoder().encode(a)) === a)`, "true"},
		{`(a = "\xff\0".repeat(1e4), atob(btoa(a)) === a)`, "true"},
		{`(a = new DOMException("m", "DataCloneError"), [structuredClone(a), a.code, a instanceof Error])`, "DataCloneError: m,25,true"},
		{`structuredClone(new URL("a:"))`, "DataCloneError"},
		{`structuredClone(new Error("m", {cause: [1]})).cause`, "1"},
		{`Object.keys(structuredClone(JSON.parse('{"__proto__": {}}')))`, "__proto__"},
		{`(a = new ArrayBuffer(2), [structuredClone(a, {transfer: [a]}).byteLength, a.detached])`, "2,true"},
		{`(a = new ArrayBuffer(2), structuredClone(a, {transfer: [a, a]}))`, "DataCloneError"},
		{`(a = structuredClone(new Int8Array(new ArrayBuffer(1, {maxByteLength: 4}))), a.buffer.resize(3), a.length)`, "3"},
		{`crypto.getRandomValues(new Uint8Array(65536)).length`, "65536"},
		{`crypto.getRandomValues(new Uint8Array(65537))`, "QuotaExceededError"},
		{`crypto.getRandomValues(new Float32Array(1))`, "TypeMismatchError"},
		{`(a = new BigUint64Array(3), crypto.getRandomValues(a.subarray(1, 2)), [...a].map(Boolean))`, "false,true,false"},
	} {
		r.expect("let a, b", "return "+c[0], c[1])
	}
}

func TestConsole(t *testing.T) {
	r := newRig(t)
	r.expect("", `const loop = {n: 1n, m: new Map([[1, 2]])}; loop.self = loop;
		console.debug("%s has %d%c", "Ann", 3.9, "red", loop); console.log();
		console.group("g"); console.count(); console.count(); console.groupEnd();
		console.assert(true); console.assert(false, "%o", [1]); console.table([{a: 1}, {b: 2}]);
		console.timeEnd("t"); console.time(); console.timeEnd(); console.trace("here")`, "undefined")
	want := regexp.QuoteMeta(`Ann has 3 {"n":"1n","m":[[1,2]],"self":"[Circular]"};g;  default: 1;`+
		"  default: 2;Assertion failed: [1];(index) | a | b\n0 | 1 | \n1 |  | 2;"+
		"Timer 't' does not exist;") + `default: \d+ms;Trace: here\n.*/m.js:5`
	if got := strings.Join(r.printed, ";"); !regexp.MustCompile(want).MatchString(got) {
		t.Error(got)
	}
}

// Endpoints with and without the globals may share a module, and a key for reuse.
func TestOnlyEndpointsThatAskHaveThem(t *testing.T) {
	const probe = `const names = Object.getOwnPropertyNames(globalThis);
		return [names.slice(names.indexOf("console")), typeof console.debug]`
	const released = "console,ccf,snp_attestation,concordat,"
	for _, key := range []*string{nil, new("key")} {
		r := newRig(t)
		r.endpoint.ReuseKey = key
		r.expect("", probe, released+"DOMException,TextDecoder,TextEncoder,URL,URLSearchParams,"+
			"atob,btoa,crypto,structuredClone,Intl,function")
		r.host.WebGlobals = false
		r.expect("", probe, released+"undefined")
	}
}

func TestAppsMayBringTheirOwn(t *testing.T) {
	r := newRig(t)
	for _, own := range []string{
		`globalThis.URL = 1`, `URL = 1`, `const URL = 1`, `(0, eval)("var URL = 1")`,
		`Object.defineProperty(globalThis, "URL", {value: 1})`,
		`delete globalThis.URL; globalThis.URL ??= 1`,
	} {
		r.expect(own, "return URL", "1")
	}
	r.expect(`URLSearchParams = 1; Object.freeze(globalThis)`,
		`return new URL("a:?b").searchParams`, "b=")
}

func TestNothingRemainsForTheNextRequest(t *testing.T) {
	for _, topLevel := range []string{"", "URL; console"} {
		r := newRig(t)
		for range 2 {
			r.expect(topLevel, `console.count(); console.group(); return URL.n = (URL.n ?? 0) + 1`, "1")
		}
		if got := fmt.Sprint(r.printed); got != "[default: 1 default: 1]" {
			t.Error(got)
		}
	}
	r := newRig(t)
	uuid := regexp.MustCompile(`^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$`)
	draw := func() string { return r.run("const id = crypto.randomUUID()", "return id") }
	if first, second := draw(), draw(); first == second || !uuid.MatchString(first) {
		t.Error(first, second)
	}
}

func TestLimits(t *testing.T) {
	r := newRig(t)
	r.expect("", `return new URL("a:/".padEnd(16384, "b")).href.length`, "16384")
	r.expect("", `return new URL("a:?".padEnd(1 << 20, "b")).href.length`, "1048576")
	r.expect("", `return new URL("data:,".padEnd(20000, "b")).href.length`, "20000")
	for _, long := range []string{
		`new URL("a:/".padEnd(16385, "b"))`, `new URL("a:?".padEnd(1048577, "b"))`,
		`new URL("data:\t".padEnd(20000, "/"))`, `new URL("b", "a:".padEnd(20000, "/"))`,
		`new URL("a:/").pathname = "?".padEnd(20000, "/")`,
	} {
		r.expect("", long, "RangeError")
	}
	r.expect("", `let a = []; for (let n = 0; n < 1e4; n++) a = [a]; structuredClone(a)`,
		"InternalError: stack overflow")
	r.options.HeapBytes = 4 << 20
	for _, large := range []string{
		`new TextEncoder().encode("é".repeat(2e6))`, `structuredClone(new Uint8Array(3e6))`,
		`new TextDecoder().decode(new Uint8Array(2e6).fill(255))`,
	} {
		r.expect("", large, "InternalError: out of memory")
	}
	r.options.Time = 20 * time.Millisecond
	for _, slow := range []string{
		`new URL("a:".padEnd(9000, "/"))`, `console.log({toJSON() { for (;;); }})`,
	} {
		r.expect("", `for (;;) try { `+slow+` } catch {}`, "Operation took too long to complete.")
	}
}

// A global that the text names is in the baseline. Its code then runs in no request, so it does not
// meet what a request has broken.
func TestNamedGlobalsLoadOnce(t *testing.T) {
	const breaks = `Object.getOwnPropertyNames = () => { throw new Error("loading") };`
	r := newRig(t)
	for range 2 {
		r.expect("", breaks+`return new URL("a:b").href`, "a:b")
	}
	r.expect("", breaks+`return new globalThis["U" + "RL"]("a:b").href`, "Error: loading")
	// If the top level has broken it, only its use fails.
	r.expect(breaks, `return false && URL`, "false")
	r.expect(breaks, `return URL`, "Error: loading")
}

// A global's code loads in the middle of a script, so it may meet a limit at any point.
func TestLoadingAtTheLimits(t *testing.T) {
	const use = `const g = (a, b) => globalThis[a + b]; // no name stands in the text
		return new (g("U", "RL"))("a:?b").searchParams + g("structured", "Clone")(g("bt", "oa")("c"))`
	r := newRig(t)
	r.expect(`function dive() { try { return dive() } catch { `+use+` } }`, "return dive()", "b=Yw==")
	outcomes := map[string]bool{}
	r.options.HeapBytes = 128 << 10
	for ; r.options.HeapBytes < 768<<10; r.options.HeapBytes += 2048 {
		outcomes[r.run("", use)] = true
	}
	if len(outcomes) != 2 || !outcomes["b=Yw=="] || !outcomes["InternalError: out of memory"] {
		t.Error(outcomes)
	}
}

func FuzzURL(f *testing.F) {
	f.Add("../a?b#c", "https://u:p@bücher.example:1/x/y", "[::1]:2")
	f.Add("/c|", "file://0x7f.1", "file")
	f.Fuzz(func(t *testing.T, input, base, value string) {
		u, err := whatwg.ParseURL(input, base)
		if err != nil || len(u[0]) > 4<<10 {
			return
		}
		for part := range strings.FieldsSeq("protocol password host hostname port pathname search hash") {
			if _, err := whatwg.SetURLPart(u[0], part, value); err == whatwg.ErrInvalidURL {
				t.Fatalf("%q does not parse again", u[0])
			}
		}
	})
}

func FuzzDecodeUTF8(f *testing.F) {
	f.Add([]byte("a\xf0\x9f"), []byte("\x98\x80\xed\xa0"))
	f.Fuzz(func(t *testing.T, head, tail []byte) {
		data := []byte(string(head) + string(tail))
		whole, _, valid := whatwg.DecodeUTF8(data, true)
		first, read, _ := whatwg.DecodeUTF8(head, false)
		second, _, _ := whatwg.DecodeUTF8(data[read:], true)
		if string(first)+string(second) != string(whole) || valid != utf8.Valid(data) {
			t.Errorf("%q in parts: %q %q", whole, first, second)
		}
	})
}

func BenchmarkRequest(b *testing.B) {
	for _, c := range [][2]string{{"off", ""}, {"unused", ""}, {"URL", `new URL("https://a.example")`}} {
		b.Run(c[0], func(b *testing.B) {
			r := newRig(b)
			r.host.WebGlobals = c[0] != "off"
			for b.Loop() {
				r.run("", c[1])
			}
		})
	}
}
