package api_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime/memimage"
	"concordat/ledger/kv"
)

// Turns on the watching of writes, as in nodes. The tests of package runtime copy all memory, as in
// enclaves.
func TestMain(m *testing.M) {
	// A script's time is real time, and a busy machine can use it up. So only a script that
	// is meant to run out of time gets a short limit.
	api.DefaultLimits.Time = time.Minute
	if err := memimage.WatchWrites(); err != nil {
		fmt.Println("everything is copied:", err)
	}
	os.Exit(m.Run())
}

// largeApp has modules of this total size. Its main module imports all of them.
func largeApp(bytes int, main string) sources {
	const modules = 200
	app := sources{}
	for n := range modules {
		var b strings.Builder
		for k := 0; b.Len() < bytes/modules; k++ {
			fmt.Fprintf(&b,
				"export function part%d(value) {\n  const list = [];\n  for (const item of value.items ?? []) {\n"+
					"    if (item.id > %d && typeof item.name === \"string\") list.push({ ...item, name: item.name.trim() });\n  }\n"+
					"  return list.length > 0 ? list : value;\n}\n", k, n)
		}
		app[fmt.Sprintf("/m%d.js", n)] = b.String()
		main += fmt.Sprintf("\nimport { part0 as f%d } from \"./m%d.js\";", n, n)
	}
	app["/main.js"] = main
	return app
}

// However much a call changed in a large application, the next one finds it as loaded.
func TestLargeApplicationStartsAfresh(t *testing.T) {
	app := largeApp(1<<20, `
let calls = 0;
const table = [];
for (let i = 0; i < 2e5; i++) table.push({ i });
const seen = () => [calls, globalThis.left, f7.left, table[0].i, table[99999].i, table.length, Array.prototype.left].join();
export function look() { return { body: seen() } }
export function little() { calls++; globalThis.left = "secret"; f7.left = 1; table[99999].i = "secret"; return look() }
export function much() {
  for (const row of table) row.i = "secret";
  table.length = 5;
  Array.prototype.left = "secret";
  return little();
}
export function forever() { little(); for (;;) table.push({}) }
export function full() { for (;;) little(), table.push(new ArrayBuffer(1 << 20)) }`)
	apps := api.NewTestApps(t)
	store := kv.NewMemory()
	o := api.DefaultOptions()
	o.Time /= 10
	const pristine = "0,,,0,99999,200000,"
	for _, f := range []string{
		"little", "look", "much", "little", "little", "forever", "look", "full", "much",
	} {
		for _, function := range []string{f, "look"} {
			tx := store.Begin()
			out, err := apps.Call(t.Context(), api.Endpoint{Module: "/main.js", Function: function},
				app, o, &api.Request{}, &api.Host{Tx: tx})
			tx.Release()
			if err != nil {
				t.Fatal(err)
			}
			if function == "look" && string(out.Body) != pristine {
				t.Fatalf("after %s the application is %q (%+v), want %q", f, out.Body,
					out.Error, pristine)
			}
		}
	}
}

func benchmarkLarge(b *testing.B, bytes int) {
	app := largeApp(bytes,
		`export function big(request) { return { body: f100({ path: request.path }) } }`)
	benchmarkCall(b, app, api.Endpoint{
		Module: "/main.js", Function: "big", Method: "POST", Route: "/app/big",
	}, putRequest())
}

// The cost of a call depends on the memory that it changes, not on the size of the application.
func BenchmarkCallOf10KB(b *testing.B) { benchmarkLarge(b, 10<<10) }
func BenchmarkCallOf1MB(b *testing.B)  { benchmarkLarge(b, 1<<20) }
func BenchmarkCallOf7MB(b *testing.B)  { benchmarkLarge(b, 7<<20) }

// A top level that had too little memory ends there. Once the service allows more, all of it runs,
// without another deployment.
func TestHigherLimitsReloadApplication(t *testing.T) {
	const source = "let done = 'half'; [new Uint8Array(1 << 27)].pop(); done = 'all'; export function f() { return { body: done } } export function vote() { return done }"
	tx := api.EmptyTx(t)
	apps, scripts := api.NewTestApps(t), api.NewTestScripts(t)
	for _, c := range []struct {
		heap uint64
		want string
	}{{0, "half"}, {1 << 28, "all"}, {0, "half"}} {
		o := api.DefaultOptions()
		o.HeapBytes = max(o.HeapBytes, c.heap)
		for name, key := range map[string]*string{"fresh": nil, "reused": new(string)} {
			out, err := apps.Call(t.Context(), api.Endpoint{
				Module: "/m.js", Function: "f", ReuseKey: key,
			}, sources{"/m.js": source}, o, &api.Request{}, &api.Host{Tx: tx})
			if err != nil || string(out.Body) != c.want {
				t.Errorf("%s, with %d bytes: %q, %+v, %v", name, o.HeapBytes,
					out.Body, out.Error, err)
			}
		}
		v, err := scripts.Run(t.Context(), api.Script{
			Name: "constitution", Source: source, Export: "vote",
		}, nil, &api.Host{Tx: tx, Access: api.GovRO}, o.Limits)
		if err != nil || v.Text != c.want {
			t.Errorf("constitution, with %d bytes: %q, %v", o.HeapBytes, v.Text, err)
		}
	}
}
