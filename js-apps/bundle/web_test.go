package bundle_test

import (
	"strings"
	"testing"
	"testing/fstest"

	"concordat/js-apps/bundle"
	"concordat/node/tools/develop/testbed"
	"concordat/tests/fixture"
	"concordat/tests/fixture/sample"
)

// webApp has more properties at the top level and in its endpoint, and a library.
func webApp(top, own, library string) fstest.MapFS {
	return fstest.MapFS{
		"app.json": {Data: []byte(`{` + top + `"endpoints": {"/": {"get": {` + own + `"js_module": "m.js",
			"js_function": "f", "mode": "readonly", "authn_policies": [], "await_promise": true}}}}`)},
		"src/m.js":   {Data: []byte(`import "./lib.js"; export const f = async () => ({body: typeof URL})`)},
		"src/lib.js": {Data: []byte(library)},
	}
}

const withWeb, withoutWeb = `"web_globals": true,`, `"web_globals": false,`

func TestAnEndpointOverridesTheChoiceOfWebGlobals(t *testing.T) {
	for _, c := range [][3]string{
		{"", "", "undefined"}, {withWeb, "", "function"}, {"", withWeb, "function"},
		{withWeb, withoutWeb, "undefined"}, {withoutWeb, withWeb, "function"},
	} {
		got := sample.Start(t, webApp(c[0], c[1], "")).Do(new(testbed.Caller), "GET", "/", "")
		fixture.Equal(t, got.Text(), c[2], c)
	}
	const bad = `"web_globals": "yes",`
	for _, app := range []fstest.MapFS{webApp(bad, "", ""), webApp("", bad, "")} {
		_, err := bundle.Read(app)
		if err == nil || !strings.Contains(err.Error(), "true or false") {
			t.Error(err)
		}
	}
}

func TestToolsSayWhenAnAppNeedsWebGlobals(t *testing.T) {
	const hidden = `try { new URL("a:") } catch {}`
	for _, c := range [][3]string{
		{"", hidden, `lib.js uses URL, which this endpoint lacks. Add "web_globals": true`},
		{"", `() => globalThis.crypto.randomUUID()`, "uses crypto.randomUUID"},
		{"", `(own) => own.atob(new URLPattern())`, ""},
		{withWeb, `new URL("a:")`, ""},
		{withoutWeb, hidden, ""},
		{"", `(d) => d.toLocaleTimeString("en-GB", {timeZone: "UTC"})`, "lib.js gives toLocaleTimeString a locale"},
		{withoutWeb, `(a, f) => a.localeCompare(f(a), "de")`, "gives localeCompare"},
		{"", `(a, f) => [a.localeCompare(f(1, 2)), a.toLocaleString( ), 1]`, ""},
		{withWeb, `(d) => d.toLocaleString("en-GB")`, ""},
		{withWeb, `new Intl.DateTimeFormat("de")`, "m.js: the engine ignores the locale de"},
	} {
		b := fixture.Must(bundle.Read(webApp(c[0], "", c[1])))(t)
		warned := strings.Join(fixture.Must(b.CheckHandlers(t.Context()))(t), "\n")
		if !strings.Contains(warned, c[2]) || (c[2] == "") != (warned == "") {
			t.Errorf("%q: %s", c, warned)
		}
	}
}
