package bundle

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"concordat/tests/fixture"
)

const goodEndpoint = `{"js_module":"m.js","js_function":"f","forwarding_required":"never","mode":"readonly","authn_policies":[]}`

func app(metadata string, files ...string) fstest.MapFS {
	out := fstest.MapFS{
		metadataFile: {Data: []byte(metadata)}, "src/m.js": {Data: []byte("export function f() {}\n")},
	}
	for _, f := range files {
		out[f] = &fstest.MapFile{Data: []byte("export {};\n")}
	}
	return out
}

func endpoints(route, verb, properties string) string {
	return `{"endpoints": {` + quote(route) + `: {` + quote(verb) + `: ` + properties + `}}}`
}

func quote(s string) string { b, _ := json.Marshal(s); return string(b) }

func TestRead(t *testing.T) {
	if _, err := Read(app(endpoints("/a", "get",
		strings.Replace(goodEndpoint, `"mode"`, `"indexed_maps":["records","public:r"],"mode"`,
			1)))); err != nil {
		t.Error(err)
	}
	b := fixture.Must(Read(app(endpoints("/a/{x}:{y}/b", "get", goodEndpoint),
		"src/lib/z.js", "src/lib/a.js", "src/.hidden", "src/.git/c.js", "src/m.js~",
		"src/types.d.ts", "src/m.js.map", "README.md")))(t)
	var names []string
	for _, m := range b.Modules {
		names = append(names, m.Name)
	}
	fixture.Equal(t, strings.Join(names, " "), "lib/a.js lib/z.js m.js", "modules")
	fixture.Equal(t, string(b.Metadata), `{"endpoints":{"/a/{x}:{y}/b":{"get":`+goodEndpoint+`}}}`,
		"metadata", b.Metadata)
}

func TestProposal(t *testing.T) {
	b := fixture.Must(Read(app(endpoints("/a", "get", goodEndpoint))))(t)
	b.Modules[0].Module = "a < b && c > d\n"
	text := fixture.Must(b.Proposal(Options{DisableBytecodeCache: true}))(t)
	want := `{"actions":[{"name":"set_js_app","args":{"bundle":{"metadata":{"endpoints":{"/a":{"get":` + goodEndpoint +
		`}}},"modules":[{"name":"m.js","module":"a < b && c > d\n"}]},"disable_bytecode_cache":true}}]}`
	fixture.Equal(t, string(text), want, text)
}

func TestHash(t *testing.T) {
	hash := func(fs fstest.MapFS) string {
		b := fixture.Must(Read(fs))(t)
		return b.Hash()
	}
	base := hash(app(endpoints("/a", "get", goodEndpoint)))
	fixture.Equal(t, hash(app(" \n"+endpoints("/a", "get", goodEndpoint))), base,
		"blanks in app.json change the hash")
	seen := map[string]string{base: "base"}
	for name, fs := range map[string]fstest.MapFS{
		"route":  app(endpoints("/b", "get", goodEndpoint)),
		"module": app(endpoints("/a", "get", goodEndpoint), "src/n.js"),
		"name":   app(endpoints("/a", "get", goodEndpoint), "src/nn.js"),
		"source": func() fstest.MapFS {
			f := app(endpoints("/a", "get", goodEndpoint))
			f["src/m.js"].Data = []byte("export function f() { }\n")
			return f
		}(),
	} {
		h := hash(fs)
		if other, ok := seen[h]; ok {
			t.Errorf("%s has the hash of %s", name, other)
		}
		seen[h] = name
	}
}

