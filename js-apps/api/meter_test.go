package api_test

import (
	"fmt"
	"testing"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// callMetered calls a module's function f within so many bytes, and returns the most that it was
// granted.
func callMetered(t *testing.T, apps *api.Apps, s script, reuse *string, limit int64) (int64,
	*api.Response, error) {
	tx := kv.NewMemory().Begin()
	defer tx.Release()
	var granted int64
	h := &api.Host{Tx: tx, Meter: func(bytes int64) bool {
		if bytes <= limit {
			granted = bytes
		}
		return bytes <= limit
	}}
	r, err := apps.Call(t.Context(), api.Endpoint{Module: "/m.js", Function: "f", ReuseKey: reuse},
		s, api.DefaultOptions(), &api.Request{}, h)
	return granted, r, err
}

func TestTheMeterSeesAllMemoryOfACall(t *testing.T) {
	const limit = 16 << 20
	for name, body := range map[string]string{
		"heap":      `const a = []; for (let i = 0; i < 400; i++) a.push(new Uint8Array(1e5))`,
		"caught":    `try { new Uint8Array(4e7) } catch {}`,
		"stack":     `const down = n => n && down(n - 1) + 1; down(4000)`,
		"writes":    `const v = new ArrayBuffer(1e6); for (let i = 0; i < 40; i++) ccf.kv.m.set(new ArrayBuffer(1), v)`,
		"deletes":   `const k = new ArrayBuffer(1e6); for (let i = 0; i < 40; i++) ccf.kv.m.delete(k)`,
		"visits":    `const t = ccf.kv.m; let depth = 0; for (let i = 0; i < 5000; i++) t.set(Int32Array.of(i).buffer, new ArrayBuffer(1)); const visit = () => { if (depth++ < 80) t.forEach(visit); throw 0 }; try { visit() } catch {}`,
		"bytes":     `return {body: new Uint8Array(1e7)}`,
		"text":      `return {body: "x".repeat(1e7)}`,
		"JSON":      `return {body: Array(40).fill("x".repeat(1e6))}`,
		"headers":   `const v = "x".repeat(1e6), headers = {}; for (let i = 0; i < 40; i++) headers["h" + i] = v; return {headers}`,
		"top level": `big.length; return {} }; const big = new Uint8Array(4e7); function g() {`,
	} {
		for _, reuse := range []*string{nil, new("key")} {
			apps := api.NewApps()
			s := script("export function f() {" + body + "; return {} }")
			for range 2 { // with a new interpreter, and after a call that had all it needed
				_, _, err := callMetered(t, apps, s, reuse, limit)
				fixture.Fails(t, err, runtime.ErrOverBudget, name)
				granted, r, err := callMetered(t, apps, s, reuse, 1<<30)
				fixture.Check(t, err, name)
				if r.Error != nil || granted <= limit {
					t.Errorf("%s: %d bytes, %+v", name, granted, r.Error)
				}
			}
			apps.Close()
		}
	}
}

func TestIdleInterpretersStayWithinTheirMemory(t *testing.T) {
	const counter = script(`const kept = new Uint8Array(14e6); let calls = 0;
		export function f() { return {body: ++calls} }`)
	apps := api.NewApps()
	defer apps.Close()
	apps.MaxIdleBytes = 40 << 20 // two of them, in each form of the engine
	for _, step := range []struct{ key, calls string }{
		{"a", "1"}, {"b", "1"}, {"a", "2"}, {"c", "1"}, {"a", "3"}, {"b", "1"},
	} {
		_, r, err := callMetered(t, apps, counter, &step.key, 1<<30)
		fixture.Check(t, err)
		fixture.Equal(t, string(r.Body), step.calls, step)
	}
	apps.MaxIdleBytes = 1
	for range 2 {
		_, _, err := callMetered(t, apps, counter, nil, 1<<30)
		fixture.Check(t, err)
		fixture.Equal(t, apps.Idle(), 1, "the last one stays")
	}
}

func TestTheMeterSeesTheLastOperationOnATable(t *testing.T) {
	const limit = 16 << 20
	store := memory.Store(t)
	fill := store.Begin()
	for n := range 40_000 {
		fill.Map("m").Put(fmt.Appendf(nil, "%01000d", n), nil)
	}
	memory.Append(store, fill)
	fill.Release()
	for name, body := range map[string]string{
		"clear": `ccf.kv.m.clear()`,
		"set":   `const v = new ArrayBuffer(1e7); ccf.kv.m.set(v, v)`,
	} {
		apps, tx := api.NewApps(), store.Begin()
		h := &api.Host{Tx: tx, Meter: func(bytes int64) bool { return bytes <= limit }}
		r, err := apps.Call(t.Context(), api.Endpoint{Module: "/m.js", Function: "f"},
			script("export function f() {"+body+"; return {} }"), api.DefaultOptions(),
			&api.Request{}, h)
		if tx.Bytes() > limit && err == nil && r.Error == nil {
			t.Errorf("%s: the call succeeded with %d MiB of writes, within a meter of %d",
				name, tx.Bytes()>>20, limit>>20)
		}
		tx.Release()
		apps.Close()
	}
}

// A visit of a table holds its memory only while it lasts.
func TestVisitsInTurnDoNotAddUp(t *testing.T) {
	s := script(`export function f() { for (let i = 0; i < 5000; i++) ccf.kv.m.forEach(() => {}); return {} }`)
	_, r, err := callMetered(t, api.NewTestApps(t), s, nil, 16<<20)
	fixture.Check(t, err)
	fixture.Equal(t, r.Error, nil)
}
