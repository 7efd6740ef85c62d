package api_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// awaitScript has a handler for each way in which a promise can end, or not end.
const awaitScript = `
let count = 0;
const t = ccf.kv["t"];
const later = (v) => Promise.resolve(v);
export async function value(r) { const x = await later(20); count++; return { statusCode: 200 + (await later(x)) / 20, body: [count, r.body.text()] } }
export async function writes() { t.set(ccf.strToBuf("before"), ccf.strToBuf("1")); await later(); t.set(ccf.strToBuf("after"), ccf.strToBuf("1")); return { body: "ok" } }
export async function throws() { await later(); throw new TypeError("after a while") }
export function rejects() { return Promise.reject({ plain: 1 }) }
export async function throwsAtOnce() { throw new RangeError("at once") }
export function never() { return new Promise(() => {}) }
export async function loops() { await later(); for (;;); }
export async function loopsAtOnce() { for (;;); }
export async function caught() { try { await later(); for (;;); } catch { return { body: "caught" } } finally { count = 99 } }
export async function floods() { for (;;) await 0 }
export function chain() { const f = () => Promise.resolve().then(f); return f() }
export async function fills() { const a = []; for (;;) { a.push(new ArrayBuffer(1 << 16)); await 0 } }
export async function deep() { await 0; const f = () => f(); return f() }
export async function reserved() { await later(); try { ccf.kv["ccf.x"] } catch {} return { body: "went on" } }
export function queues() { later().then(() => { count = 50; t.set(ccf.strToBuf("stray"), ccf.strToBuf("1")) }); return { body: count } }
export async function imports() { const m = await import("./other.js"); return { body: m.name } }
export async function importsNothing() { await import("./missing.js"); return { body: "" } }
export async function noResponse() { await later(); return 7 }
export async function generator() { async function* g() { yield 1; yield await later(2) } let s = 0; for await (const x of g()) s += x; return { body: s } }
export function thenable() { return { then(f) { f({ body: "thenable" }) }, body: "plain" } }
export function leftover() { const slow = async () => { for (let n = 0; n < 50; n++) await 0; count = 70 }; slow(); return later({ body: count }) }
export function read() { return { body: [count, t.has(ccf.strToBuf("stray"))] } }
`

var awaitApp = sources{
	"/m.js": awaitScript, "/other.js": `export const name = "other"`,
}

// awaitRig calls handlers of awaitScript and keeps the writes of 2xx answers.
type awaitRig struct {
	t     *testing.T
	apps  *api.Apps
	store *kv.Store
	opts  api.Options
	reuse string
}

func newAwaitRig(t *testing.T) *awaitRig {
	r := &awaitRig{t: t, apps: api.NewApps(), store: kv.NewMemory(), opts: api.DefaultOptions()}
	r.opts.HeapBytes = 8 << 20
	t.Cleanup(r.apps.Close)
	return r
}

// call returns "status body", or the failure, and the written keys.
func (r *awaitRig) call(function string, await bool) (answer, wrote string) {
	r.t.Helper()
	tx := r.store.Begin()
	defer tx.Release()
	e := api.Endpoint{Module: "/m.js", Function: function, Await: await}
	if r.reuse != "" {
		e.ReuseKey = &r.reuse
	}
	start := fixture.CPU()
	out := fixture.Must(r.apps.Call(context.Background(), e, awaitApp, r.opts,
		&api.Request{Body: []byte("hi")}, &api.Host{Tx: tx}))(r.t)
	if d := fixture.CPU() - start; d > 10*time.Second {
		r.t.Errorf("%s took %v", function, d)
	}
	tx.Map("t").ForEach(func(k, _ []byte) bool { wrote += string(k) + " "; return true })
	if out.Error == nil {
		return strings.TrimSpace(fmt.Sprint(out.Status, " ", string(out.Body))), wrote
	}
	answer = out.Error.HTTPMessage
	if out.Error.Details != nil {
		answer += " / " + out.Error.Details.Reason
	}
	return answer, wrote
}

const (
	thrown   = "Exception thrown while executing. / "
	tookLong = "Operation took too long to complete. / InternalError: interrupted"
)

