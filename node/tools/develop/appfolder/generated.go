// generated.go makes app.json and schema.json from the code of an app that uses the library. Each
// file has the digest of its own content, which tells a stale copy from an edited one.

package appfolder

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/js-apps/bundle"
	"concordat/js-apps/library"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/ledger/padding"
	"concordat/node/tools/develop/appmanifest"
	"concordat/node/tools/develop/dev/sourcemap"
)

const (
	appFile, schemaFile = "app.json", "schema.json"
	// entryModule exports `handle` and `manifest`.
	entryModule = "main.js"
	markName    = "x-generated"
	markText    = "from src/" + entryModule + ": change that, and not this file. Digest: %.8x"
)

// generated is a file that the tools write, as it is in the folder.
type generated struct {
	path string
	// content is the zero value if the file is missing, or no JSON.
	content   jsondoc.Value
	isMissing bool
}

func readGenerated(dir, name string) generated {
	g := generated{path: filepath.Join(dir, name)}
	text, err := textfile.ReadBounded(g.path, bundle.MaxMetadataBytes)
	g.isMissing = errors.Is(err, fs.ErrNotExist)
	if text, err = textfile.DecodeJSON(text); err == nil {
		g.content, _ = jsondoc.Parse(text)
	}
	return g
}

func (g generated) hasMark() bool { return g.content.Get(markName).Kind() == jsondoc.String }

// checkUnedited ignores the form of the file, which an editor or Git may change.
func (g generated) checkUnedited() error {
	if g.isMissing || g.hasMark() && isSame(g.content, withMark(g.content)) {
		return nil
	}
	return fmt.Errorf("%s is generated from src/%s, but was edited: make that change in the code, and delete the file", g.path, entryModule)
}

func isSame(a, b jsondoc.Value) bool {
	return bytes.Equal(a.Canonical().Append(nil), b.Canonical().Append(nil))
}

// withMark returns an object with a new mark as its first member.
func withMark(object jsondoc.Value) jsondoc.Value {
	members := slices.DeleteFunc(slices.Clone(object.Members()),
		func(m jsondoc.Member) bool { return m.Name == markName })
	digest := sha256.Sum256(jsondoc.NewObject(members...).Canonical().Append(nil))
	mark := jsondoc.Member{Name: markName, Value: jsondoc.NewString(fmt.Sprintf(markText, digest))}
	return jsondoc.NewObject(slices.Insert(members, 0, mark)...)
}

func exists(parts ...string) bool {
	_, err := os.Stat(filepath.Join(parts...))
	return err == nil
}

// readFiles reads a folder whose build is as current as it is going to be.
func (r *Reader) readFiles(ctx context.Context, dir string) (*bundle.Bundle, error) {
	app := readGenerated(dir, appFile)
	hasLibrary := exists(dir, "src", library.Entry) || exists(dir, "ts", library.Entry)
	borrows := borrowsLibrary(dir)
	if app.hasMark() || (hasLibrary || borrows) && app.content.Kind() != jsondoc.Object {
		return r.generate(ctx, dir, app)
	}
	if borrows {
		return nil, fmt.Errorf("%s is not generated, so the app needs its own copy of the library: run `concordat app update %s`", app.path, dir)
	}
	if hasLibrary {
		r.warn(fmt.Sprintf("%s is not generated, so it may differ from the routes that the code declares: delete it, and the tools write it", app.path))
	}
	return bundle.Build(dir)
}

func (r *Reader) generate(ctx context.Context, dir string, app generated) (*bundle.Bundle, error) {
	schema := readGenerated(dir, schemaFile)
	if err := errors.Join(app.checkUnedited(), schema.checkUnedited()); err != nil {
		return nil, err
	}
	if !exists(dir, "src", entryModule) {
		return nil, fmt.Errorf("%s has no src/%s, from which app.json is generated: write it, or run npm run build", dir, entryModule)
	}
	kept, _ := padding.Read(app.content.Append(nil)) // the file is unedited, or missing
	b, m, err := loadManifest(ctx, dir, cmp.Or(r.Sizes, kept))
	if errors.Is(err, runtime.ErrForeign) {
		if app.isMissing {
			return nil, fmt.Errorf("%s is missing, and %w: if you trust the app, `concordat app test` writes the file", app.path, err)
		}
		r.warn(fmt.Sprintf("%s is taken as it is, and not compared with the code: %v", app.path, err))
		return bundle.New(app.content.Append(nil), b.Modules)
	}
	if err != nil {
		return nil, err
	}
	var former appmanifest.Schema
	_ = json.Unmarshal(schema.content.Append(nil), &former) // it may be missing
	if v := appmanifest.Compare(former, m.Schema); v.Err() != nil {
		r.warn(fmt.Sprintf("a service that runs the app of the former %s will refuse this one, since %v", schemaFile, v.Err()))
	}
	r.update(app, m.App)
	r.update(schema, m.RawSchema)
	return b, nil
}

// loadManifest returns the app of a folder's modules. Its errors name a line of the sources.
// With runtime.ErrForeign it returns the modules without endpoints.
func loadManifest(ctx context.Context, dir string,
	measured padding.Sizes) (*bundle.Bundle, *appmanifest.Manifest, error) {
	modules, err := readModules(dir)
	var b *bundle.Bundle
	if err == nil { // this says more about a syntax error than an import would
		b, err = bundle.New([]byte(`{"endpoints":{}}`), modules)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", dir, err)
	}
	sourceMaps := sourcemap.Load(dir, b.Sources())
	m, err := appmanifest.Load(ctx, b.Sources(), entryModule)
	if errors.Is(err, runtime.ErrForeign) {
		return b, nil, err
	} else if err != nil {
		return nil, nil, errors.New(sourceMaps.Trace(err.Error()))
	}
	m.App = m.SizedApp(measured)
	content, _ := jsondoc.Parse(m.App) // bundle.New refuses what is no object
	if b, err = bundle.New(withMark(content).Append(nil), modules); err != nil {
		for route, stack := range m.Stacks {
			if strings.Contains(err.Error(), "endpoint "+route+": ") {
				err = fmt.Errorf("%s: %w", sourceMaps.Trace(appmanifest.FindPlace(stack)), err)
			}
		}
	}
	return b, m, err
}

// update brings a generated file up to date, or warns that it is not.
func (r *Reader) update(g generated, text []byte) {
	content, _ := jsondoc.Parse(text) // it was part of a manifest
	if content = withMark(content); isSame(content, g.content) {
		return
	}
	if !r.Writes {
		r.warn(fmt.Sprintf("%s is missing or stale, so this command goes by the code: `concordat app test` writes the file", g.path))
		return
	}
	var indented bytes.Buffer
	_ = json.Indent(&indented, append(content.Append(nil), '\n'), "", "  ") // it is JSON
	options := atomicfile.Options{Mode: 0o644, DirSyncOptional: true}
	if err := atomicfile.Write(g.path, &indented, options); err != nil {
		r.warn(fmt.Sprintf("%s stays stale, so this command goes by the code: %v", g.path, err))
	}
}
