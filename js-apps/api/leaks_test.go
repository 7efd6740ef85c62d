//go:build integration

package api_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// residentPages returns the memory of the process in pages, without Go's garbage. It is 0 where the
// system does not report it.
func residentPages() int {
	debug.FreeOSMemory()
	raw, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	var size, rss int
	fmt.Fscan(bytes.NewReader(raw), &size, &rss)
	return rss
}

// Requests of every kind leave no memory in use.
func TestNothingLeaks(t *testing.T) {
	if residentPages() == 0 {
		fixture.Missing(t, "/proc")
	}
	store := kv.NewMemory()
	apps := api.NewTestApps(t)
	app := sources{
		"/pure.js":   `export const f = () => { const a = []; for (let i = 0; i < 1e4; i++) a.push({ i }); return { body: a.length } }`,
		"/impure.js": `const s = Math.random(); export const f = () => ({ body: new ArrayBuffer(1 << 20) })`,
		"/bad.js":    `export const f = () => { const a = []; for (;;) a.push(new ArrayBuffer(1 << 16)) }`,
		"/deep.js":   `export const f = () => { (function f() { f() })() }`,
		"/broken.js": `import "./no.js"; export const f = 1`,
	}
	o := api.DefaultOptions()
	o.HeapBytes = 4 << 20
	round := func(n int) {
		for range n {
			for module := range app {
				tx := store.Begin()
				_, err := apps.Call(context.Background(),
					api.Endpoint{Module: module, Function: "f"}, app, o,
					&api.Request{}, &api.Host{Tx: tx})
				tx.Release()
				fixture.Check(t, err)
			}
		}
	}
	round(10)
	before := residentPages()
	round(40)
	const allowed = 8 << 20 / 4096
	if grown := residentPages() - before; grown > allowed {
		t.Errorf("40 rounds took %d pages", grown)
	}
}

// The process gets back the memory of greedy scripts.
func TestScriptMemoryIsReleased(t *testing.T) {
	scripts := api.NewScriptsWithin(api.Limits{
		HeapBytes: 100 << 20, StackBytes: 1 << 20, Time: 5 * time.Second,
	})
	store := govStore(t)
	if residentPages() == 0 {
		fixture.Missing(t, "/proc")
	}
	settled := func() int {
		runtime.GC()
		debug.FreeOSMemory()
		return residentPages()
	}
	before := settled()
	for i := range 20 {
		tx := store.Begin()
		source := fmt.Sprintf("const held = []; export function f() { for (;;) held.push(new ArrayBuffer(1 << 20)) } // %d", i)
		if _, err := scripts.Run(context.Background(),
			api.Script{Name: "s.js", Source: source, Export: "f"}, nil,
			&api.Host{Tx: tx, Access: api.GovRO}, api.Limits{}); err == nil {
			t.Error("there was memory for everything")
		}
		tx.Release()
	}
	scripts.Close()
	const allowed = 16 << 20 / 4096
	if grown := settled() - before; grown > allowed {
		t.Errorf("twenty scripts that took 100 MiB each left %d pages", grown)
	}
}
