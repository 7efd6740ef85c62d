package appfolder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger/base/textfile"
	"concordat/tests/fixture"
)

// folder is an app, with the warnings of its last read.
type folder struct {
	*testing.T
	dir      string
	warnings string
}

func newFolder(t *testing.T, line string) *folder {
	f := &folder{T: t, dir: t.TempDir()}
	f.declare(line)
	fixture.Must(UpdateLibrary(f.dir))(t)
	return f
}

// declare writes an app whose third line is this one.
func (f *folder) declare(line string) {
	fixture.Tree(f.T, f.dir, map[string]string{"src/main.js": `import * as all from "./concordat/index.js";
		const { anybody, callers, t } = all, app = all.createApp(), h = () => {}, id = t.text(9);
		` + line + `;
		export const { handle, manifest } = app;`})
}

func (f *folder) path(name string) string { return filepath.Join(f.dir, name) }

func (f *folder) read(r *Reader) (string, error) {
	f.warnings = ""
	r.Warn = func(warnings ...string) { f.warnings += fmt.Sprint(warnings) }
	b, err := r.Read(f.Context(), f.dir)
	if err != nil {
		return "", err
	}
	return string(fixture.Must(b.JSON())(f)), nil
}

func TestNoGeneratedFileIsUsedStaleOrLosesAnEdit(t *testing.T) {
	f := newFolder(t, `app.get("/first", anybody, h)`)
	fixture.Must(f.read(&Reader{Writes: true}))(t)
	first := fixture.File(t, f.path(appFile))
	f.declare(`app.get("/second", anybody, h)`)
	fixture.Contains(t, fixture.Must(f.read(&Reader{}))(t), `"/second":`)
	fixture.Contains(t, f.warnings, "app.json is missing or stale")
	fixture.Equal(t, string(fixture.File(t, f.path(appFile))), string(first))

	fixture.Write(t, f.path(appFile), "\ufeff"+strings.ReplaceAll(string(first), "\n", "\r\n\t"))
	fixture.Must(f.read(&Reader{Writes: true}))(t)
	for _, name := range []string{appFile, schemaFile} {
		current := fixture.File(t, f.path(name))
		for _, edit := range []string{`{"x-mine": 1,`, "<<<<<<< ours\n{"} {
			edited := bytes.Replace(current, []byte("{"), []byte(edit), 1)
			fixture.Write(t, f.path(name), edited)
			fixture.Fails(t, fixture.Err(f.read(&Reader{Writes: true})), name+" is generated from src/main.js, but was edited")
			fixture.Equal(t, string(fixture.File(t, f.path(name))), string(edited))
		}
		fixture.Write(t, f.path(name), current)
	}
	fixture.Must(f.read(&Reader{}))(t)
	fixture.Equal(t, f.warnings, "")

	fixture.Write(t, f.path(appFile), `{"endpoints": {}}`)
	fixture.Must(f.read(&Reader{Writes: true}))(t)
	fixture.Contains(t, f.warnings, "app.json is not generated")
}

func TestAMistakeInADeclarationHasItsLine(t *testing.T) {
	f := newFolder(t, "")
	for _, c := range []struct{ line, want string }{
		{`app.get("/a", h)`, "must say who may call"},
		{`app.get("/{id}", anybody, h)`, "one type for each parameter"},
		{`app.put("/a", anybody, {bdy: id}, h)`, `no option "bdy"`},
		{`callers({})`, "needs users"},
		{`callers({users: {role: undefined}})`, "users must be true"},
		{`callers({token: {issuer: "a"}})`, "an issuer and an audience"},
		{`t.text()`, "needs a bound"},
		{`app.table("a", {id})`, "needs a list of different columns"},
		{`app.table("a", {id}, {key: ["di"]})`, "di, which is no column"},
		{`app.table("a", {id: id.optional}, {key: ["id"]})`, "it is optional"},
		{`app.table("a", {b: t.erasable(id)}, {key: []})`, "its option subject"},
		{`app.table("a", {id, b: t.text(2e6)}, {key: ["id"]})`, "the limit is"},
		{`app.table("a", {id}, {key: ["id"], upgrades: [{id: h}]})`, "no upgrade can change id"},
		{`app.table("a", {id}, {key: [], upgrades: [{id: null}]})`, "still declared"},
		{`app.job("a", {b: t.erasable(id)}, h)`, "only a column"},
		{`app.recurring("a", {cron: "61 * * * *"}, h)`, "recurring"},
		{`app.get("/a", anybody, h); app.get("/a", anybody, h)`, "declared twice"},
		{`misspelt()`, "ReferenceError"},
	} {
		f.declare(c.line)
		_, err := f.read(&Reader{})
		fixture.Contains(t, fmt.Sprint(err), f.path("src/main.js:3:"), c.want)
	}
}