// Other encodings and line ends give the same application.
func TestAppsSavedOnWindows(t *testing.T) {
	metadata := endpoints("/a", "get", goodEndpoint)
	want := fixture.Must(Read(app(metadata)))(t)
	wide := []byte("\xff\xfe")
	for _, c := range []byte(metadata) {
		wide = append(wide, c, 0)
	}
	for _, saved := range [][]byte{[]byte("\xef\xbb\xbf" + metadata + "\r\n"), wide} {
		f := app(metadata)
		f[metadataFile].Data = saved
		f["src/m.js"].Data = append([]byte("\xef\xbb\xbf"), f["src/m.js"].Data...)
		if got, err := Read(f); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v", saved, got, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	with := func(from, to string) string {
		return endpoints("/a", "get", strings.Replace(goodEndpoint, from, to, 1))
	}
	for _, c := range []struct{ metadata, message string }{
		{"{\n  \"endpoints\": {,}\n}", "app.json: line 2, column 17:"},
		{`{}`, `app.json has no "endpoints"`},
		{`[]`, `app.json: line 1`},
		{endpoints("a", "get", goodEndpoint), `endpoint "a": the path must begin with a slash`},
		{endpoints("/a/{x", "get", goodEndpoint), `endpoint "/a/{x": the template lacks a closing brace`},
		{endpoints("/a/{}", "get", goodEndpoint), `has a parameter without name`},
		{endpoints("/a/{x}/{x}", "get", goodEndpoint), `the parameter {x} appears twice`},
		{endpoints("/a", "brew", goodEndpoint), `endpoint BREW "/a": unknown method "brew"`},
		{`{"endpoints":{"/a":{"get":` + goodEndpoint + `,"GET":` + goodEndpoint + `}}}`, "appears twice, in different case"},
		{with(`"js_module":"m.js",`, ""), "js_module is missing"},
		{with(`"m.js"`, `"n.js"`), `js_module "n.js" is not among the modules below src`},
		{with(`"m.js"`, `"/m.js"`), `js_module "/m.js" is not among the modules below src`},
		{with(`"js_function":"f",`, ""), "js_function is missing"},
		{with(`"js_function":"f"`, `"js_function":5`), "js_function must be a text"},
		{with(`,"authn_policies":[]`, ""), "authn_policies is missing"},
		{with(`[]`, `["cert"]`), `unknown authentication policy "cert"`},
		{with(`[]`, `["member_cose_sign1"]`), `unknown authentication policy "member_cose_sign1"`},
		{with(`[]`, `[null]`), "unknown authentication policy"},
		{with(`[]`, `[{"all_of":[]}]`), "neither a name nor"},
		{with(`[]`, `[{"all_of":["jwt","x"]}]`), `unknown authentication policy "x" in all_of`},
		{with(`[]`, `[{"all_of":["jwt","jwt"]}]`), `"jwt" appears twice in all_of`},
		{with(`"mode":"readonly"`, `"mode":"write"`), "mode must be one of readwrite, readonly, historical"},
		{with(`"mode":"readonly",`, ``), "mode is missing; it must be one of readwrite"},
		{with(`"never"`, `"maybe"`), "forwarding_required must be one of"},
		{with(`"mode"`, `"redirection_strategy":"up","mode"`), "redirection_strategy must be one of"},
		{with(`"mode"`, `"indexed_maps":"records","mode"`), "indexed_maps must be a list of names"},
		{with(`"mode"`, `"indexed_maps":null,"mode"`), "indexed_maps must be a list of names"},
		{with(`"mode"`, `"indexed_maps":[],"mode"`), "indexed_maps names 0 maps: name 1 to 16"},
		{with(`"mode"`, `"indexed_maps":["a","a"],"mode"`), `indexed_maps names "a" twice`},
		{with(`"mode"`, `"indexed_maps":[""],"mode"`), "indexed_maps holds a name of 0 bytes"},
		{with(`"mode"`, `"indexed_maps":["public:ccf.gov.users.certs"],"mode"`), "only maps of the application can be indexed"},
		{with(`"mode"`, `"openapi_hidden":1,"mode"`), `endpoint GET "/a": openapi_hidden must be true or false`},
		{with(`"mode"`, `"openapi":"x","mode"`), "openapi must be an object"},
		{with(`"mode"`, `"interpreter_reuse":{"k":1},"mode"`), `interpreter_reuse must be {"key": "a text"}`},
		{with(`"mode"`, `"await_promise":"yes","mode"`), "await_promise must be true or false"},
		{endpoints("/a", "get", "7"), `endpoint GET "/a": its properties must be an object`},
		{with(`[]`, `{}`), "authn_policies must be a list"},
		{`{"endpoints":{"/a/{x}":{"get":` + goodEndpoint + `},"/a/{y}":{"get":` + goodEndpoint + `}}}`, `endpoint GET "/a/{y}": the template is the same as "/a/{x}", but for the names`},
		{`{"endpoints":{"/a":{"get":` + goodEndpoint + `},"/a":{"put":` + goodEndpoint + `}}}`, `app.json: "endpoints" "/a" appears twice in one object`},
		{with(`"mode"`, `"mode":"readwrite","mode"`), `"endpoints" "/a" "get" "mode" appears twice`},
	} {
		fixture.Fails(t, fixture.Err(Read(app(c.metadata))), c.message, c.metadata, "want  …")
	}
}

