package api_test

import (
	"fmt"
	"testing"

	"concordat/js-apps/api"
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