func TestAnEditedLibraryIsNotReplaced(t *testing.T) {
	f := newFolder(t, "")
	again := fixture.Must(UpdateLibrary(f.dir))(t)
	fixture.Equal(t, *again, LibraryUpdate{f.path("src/concordat"), 1, 1})
	fixture.Write(t, f.path("src/concordat/keys.js"), "mine")
	fixture.Fails(t, fixture.Err(UpdateLibrary(f.dir)), "was edited")
	fixture.Equal(t, string(fixture.File(t, f.path("src/concordat/keys.js"))), "mine")

	fixture.Check(t, replaceLibrary(f.path("src/concordat"), map[string]string{"concordat/a.js": ""}))
	fixture.Equal(t, len(fixture.Must(os.ReadDir(f.path("src/concordat")))(t)), 1)
	fixture.Equal(t, len(fixture.Must(os.ReadDir(f.path("src")))(t)), 2)
}

func TestOnlyAnAppWithoutACopyGetsThisProgramsLibrary(t *testing.T) {
	f := newFolder(t, `app.get("/a", anybody, h)`)
	withCopy := fixture.Must(f.read(&Reader{Writes: true}))(t)
	keys := f.path("src/concordat/keys.js")
	fixture.Write(t, keys, string(fixture.File(t, keys))+"// a line of my own")
	fixture.Contains(t, fixture.Must(f.read(&Reader{}))(t), "a line of my own")
	fixture.Check(t, os.Remove(f.path("src/concordat/index.js")))
	fixture.Fails(t, fixture.Err(f.read(&Reader{})), "concordat/index.js")

	fixture.Check(t, os.Mkdir(f.path("ts"), 0o755))
	fixture.Check(t, os.Rename(f.path("src/concordat"), f.path("ts/concordat"))) // not built yet
	fixture.Fails(t, fixture.Err(f.read(&Reader{})), "concordat/index.js")

	fixture.Check(t, os.RemoveAll(f.path("ts")))
	fixture.Equal(t, fixture.Must(f.read(&Reader{}))(t), withCopy)
	fixture.Equal(t, f.warnings, "")
	fixture.Check(t, os.Remove(f.path(appFile)))
	fixture.Equal(t, fixture.Must(f.read(&Reader{Writes: true}))(t), withCopy)
	fixture.Equal(t, hasLibraryCopy(f.dir), false)

	fixture.Write(t, f.path(appFile), `{"endpoints": {}}`)
	fixture.Fails(t, fixture.Err(f.read(&Reader{})), "run `concordat app update")
	fixture.Must(UpdateLibrary(f.dir))(t)
	fixture.Must(f.read(&Reader{}))(t)
}

func TestTheLibraryIsSuppliedHoweverItsImportIsSaved(t *testing.T) {
	f := newFolder(t, `app.get("/a", anybody, h)`)
	fixture.Check(t, os.RemoveAll(f.path("src/concordat")))
	main := f.path("src/main.js")
	source := string(fixture.File(t, main))
	check := func(text, name string) {
		fixture.Write(t, main, text)
		app, err := f.read(&Reader{Writes: true})
		fixture.Check(t, err, name)
		fixture.Contains(t, app, `"concordat/index.js"`)
	}
	for text, name := range textfile.Variants([]byte(source)) {
		check(string(text), name)
	}
	check(strings.Replace(source, "./concordat/", "/concordat/", 1), "from the root")
	fixture.Tree(t, f.dir, map[string]string{"src/lib/all.js": `export * from '../concordat/index.js';`})
	check(strings.Replace(source, "./concordat/index.js", "./lib/all.js", 1), "by another module")
}