func TestAwaitedPromises(t *testing.T) {
	r := newAwaitRig(t)
	const pristine = `200 [0,false]`
	for _, c := range []struct{ function, want string }{
		{"value", `201 [1,"hi"]`},
		{"writes", "200 ok"},
		{"throws", thrown + "TypeError: after a while"},
		{"rejects", thrown + `{"plain":1}`},
		{"throwsAtOnce", thrown + "RangeError: at once"},
		{"never", "The promise that the endpoint function returned can never be settled: there is nothing left to run."},
		{"loops", tookLong}, {"loopsAtOnce", tookLong}, {"caught", tookLong}, {"floods", tookLong},
		{"fills", thrown + "InternalError: out of memory"},
		{"deep", thrown + "InternalError: stack overflow"},
		{"reserved", "Map name 'ccf.x' includes disallowed reserved prefix 'ccf.'"},
		{"queues", "200 0"},
		{"imports", "200 other"},
		{"importsNothing", thrown + "null"},
		{"noResponse", "Invalid endpoint function return value (not an object)."},
		{"generator", "200 3"},
		{"thenable", "200 plain"},
		{"leftover", "200 0"},
	} {
		if c.want == tookLong {
			r.opts.Time = 150 * time.Millisecond
		}
		got, wrote := r.call(c.function, true)
		r.opts.Time = api.DefaultLimits.Time
		fixture.Equal(t, got, c.want, c.function)
		fixture.Equal(t, wrote, map[string]string{"writes": "after before "}[c.function],
			c.function, "wrote")
		if got, _ := r.call("read", false); got != pristine {
			t.Errorf("after %s: %s, want %s", c.function, got, pristine)
		}
	}
}

// Each promise waits for the next, so that memory and time are used up together. Only memory has a
// limit here, which is reached at several places in the engine. The engine drops a promise when it
// has no memory for the job that would settle it.
func TestAChainOfPromisesEnds(t *testing.T) {
	r := newAwaitRig(t)
	for more := range uint64(8) {
		r.opts.HeapBytes = 4<<20 + 1000*more
		if got, _ := r.call("chain", true); got != thrown+"InternalError: out of memory" {
			t.Errorf("with %d bytes: %s", r.opts.HeapBytes, got)
		}
	}
	if got, _ := r.call("read", false); got != "200 [0,false]" {
		t.Errorf("afterwards: %s", got)
	}
}

// CCF never runs a job, and answers 200 without a body.
func TestPromisesAreNotAwaitedUnlessDeclared(t *testing.T) {
	r := newAwaitRig(t)
	for _, function := range []string{
		"value", "throws", "rejects", "throwsAtOnce", "never", "loops",
		"imports", "floods", "chain",
	} {
		if got, wrote := r.call(function, false); got != "200" || wrote != "" {
			t.Errorf("%s: %q, wrote %q", function, got, wrote)
		}
	}
	if got, wrote := r.call("writes", false); got != "200" || wrote != "before " {
		t.Errorf("writes: %q, wrote %q", got, wrote)
	}
	r.opts.Time = 150 * time.Millisecond
	if got, _ := r.call("loopsAtOnce", false); !strings.HasPrefix(got, "Operation took too long") {
		t.Errorf("an async function that loops at once: %q", got)
	}
}

// No job of one request runs in another, on its tables, even in a reused interpreter.
func TestJobsOfEarlierRequests(t *testing.T) {
	r := newAwaitRig(t)
	r.reuse = "k"
	want := func(function string, await bool, answer string) {
		t.Helper()
		if got, wrote := r.call(function, await); got != answer || wrote != "" {
			t.Errorf("%s: %q, wrote %q; want %q", function, got, wrote, answer)
		}
	}
	want("value", true, `201 [1,"hi"]`)
	want("value", true, `201 [2,"hi"]`) // the interpreter is kept
	want("queues", false, "200 2")
	want("read", false, "200 [2,false]")
	want("value", true, `201 [1,"hi"]`) // and was dropped because of the waiting job
	want("leftover", true, "200 1")
	want("read", true, "200 [0,false]") // the leftover job may not run here
}
