// library.go keeps an app's copy of the library, and supplies the library to an app without one.

package appfolder

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"

	"concordat/js-apps/bundle"
	"concordat/js-apps/library"
	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
)

// hasLibraryCopy reports whether an app has the library's folder among its sources.
func hasLibraryCopy(dir string) bool {
	return exists(dir, "src", library.Folder) || exists(dir, "ts", library.Folder)
}

// libraryImport finds the library's path, from the root of the sources or from a module.
var libraryImport = regexp.MustCompile(`["'][./]*/` + regexp.QuoteMeta(library.Entry) + `["']`)

// borrowsLibrary reports whether an app imports the library and has no copy of it, as the samples
// do.
func borrowsLibrary(dir string) bool {
	if hasLibraryCopy(dir) {
		return false
	}
	// Reading the modules reports a file that cannot be read.
	modules, _ := bundle.ReadModules(os.DirFS(dir))
	return slices.ContainsFunc(modules, func(m bundle.Module) bool {
		return libraryImport.MatchString(m.Module)
	})
}

// readModules returns the modules of a folder, with this program's library if the app borrows it.
func readModules(dir string) ([]bundle.Module, error) {
	modules, err := bundle.ReadModules(os.DirFS(dir))
	if err == nil && borrowsLibrary(dir) {
		for name, source := range library.Modules() {
			modules = append(modules, bundle.Module{Name: name, Module: source})
		}
	}
	return modules, err
}

// LibraryUpdate says what UpdateLibrary has done.
type LibraryUpdate struct {
	Folder string `json:"folder"`
	// From is 0 if the app had no copy.
	From int `json:"from"`
	To   int `json:"to"`
}

// UpdateLibrary gives an app this program's version of the library. The copy is among the sources:
// in ts if the app has that folder, and else in src. It refuses to replace one that it does not
// know.
func UpdateLibrary(dir string) (*LibraryUpdate, error) {
	sources := filepath.Join(dir, "ts")
	if !exists(sources) {
		sources = filepath.Join(dir, "src")
	}
	if !exists(sources) {
		return nil, fmt.Errorf("%s has no folder src or ts: is this an app's folder?", dir)
	}
	next := library.Modules()
	u := &LibraryUpdate{Folder: filepath.Join(sources, library.Folder), To: library.Identify(next)}
	present, err := readLibrary(u.Folder)
	if u.From = library.Identify(present); err != nil || u.From == u.To {
		return u, err
	}
	if u.From == 0 && len(present) > 0 {
		return nil, fmt.Errorf("%s was edited, or is newer than this program: move your changes into the app's own files, delete that folder, and repeat this command", u.Folder)
	}
	return u, replaceLibrary(u.Folder, next)
}

func readLibrary(folder string) (map[string]string, error) {
	modules := map[string]string{}
	if !exists(folder) {
		return modules, nil
	}
	files, err := foreign.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		name := filepath.Join(folder, f.Name())
		text, err := textfile.ReadBounded(name, bundle.MaxTotalBytes)
		if err != nil {
			return nil, err
		}
		if text, err = textfile.Decode(text); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		modules[path.Join(library.Folder, f.Name())] = string(text)
	}
	return modules, nil
}

// replaceLibrary leaves a whole copy or none, so that an interrupted update can be repeated. No
// command deploys its hidden folders.
func replaceLibrary(folder string, modules map[string]string) error {
	hidden := filepath.Join(filepath.Dir(folder), "."+library.Folder)
	next, former := hidden+".new", hidden+".old"
	err := cmp.Or(os.RemoveAll(next), os.RemoveAll(former), os.Mkdir(next, 0o777))
	for name, source := range modules {
		err = cmp.Or(err, os.WriteFile(filepath.Join(next, path.Base(name)), []byte(source), 0o666))
	}
	if err == nil && exists(folder) {
		err = os.Rename(folder, former)
	}
	if err != nil {
		return err
	}
	return cmp.Or(os.Rename(next, folder), os.RemoveAll(former))
}