// An app that has the library in another folder keeps its digest.
func TestAnAppThatImportsNoLibraryGetsNone(t *testing.T) {
	f := newFolder(t, "")
	fixture.Must(f.read(&Reader{Writes: true}))(t)
	fixture.Check(t, os.Rename(f.path("src/concordat"), f.path("src/vendor")))
	main := f.path("src/main.js")
	fixture.Write(t, main, strings.Replace(string(fixture.File(t, main)), "./concordat/", "./vendor/", 1))
	app := fixture.Must(f.read(&Reader{}))(t)
	fixture.Equal(t, strings.Contains(app, `"concordat/index.js"`), false)
}

// A checkout writes the build a moment before its sources, and `npm install` follows later.
func TestACheckedOutBuildIsNotStale(t *testing.T) {
	dir := fixture.Tree(t, t.TempDir(), map[string]string{
		"src/a.js": "", "ts/a.ts": "", "node_modules/a.js": "",
	})
	built := time.Now().Add(-time.Second)
	for _, name := range []string{"ts/a.ts", "ts"} {
		fixture.Check(t, os.Chtimes(filepath.Join(dir, name), built, built.Add(time.Second)))
	}
	fixture.Check(t, os.Chtimes(filepath.Join(dir, "src/a.js"), built, built))
	for installed, isStale := range map[time.Duration]bool{time.Minute: false, -time.Minute: true} {
		fixture.Check(t, os.Chtimes(filepath.Join(dir, "node_modules"), built, built.Add(installed)))
		fixture.Equal(t, surveyFolder(dir).describeStaleness(dir) != "", isStale, installed)
	}
}

func TestNoStaleBuildIsUsedInSilence(t *testing.T) {
	f := &folder{T: t, dir: fixture.Tree(t, t.TempDir(), map[string]string{
		"package.json": `{"scripts": {"build": "a"}}`, "app.json": `{"endpoints": {}}`, "ts/a.ts": "",
		"src/a.js": "", "src/gone.js": "//# sourceMappingURL=gone.js.map", "node_modules/a.ts": "",
	})}
	age := func(name string, by time.Duration) {
		fixture.Check(t, os.Chtimes(f.path(name), time.Time{}, time.Now().Add(-by)))
	}
	for _, name := range []string{"src/a.js", "src/gone.js"} {
		age(name, time.Hour)
	}
	age("ts/a.ts", 2*time.Hour)
	fixture.Must(f.read(&Reader{}))(t)
	fixture.Contains(t, f.warnings, "is older than ts/") // a file was removed there

	builds, failure := 0, errors.New("no npm")
	r := &Reader{Watches: true, Build: func(context.Context, string) error {
		if builds++; failure == nil {
			fixture.Write(t, f.path("src/a.js"), "")
		}
		return failure
	}}
	fixture.Must(f.read(r))(t)
	fixture.Contains(t, f.warnings, "no npm", "is older than")
	before := StampSources(f.dir)
	age("ts/a.ts", time.Minute)
	fixture.Equal(t, StampSources(f.dir) != before, true)
	fixture.Fails(t, fixture.Err(f.read(r)), failure)
	failure = nil
	fixture.Must(f.read(r))(t)
	fixture.Contains(t, f.warnings, "has not written src/gone.js")
	fixture.Must(f.read(r))(t)
	fixture.Equal(t, builds, 3)

	fixture.Write(t, f.path("src/key.pem"), "-----BEGIN PRIVATE KEY-----\n"+strings.Repeat("A", 64))
	fixture.Fails(t, fixture.Err(f.read(&Reader{})), "key.pem has a private key")
}