func TestFileRefusals(t *testing.T) {
	good := endpoints("/a", "get", goodEndpoint)
	for name, c := range map[string]struct {
		change  func(fstest.MapFS)
		message string
	}{
		"no app.json": {func(f fstest.MapFS) { delete(f, metadataFile) }, "app.json"},
		"no src":      {func(f fstest.MapFS) { delete(f, "src/m.js"); delete(f, "src/n.js") }, "no src folder beside app.json"},
		"not UTF-8":   {func(f fstest.MapFS) { f["src/n.js"] = &fstest.MapFile{Data: []byte{0xff}} }, "src/n.js: line 1 has a byte that is not UTF-8"},
		"too long":    {func(f fstest.MapFS) { f["src/n.js"] = &fstest.MapFile{Data: bytes.Repeat([]byte(" "), MaxTotalBytes)} }, "src/n.js: with it the modules are over the limit of 16777216 bytes together: leave out what no endpoint imports, and minify the rest"},
		"too long together": {func(f fstest.MapFS) {
			for _, name := range []string{"src/n.js", "src/o.js"} {
				f[name] = &fstest.MapFile{Data: bytes.Repeat([]byte("\n"), MaxTotalBytes/2+1)}
			}
		}, "src/o.js: with it the modules are over the limit"},
		"syntax error": {func(f fstest.MapFS) { f["src/n.js"].Data = []byte("export const = 1;") }, "module '/n.js' does not compile: SyntaxError: "},
		"import of a syntax error": {func(f fstest.MapFS) {
			f["src/m.js"].Data = []byte(`export { x as f } from "./n.js"`)
			f["src/n.js"].Data = []byte("export const = 1;")
		}, "module '/n.js' does not compile: SyntaxError: "},
		"missing import": {func(f fstest.MapFS) {
			f["src/m.js"].Data = []byte(`import * as x from "./n.js"; export const f = x`)
			f["src/n.js"].Data = []byte(`import "lodash-es"`)
		}, "module '/n.js' does not compile: it imports, directly or not, '/lodash-es', which is not there"},
		"missing extension": {func(f fstest.MapFS) { f["src/n.js"].Data = []byte(`import "./m"`) }, "it imports, directly or not, '/m', which is not there"},
		"long metadata":     {func(f fstest.MapFS) { f[metadataFile].Data = make([]byte, MaxMetadataBytes+1) }, "app.json: over the limit"},
		"too deep": {func(f fstest.MapFS) {
			f["src/"+strings.Repeat("d/", MaxDepth+1)+"m.js"] = &fstest.MapFile{Data: []byte("1")}
		}, "nest deeper than 32"},
	} {
		f := app(good, "src/n.js")
		c.change(f)
		fixture.Fails(t, fixture.Err(Read(f)), c.message, name)
	}
}

func TestModuleLimit(t *testing.T) {
	f := app(endpoints("/a", "get", goodEndpoint))
	for i := range MaxModules - 1 {
		f["src/m"+strings.Repeat("0", 1+i%64)+"/"+strings.Repeat("1", 1+i/64)+".js"] =
			&fstest.MapFile{Data: []byte("1")}
	}
	if _, err := Read(f); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	f["src/onemore.js"] = &fstest.MapFile{Data: []byte("1")}
	if _, err := Read(f); err == nil {
		t.Error("one more module is accepted")
	}
}

// All modules together may have exactly the size of the limit.
func TestTotalLimit(t *testing.T) {
	f := app(endpoints("/a", "get", goodEndpoint))
	rest := MaxTotalBytes - len(f["src/m.js"].Data)
	f["src/n.js"] = &fstest.MapFile{Data: bytes.Repeat([]byte(" "), rest)}
	if _, err := Read(f); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	f["src/n.js"].Data = append(f["src/n.js"].Data, ' ')
	fixture.Fails(t, fixture.Err(Read(f)), "leave out what no endpoint imports", "beyond it")
}

