package sourcemap_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/js-apps/bundle"
	"concordat/node/tools/develop/dev/sourcemap"
	"concordat/node/tools/develop/testbed"
	"concordat/tests/fixture"
	"concordat/tests/fixture/sample"
)

// sources returns the modules of an application, as in a deployment.
func sources(t *testing.T, app string) map[string]string {
	t.Helper()
	b := fixture.Must(bundle.Build(app))(t)
	m := map[string]string{}
	for _, module := range b.Modules {
		m[module.Name] = module.Module
	}
	return m
}

// An exception in TypeScript is found at its original position, compiled by tsc with map files and
// by esbuild to one line with an inline map.
func TestTracesOfTheEngine(t *testing.T) {
	for app, functions := range map[string][2]string{
		"testdata/shop": {"take", "order"}, "testdata/minified": {"take", "c"},
	} {
		dir := app
		if _, err := os.Stat(filepath.Join(app, "dist")); err == nil {
			dir = filepath.Join(app, "dist")
		}
		a := sample.Start(t, os.DirFS(dir))
		a.Put(tables.JSRuntimeOptions, string(tables.Z8), `{"return_exception_details": true}`)
		r := a.Expect(new(testbed.Caller), 500, "POST", "/order", `{"item":"tea","count":3}`)
		var failure struct {
			Error struct{ Details []struct{ Trace string } }
		}
		if fixture.Decode(t, r.Body, &failure); len(failure.Error.Details) != 1 {
			t.Fatalf("%s: no trace: %s", app, r.Body)
		}
		trace := failure.Error.Details[0].Trace
		got := strings.TrimSpace(sourcemap.Load(app, sources(t, app)).Trace(trace))
		want := []string{
			"at " + functions[0] + " (testdata/shop/ts/stock.ts:13:",
			"at " + functions[1] + " (testdata/shop/ts/shop.ts:12:",
		}
		lines := strings.Split(got, "\n")
		if len(lines) != len(want) {
			t.Fatalf("%s: %q", app, got)
		}
		for i, line := range lines {
			if !strings.HasPrefix(strings.TrimSpace(line), want[i]) {
				t.Errorf("%s: %q, want %q", app, line, want[i])
			}
		}
	}
}

func TestPlacesWithoutAMapStay(t *testing.T) {
	f := sourcemap.Load("testdata/shop", sources(t, "testdata/shop"))
	for _, text := range []string{
		"at f (/other.js:8:33)", "at f (/stock.js)", "at f (native)", "at f (/stock.js:)", "",
	} {
		fixture.Equal(t, f.Trace(text), text, "became")
	}
	for text, want := range map[string]string{
		"at f (/stock.js:99999999999999999999:1)": "at f (testdata/shop/dist/src/stock.js:99999999999999999999:1)",
		"at f (/stock.js:900:1)":                  "at f (testdata/shop/dist/src/stock.js:900:1)",
	} {
		fixture.Equal(t, f.Trace(text), want, text, "became")
	}
	// A line without a column, as in a syntax error or a function of one line.
	fixture.Equal(t, f.Trace("at /stock.js:8"), "at testdata/shop/ts/stock.ts:13")
	var none *sourcemap.Files
	fixture.Equal(t, none.Trace("at f (/stock.js:8:33)"), "at f (/stock.js:8:33)")
}

