// Package appfolder reads the folder of an app for every command. It builds the app, or says that
// its build is stale, and generates app.json and schema.json for an app that uses the library.
package appfolder

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"concordat/js-apps/bundle"
	"concordat/ledger/padding"
	"concordat/node/tools/develop/appcheck"
	"concordat/node/tools/develop/appdefaults"
)

// Reader says what a command may do in a folder. The zero value runs no script, and writes nothing.
// One goroutine uses it.
type Reader struct {
	// Build runs the folder's build script. Without it a stale build gets a warning.
	Build func(ctx context.Context, dir string) error
	// Watches is for a caller that reads one folder again and again. Build then runs only for
	// changed sources, and the first read does with a stale build if it fails.
	Watches bool
	// Writes updates the generated files. Without it they are generated in memory, and a stale one
	// gets a warning.
	Writes bool
	// Sizes are those that tests have measured, for a generated app.json. If they are zero, the
	// file keeps the sizes that it has.
	Sizes padding.Sizes
	// Form says whether the app gets the safe settings that it leaves out.
	Form appdefaults.Form
	// Warn may be nil.
	Warn func(...string)

	// builtSources is the stamp of the sources that were last built, "" before the first read.
	builtSources string
}

func (r *Reader) warn(warnings ...string) {
	if r.Warn != nil && len(warnings) > 0 {
		r.Warn(warnings...)
	}
}

// Read returns the app of a folder, or of a bundle.json.
func (r *Reader) Read(ctx context.Context, path string) (*bundle.Bundle, error) {
	b, err := r.readAsWritten(ctx, path)
	if err != nil {
		return nil, err
	}
	b, warnings, err := appdefaults.Apply(b, r.Form)
	if r.warn(warnings...); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

func (r *Reader) readAsWritten(ctx context.Context, path string) (*bundle.Bundle, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return bundle.Build(path)
	}
	if err := r.refreshBuild(ctx, path); err != nil {
		return nil, err
	}
	b, err := r.readFiles(ctx, path)
	if err != nil { // a key's file is no JavaScript, but that is not what is wrong with it
		modules, _ := bundle.ReadModules(os.DirFS(path))
		return nil, cmp.Or(appcheck.FindPrivateKey(modules), err)
	}
	return b, nil
}