func TestBuild(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		fixture.Check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		fixture.Write(t, path, text)
	}
	fixture.Fails(t, fixture.Err(Build(dir)), "is this an application folder?", "empty folder")
	write("dist/app.json", endpoints("/a", "get", goodEndpoint))
	write("dist/src/m.js", "export function f() {}\n")
	b := fixture.Must(Build(dir))(t)
	write("app.json", endpoints("/a", "get", goodEndpoint))
	write("src/m.ts", "export function f(): void {}\n")
	if sources, err := Build(dir); err != nil || sources.Hash() != b.Hash() {
		t.Errorf("sources beside what was built of them: %v", err)
	}
	text := fixture.Must(b.JSON())(t)
	write("bundle.json", string(text))
	again, err := Build(filepath.Join(dir, "bundle.json"))
	if err != nil || again.Hash() != b.Hash() {
		t.Errorf("bundle.json differs from the folder: %v", err)
	}
	if err := os.Symlink("/etc/hostname", filepath.Join(dir, "dist/src/link.js")); err == nil {
		fixture.Fails(t, fixture.Err(Build(dir)), "not a regular file", "symbolic link")
	}
}

// The error names the build command, if there is one.
func TestNotBuiltYet(t *testing.T) {
	for _, file := range []string{"src/m.ts", "ts/m.ts"} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"app.json": endpoints("/a", "get", goodEndpoint), "package.json": "{}",
			file: "export const f = 1",
		} {
			path := filepath.Join(dir, name)
			fixture.Check(t, os.MkdirAll(filepath.Dir(path), 0o755))
			fixture.Write(t, path, text)
		}
		fixture.Fails(t, fixture.Err(Build(dir)), "run npm run build first", file)
	}
}

// Reads every probe bundle that a CCF node accepted.
func TestRecordedBundles(t *testing.T) {
	for _, dir := range fixture.Glob(t, "js-probes/bundles/*") {
		if _, err := Build(dir); err != nil {
			t.Log(err)
			// deployed on purpose with policies that fail at dispatch
			fixture.Equal(t, filepath.Base(dir), "auth-all-of", dir, err)
		}
	}
}

// FuzzParse: an accepted bundle is in its canonical form, and parsing that gives the same.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"metadata":` + endpoints("/a/{x}", "get", goodEndpoint) +
		`,"modules":[{"name":"m.js","module":"1"}]}`))
	f.Add([]byte(`{"metadata":{"endpoints":{}},"modules":[]}`))
	f.Add([]byte(`{"metadata":null,"modules":null}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		b, err := Parse(bytes.NewReader(text))
		if err != nil {
			return
		}
		out := fixture.Must(b.JSON())(t)
		again, err := Parse(bytes.NewReader(out))
		if err != nil || again.Hash() != b.Hash() {
			t.Fatalf("%s does not come back: %v", out, err)
		}
	})
}

// The language allows cycles, and applications with many modules have them.
func TestModulesMayImportEachOther(t *testing.T) {
	f := app(endpoints("/a", "get", goodEndpoint))
	f["src/m.js"].Data =
		[]byte(`import { g } from "./n.js"; export function f() { return { body: g() } }`)
	f["src/n.js"] =
		&fstest.MapFile{Data: []byte(`import { f } from "./m.js"; export function g() { return typeof f }`)}
	if _, err := Read(f); err != nil {
		t.Error(err)
	}
}

// TestTemplatesThatOnlyOverlap: they are allowed, since a path may fit one of them alone.
func TestTemplatesThatOnlyOverlap(t *testing.T) {
	for _, routes := range [][2]string{
		{"/a/{x}/z", "/a/z/{y}"}, {"/a/{x}", "/a/b"}, {"/a/{x}:run", "/a/{x}:stop"},
	} {
		metadata := `{"endpoints":{` + quote(routes[0]) + `:{"get":` + goodEndpoint + `},` +
			quote(routes[1]) + `:{"get":` + goodEndpoint + `}}}`
		if _, err := Read(app(metadata)); err != nil {
			t.Errorf("%v: %v", routes, err)
		}
	}
}
