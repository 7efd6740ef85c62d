package js

import (
	"fmt"
	"slices"
	"testing"

	"concordat/js-apps/api"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// throwingApp is the third line of a handler's module.
type throwingApp string

func (a throwingApp) Version() string { return string(a) }

func (a throwingApp) Module(name string) ([]byte, bool) {
	source, ok := map[string]string{
		"/m.js": "import {Own, Bare, fail} from './lib.js'\nexport function f() {\n" + string(a) + "\n}",
		"/lib.js": `export class Own extends Error { constructor(m) { super(m) } }
export function fail() { throw new RangeError("secret") }
export class Bare extends Own {}`,
	}[name]
	return []byte(source), ok
}

func TestFailuresAreLocatedWithoutTheScriptsTexts(t *testing.T) {
	apps, tx := api.NewApps(), memory.Store(t).Begin()
	defer apps.Close()
	defer tx.Release()
	const changed = `throw Object.assign(new Error(), `
	for app, want := range map[throwingApp]string{
		`null.secret`:                   "TypeError /m.js:3",
		`fail()`:                        "RangeError /lib.js:2",
		`JSON.parse("secret")`:          "SyntaxError /m.js:3",
		`throw new Own("secret")`:       "Own /m.js:3",
		`throw new Bare("secret")`:      "Bare /m.js:3",
		`throw "secret"`:                "ThrownValue /m.js:0",
		`return {statusCode: "secret"}`: "InvalidResponse /m.js:0",
		`return {body: {toJSON: fail}}`: "RangeError /lib.js:2",

		changed + `{name: "secret", constructor: {name: "secret"}})`: "Error /m.js:3",
		changed + `{stack: " at f (/secret.js:1:1)"})`:               "Error /m.js:0",
		changed + `{stack: " at f (/m.js:4711:1)"})`:                 "Error /m.js:0",

		`throw new ({["secret"]: class extends Error {}}).secret()`:            "Error /m.js:3",
		`throw Object.defineProperty(new Error(), "constructor", {get: fail})`: "Error /m.js:3",
	} {
		r := fixture.Must(apps.Call(t.Context(), api.Endpoint{Module: "/m.js", Function: "f"}, app,
			api.DefaultOptions(), &api.Request{}, &api.Host{Tx: tx}))(t)
		e := locateFailure(r.Error, "/m.js", app)
		if got := fmt.Sprintf("%s %s:%d", e.Class, e.Module, e.Line); got != want {
			t.Errorf("%s: %s, want %s; %v", app, got, want, r.Error.Details)
		}
	}
}

func FuzzLocateFailure(f *testing.F) {
	f.Add("Own", " at Own (/lib.js:1:1)\n at f (/m.js:99999999999999999999:1)")
	f.Add("fail", " at fail (/lib.js:2:1)")
	classes := append([]string{"Own", "Bare"}, builtinErrors...)
	f.Fuzz(func(t *testing.T, class, stack string) {
		failure := &api.Failure{Constructor: class, Details: &api.Details{Trace: &stack}}
		e := locateFailure(failure, "/m.js", throwingApp(""))
		_, deployed := throwingApp("").Module(e.Module)
		if !deployed || e.Line > 4 || !slices.Contains(classes, e.Class) {
			t.Errorf("%s %s:%d", e.Class, e.Module, e.Line)
		}
	})
}