// Relative to the module, and only below the application's folder.
func TestFilesAreRead(t *testing.T) {
	const m = `{"version":3,"sources":["a.ts"],"mappings":"AAAA"}`
	dir := t.TempDir()
	app := filepath.Join(dir, "app")
	for name, text := range map[string]string{
		"app/app.json": "{}", "app/src/sub/beside.js.map": m, "app/maps/up.map": m,
		"outside.map": m, "app/src/with space.map": m,
		"app/src/bad.map":    `{"version":2}`,
		"app/src/rooted.map": `{"version":3,"sourceRoot":"../ts","sources":["a.ts","https://x/b.ts"],"mappings":"AAAA;ACAA"}`,
	} {
		file := filepath.Join(dir, filepath.FromSlash(name))
		fixture.Check(t, os.MkdirAll(filepath.Dir(file), 0o755))
		fixture.Write(t, file, text)
	}
	fixture.Check(t, os.Symlink(filepath.Join(dir, "outside.map"),
		filepath.Join(app, "src", "link.map")))
	for _, tt := range []struct{ module, link, want string }{
		{"sub/beside.js", "beside.js.map", "app/src/sub/a.ts:1:1"},
		{"up.js", "../maps/up.map", "app/maps/a.ts:1:1"},
		{"space.js", "with%20space.map", "app/src/a.ts:1:1"},
		{"rooted.js", "rooted.map", "app/ts/a.ts:1:1"},
		{"inline.js", "data:application/json,%7B%22version%22%3A3%2C%22sources%22%3A%5B%22i.ts%22%5D%2C%22mappings%22%3A%22AAAA%22%7D", "app/src/i.ts:1:1"},
		{"outside.js", "../../outside.map", ""},
		{"link.js", "link.map", ""},
		{"absolute.js", filepath.Join(dir, "outside.map"), ""},
		{"remote.js", "https://example.com/x.map", ""},
		{"bad.js", "bad.map", ""},
		{"missing.js", "missing.map", ""},
		{"data.js", "data:application/json;base64,!!", ""},
	} {
		f := sourcemap.Load(app, map[string]string{
			tt.module: "code\n//# sourceMappingURL=" + tt.link + "\n",
		})
		want := "/" + tt.module + ":1:1"
		if tt.want != "" {
			want = filepath.Join(dir, filepath.FromSlash(tt.want))
		}
		fixture.Equal(t, f.Trace("/"+tt.module+":1:1"), want, tt.link)
	}
}

func TestLink(t *testing.T) {
	for source, want := range map[string]string{
		"x\n//# sourceMappingURL=a.map": "a.map", "x\n//@ sourceMappingURL=a.map\r\n": "a.map",
		"x /*# sourceMappingURL=a.map */":                              "a.map",
		"//# sourceMappingURL=old.map\n//# sourceMappingURL=new.map\n": "new.map", "": "",
		"sourceMappingURL=x": "", "const sourceMappingURL=x": "",
	} {
		fixture.Equal(t, sourcemap.Link(source), want, source)
	}
}

func TestFind(t *testing.T) {
	// Line 1: column 5 from a.ts 10:3, column 9 from nowhere, column 13 from b.ts 2:1; line 3: from
	// a.ts.
	m := fixture.Must(sourcemap.Parse([]byte(`{"version":3,"sources":["a.ts","b.ts",null],"mappings":"IASE,I,ICRF;;ADQE"}`)))(t)
	for place, want := range map[[2]int]string{
		{1, 1}: "", {1, 4}: "", {1, 5}: "a.ts:10:3", {1, 8}: "a.ts:10:3", {1, 9}: "", {1, 12}: "",
		{1, 13}: "b.ts:2:1", {1, 1 << 40}: "b.ts:2:1",
		{1, 0}: "a.ts:10:3", {2, 1}: "", {2, 0}: "", {3, 7}: "a.ts:10:3", {4, 1}: "", {0, 1}: "",
		{-1, -1}: "", {1 << 40, 1}: "",
	} {
		got := ""
		if p, ok := m.Find(place[0], place[1]); ok {
			got = fmt.Sprintf("%s:%d:%d", p.Source, p.Line, p.Column)
		}
		fixture.Equal(t, got, want, place)
	}
}

