package api_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func TestCompileNamesTheModuleThatDoesNotCompile(t *testing.T) {
	valid := []byte("import { x } from './lib/x.js';\nexport function f() { return x; }\n")
	lib := []byte("export const x = 1;\n")
	code, err := api.Compile(context.Background(),
		map[string][]byte{"/m.js": valid, "/lib/x.js": lib}, api.DefaultLimits)
	if err != nil || len(code) != 2 || len(code["/m.js"]) == 0 || len(code["/lib/x.js"]) == 0 {
		t.Fatalf("%v, %v", code, err)
	}
	for want, modules := range map[string]map[string][]byte{
		"module '/m.js' does not compile: it imports, directly or not, '/lib/x.js', which is not there": {"/m.js": valid},
		// The error names the faulty module, not the first one that imports it.
		"module '/z.js' does not compile: SyntaxError: ": {
			"/m.js": []byte("import './z.js'"), "/z.js": []byte("let"),
		},
		"module '/b.js' does not compile: SyntaxError: ": {
			"/a.js": lib, "/b.js": []byte("export function f( {"),
		},
	} {
		fixture.Fails(t, fixture.Err(api.Compile(context.Background(), modules, api.DefaultLimits)),
			want)
	}
}

// The error has line and column, as stack traces do.
func TestCompileErrorHasPosition(t *testing.T) {
	_, err := api.Compile(context.Background(),
		map[string][]byte{"/b.js": []byte("export function g() {}\nexport function f( {")},
		api.DefaultLimits)
	fixture.Fails(t, err, " at /b.js:2:")
}

// halfLoaded imports a module that throws while it loads, like packages made for browsers.
var halfLoaded = sources{
	"/m.js":   `import { decoder } from "./lib.js"; const d = decoder; export function f() { return { body: d } } export function g() { return { body: "g" } }`,
	"/lib.js": `export const decoder = new TextDecoder("secret");`,
}

// The handler is still called and fails because of the missing initialisation. The log has the
// reason.
func TestThrowingTopLevelIsLogged(t *testing.T) {
	for _, details := range []bool{false, true} {
		apps := api.NewApps()
		defer apps.Close()
		o := api.DefaultOptions()
		o.LogDetails = details
		var lines []string
		host := &api.Host{Tx: kv.NewMemory().Begin(),
			Log: func(level slog.Level, tag, msg string) {
				if level == slog.LevelWarn {
					lines = append(lines, tag+" "+msg)
				}
			}}
		out, err := apps.Call(context.Background(), api.Endpoint{Module: "/m.js", Function: "g"},
			halfLoaded, o, &api.Request{}, host)
		if err != nil || out.Error != nil || string(out.Body) != "g" {
			t.Fatalf("%+v %v: a function that needs nothing of it", out, err)
		}
		out, err = apps.Call(context.Background(), api.F,
			halfLoaded, o, &api.Request{}, host)
		if err != nil || out.Error == nil ||
			!strings.Contains(out.Error.Details.Reason, "d is not initialized") {
			t.Fatalf("%+v %v", out, err)
		}
		text := strings.Join(lines, "\n")
		if len(lines) != 1 || !strings.Contains(text, "js the top level of /m.js") ||
			strings.Contains(text, "'TextDecoder' is not defined") != details {
			t.Errorf("with details %v, once for an interpreter: %q", details, lines)
		}
	}
}

// A caller that is gone while a top level runs ends it there. The next caller finds all of it done,
// and no answer of the half.
func TestCancelLeavesNothingHalfLoaded(t *testing.T) {
	tx := api.EmptyTx(t)
	gone, leave := context.WithCancel(t.Context())
	leave()
	const source = "export let done = 'half'; for (let i = 0; i < 1e5; i++); done = 'all'; export function vote() { return done }"

	scripts := api.NewTestScripts(t)
	for name, about := range map[string]*ledger.Digest{"constitution": nil, "ballot": {1}} {
		s := api.Script{Name: name, Source: source, Export: "vote", ArgsDigest: about}
		h := &api.Host{Tx: tx, Access: api.GovRO}
		if v, err := scripts.Run(gone, s, nil, h, api.DefaultLimits); !errors.Is(err,
			context.Canceled) {
			t.Errorf("%s: whoever is gone got %+v, %v", name, v, err)
		}
		if v, err := scripts.Run(t.Context(), s, nil, h, api.DefaultLimits); err != nil ||
			v.Text != "all" {
			t.Errorf("%s: the next caller got %q, %v", name, v.Text, err)
		}
	}

	apps := api.NewTestApps(t)
	app, e := sources{
		"/n.js": source,
		"/m.js": "import { done } from './n.js'; export const f = () => ({ body: done })",
	}, api.F
	for name, key := range map[string]*string{"fresh": nil, "reused": new(string)} {
		e.ReuseKey = key
		h := &api.Host{Tx: tx}
		if out, err := apps.Call(gone, e, app, api.DefaultOptions(), &api.Request{},
			h); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: whoever is gone got %+v, %v", name, out, err)
		}
		out, err := apps.Call(t.Context(), e, app, api.DefaultOptions(), &api.Request{}, h)
		if err != nil || string(out.Body) != "all" {
			t.Errorf("%s: the next caller got %+v, %v", name, out, err)
		}
		apps.Flush()
	}
}
