package testrun

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/js-apps/library"
	"concordat/node/tools/develop/appfolder"
	"concordat/tests/fixture"
)

func TestTheLibrary(t *testing.T) {
	dir, source := t.TempDir(), string(fixture.File(t, "testdata/library/main.js"))
	for version, folder := range []string{"", "test/v1", "test/v2", "test/v3"} {
		app := fixture.Tree(t, filepath.Join(dir, folder), map[string]string{
			"src/main.js": fmt.Sprintf("const VERSION = %d; %s", version, source),
		})
		fixture.Must(appfolder.UpdateLibrary(app))(t)
		fixture.Must((&appfolder.Reader{Writes: true}).Read(t.Context(), app))(t)
	}
	for _, name := range []string{"model.test.js", "routes.test.js"} {
		fixture.Write(t, filepath.Join(dir, "test", name), fixture.File(t, "testdata/library", name))
	}
	results := runAll(t, fixture.Must(load(t, dir))(t))
	for _, r := range results {
		fixture.Equal(t, r.Passed, true, r)
	}
	fixture.Equal(t, len(results), 12)
}

// People copy the samples, so their generated files are current. They have no copy of the library.
func TestTheSamplesWithTheLibraryAreCurrent(t *testing.T) {
	for _, name := range []string{"invoices", "clean-room"} {
		dir := filepath.Join(fixture.Root(t), "js-apps", name)
		reader := appfolder.Reader{Warn: func(warnings ...string) { t.Error(name, warnings) }}
		b := fixture.Must(reader.Read(t.Context(), dir))(t)
		fixture.Equal(t, library.Digest(b.Sources()), library.Digest(library.Modules()), name)
		fixture.SlicesEqual(t, fixture.Find(t, filepath.Join(dir, "*", library.Folder)), nil, name)
	}
	handlers := fixture.File(t, fixture.Root(t), "js-apps/invoices/src/main.js")
	fixture.Equal(t, strings.Count(string(handlers), "\n") <= 80, true)
}

// Each handler gets a secret that is "north" or "south", and writes a public key.
func TestAlikeFindsASecretBesideRandomParts(t *testing.T) {
	const uuid, digits = "crypto.randomUUID()", "Math.floor(10 ** (Math.random() * 9))"
	for key, isLeak := range map[string]bool{
		"s + '-' + " + uuid: true, uuid + " + s": true, digits + " + s + " + digits: true,
		digits + " + '-' + s.length + s[0] + '-' + " + digits: true,
		"s == 'north' ? 'x'.repeat(36) : " + uuid:             true,
		"'id-' + " + uuid: false, "'' + " + digits: false, "'' + (Math.random() < 0.5)": false,
	} {
		dir := fixture.Tree(t, t.TempDir(), map[string]string{
			"app.json": `{"confidential": true, "web_globals": true, "endpoints": {"/a": {"post": {
				"js_module": "a.js", "js_function": "f", "mode": "readwrite", "authn_policies": []}}}}`,
			"src/a.js": `export function f(r) { const s = r.body.text();
				ccf.kv["public:a"].set(new ArrayBuffer(1), concordat.paddedJson(` + key + `, 99));
				return {}; }`,
			"test/a.test.js": header + `const send = body => s => s.anonymous.call("POST", "/app/a", {body});
				test("", () => assert.alike(send("north"), send("south"), {observer: "ledger"}));`,
		})
		r := runAll(t, fixture.Must(load(t, dir))(t))[0]
		fixture.Equal(t, strings.Contains(r.Failure, "tells the scenarios apart"), isLeak, key, r)
		if strings.HasPrefix(key, "'id-'") {
			fixture.Contains(t, fmt.Sprint(r.Output), "taken as random", `"id-`, " random⟩")
		}
	}
}

func TestAnUnawaitedPromiseIsReported(t *testing.T) {
	dir := fixture.Tree(t, t.TempDir(), map[string]string{
		"src/a.js":       `export const f = () => (async () => ({}))();`,
		"test/a.test.js": header + `test("", s => s.anonymous.call("GET", "/app/a"));`,
	})
	for top, isReported := range map[string]bool{"": false, `"await_promise": false,`: true} {
		fixture.Check(t, os.WriteFile(filepath.Join(dir, "app.json"), []byte(`{`+top+`"endpoints": {
			"/a": {"get": {"js_module": "a.js", "js_function": "f", "mode": "readonly",
			"authn_policies": []}}}}`), 0o600))
		r := runAll(t, fixture.Must(load(t, dir))(t))[0]
		fixture.Equal(t, strings.Contains(fmt.Sprint(r.Output), "await_promise"), isReported, r)
	}
}