func TestSections(t *testing.T) {
	m := fixture.Must(sourcemap.Parse([]byte(`{"version":3,"sections":[
		{"offset":{"line":0,"column":0},"map":{"version":3,"sources":["a.ts"],"mappings":"AAAA"}},
		{"offset":{"line":1,"column":10},"map":{"version":3,"sources":["b.ts"],"mappings":"AAAA;AACA"}}]}`)))(t)
	for place, want := range map[[2]int]string{
		{1, 1}: "a.ts:1", {2, 5}: "", {2, 11}: "b.ts:1", {3, 1}: "b.ts:2",
	} {
		got := ""
		if p, ok := m.Find(place[0], place[1]); ok {
			got = fmt.Sprintf("%s:%d", p.Source, p.Line)
		}
		fixture.Equal(t, got, want, place)
	}
}

func TestBadMaps(t *testing.T) {
	for _, text := range []string{
		``, `{}`, `[]`, `{"version":2}`, `{"version":3,"sources":["a"],"mappings":"!"}`,
		`{"version":3,"sources":["a"],"mappings":"g"}`,
		`{"version":3,"sources":["a"],"mappings":"AA"}`,
		`{"version":3,"sources":["a"],"mappings":"AAAAAA"}`,
		`{"version":3,"sources":[],"mappings":"AAAA"}`,
		`{"version":3,"sources":["a"],"mappings":"ADAA"}`,
		`{"version":3,"sources":["a"],"mappings":"AADA"}`,
		`{"version":3,"sources":["a"],"mappings":"DAAA"}`,
		`{"version":3,"sources":["a"],"mappings":"ggggggggA"}`,
		`{"version":3,"sections":[{"offset":{"line":0,"column":0}}]}`,
		`{"version":3,"sections":[{"offset":{"line":-1,"column":0},"map":{"version":3}}]}`,
		`{"version":3,"sections":[{"offset":{"line":0,"column":0},"map":{"version":3,"sections":[{"offset":{},"map":{"version":3}}]}}]}`,
	} {
		if _, err := sourcemap.Parse([]byte(text)); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
	many := `{"version":3,"sources":["a"],"mappings":"` +
		strings.Repeat("A,", sourcemap.MaxSegments+1) + `"}`
	if _, err := sourcemap.Parse([]byte(many)); err == nil {
		t.Error("a map of too many segments is accepted")
	}
	long := `{"version":3,"mappings":"","sourceRoot":"` + strings.Repeat("x", 100_000) +
		`","sources":["a"` + strings.Repeat(`,"a"`, 1000) + `]}`
	if _, err := sourcemap.Parse([]byte(long)); err == nil {
		t.Error("a map whose names are a thousand times as long as it is accepted")
	}
	if _, err := sourcemap.Parse([]byte(")]}'\n" + `{"version":3,"mappings":""}`)); err != nil {
		t.Error(err)
	}
}

func FuzzParse(f *testing.F) {
	for _, name := range []string{
		"testdata/shop/dist/src/stock.js.map", "testdata/shop/dist/src/shop.js.map",
	} {
		text := fixture.File(f, name)
		f.Add(text, 8, 33)
	}
	f.Add([]byte(`{"version":3,"sections":[{"offset":{"line":1,"column":10},"map":{"version":3,"sources":["b.ts"],"mappings":"AAAA;AACA"}}]}`), 1, 1)
	f.Fuzz(func(t *testing.T, text []byte, line, column int) {
		m, err := sourcemap.Parse(text)
		if err != nil {
			return
		}
		if p, ok := m.Find(line, column); ok && (p.Line < 1 || p.Column < 1) {
			t.Errorf("%+v", p)
		}
	})
}

func FuzzTrace(f *testing.F) {
	app := sourcemap.Load("testdata/shop",
		map[string]string{"stock.js": "//# sourceMappingURL=stock.js.map"})
	f.Add("    at take (/stock.js:8:33)\n    at order (/shop.js:5:36)\n")
	f.Fuzz(func(t *testing.T, text string) {
		if got := app.Trace(text); !strings.Contains(text, "/stock.js:") && got != text {
			t.Errorf("%q became %q", text, got)
		}
	})
}
