package api

import (
	"context"
	"testing"

	"concordat/js-apps/api/internal/codecache"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// Interpreters reuse modules that governance compiled as a check. A module that differs by a byte
// is compiled again.
func TestGovernanceBytecodeIsReused(t *testing.T) {
	emptyCache(t)
	source := []byte("export function f() { return { body: 1 } }")
	made := fixture.Must(Compile(context.Background(),
		map[string][]byte{"/m.js": source}, DefaultLimits))(t)["/m.js"]
	for _, c := range []struct {
		text string
		same bool
	}{{string(source), true}, {"export function f() { return { body: 2 } }", false}} {
		cache := moduleLoader{codeCache: newCodeCache(), modules: Sources{"/m.js": c.text}.Module}
		code, ok := cache.Get("/m.js")
		if ok != c.same || ok && &code[0] != &made[0] {
			t.Errorf("%q: found %v", c.text, ok)
		}
	}
	apps := NewTestApps(t)
	host := &Host{Tx: kv.NewMemory().Begin()}
	changed := Sources{"/m.js": "export function f() { return { body: 2 } }"}
	out, err := apps.Call(context.Background(), F, changed,
		DefaultOptions(), &Request{}, host)
	if err != nil || string(out.Body) != "2" {
		t.Errorf("%+v %v: the code of another source was run", out, err)
	}
	if _, ok := compiledModules.NewReader(changed.Module).Get("/m.js"); ok {
		t.Error("what a request compiled is offered to other applications")
	}
}

// A module that a handler imports is compiled once for all requests, but not by that interpreter.
func TestInterpreterThatRanAScriptSharesNoCode(t *testing.T) {
	emptyCache(t)
	apps, host := NewTestApps(t), &Host{Tx: EmptyTx(t)}
	app := Sources{
		"/m.js": `export async function f(r) {
			return { body: await import(r.query).then(m => m.text, () => "refused") } }`,
		"/late.js": `export { text } from "./text.js"`, "/text.js": `export const text = "late"`,
		"/broken.js": "let",
	}
	for name, want := range map[string]string{
		"/late.js": "late", "/broken.js": "refused", "/missing.js": "refused",
	} {
		out := fixture.Must(apps.Call(t.Context(), Endpoint{Module: "/m.js", Function: "f", Await: true},
			app, DefaultOptions(), &Request{Query: name}, host))(t)
		fixture.Equal(t, string(out.Body), want, name)
	}
	g := apps.mu.generations[0]
	fixture.Equal(t, g.code.moduleCount(), 3, "compiled modules")
	yieldingLoader{g.idle[newImageKey("/m.js", host)][0].it}.Put("/broken.js", []byte("forged"))
	fixture.Equal(t, g.code.moduleCount(), 3, "compiled modules after an offer of the interpreter")
}

// TestCompileCheckUsesCodeCache: the check reuses them too, for example when a vote runs
// again after a conflict.
func TestCompileCheckUsesCodeCache(t *testing.T) {
	emptyCache(t)
	sources := map[string][]byte{
		"/a.js": []byte("import { b } from './b.js'; export const a = b"),
		"/b.js": []byte("export const b = 1"),
	}
	first := fixture.Must(Compile(t.Context(), sources, DefaultLimits))(t)
	second := fixture.Must(Compile(t.Context(), sources, DefaultLimits))(t)
	for name := range sources {
		if &first[name][0] != &second[name][0] {
			t.Errorf("%s was compiled again", name)
		}
	}
	delete(sources, "/b.js")
	if _, err := Compile(t.Context(), sources, DefaultLimits); err == nil {
		t.Error("a module that compiled before is not asked for its imports")
	}
}

func emptyCache(t *testing.T) {
	before := compiledModules
	t.Cleanup(func() { compiledModules = before })
	compiledModules = codecache.New(1 << 20)
}
