package testrun

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/js-apps/bundle"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/develop/dev/sourcemap"
)

var (
	//go:embed js/harness.js
	harnessSource string
	//go:embed js/assert.js
	assertSource string
)

const (
	testFolder = "test"
	testSuffix = ".test.js"
	// harnessModule is the entry of each test's interpreter.
	harnessModule = "/concordat:harness"
)

// ownModules are those that no file of the application has.
var ownModules = moduleSet{
	"concordat:harness": harnessSource,
	"concordat:assert":  assertSource,
	"concordat:test": `export { test } from "concordat:harness";
		export * as assert from "concordat:assert";`,
}

// moduleSet has sources by their names without the leading slash.
type moduleSet map[string]string

// Version implements api.ModuleSource.
func (moduleSet) Version() string { return "" }

// Module implements api.ModuleSource.
func (m moduleSet) Module(name string) ([]byte, bool) {
	source, ok := m[strings.TrimPrefix(name, "/")]
	return []byte(source), ok
}

// loadTests reads the test files and all that they import, from inside the application's folder.
func (s *Suite) loadTests(ctx context.Context) error {
	root, err := os.OpenRoot(s.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := s.findTestFiles(root.FS()); err != nil {
		return err
	}
	s.modules = maps.Clone(ownModules)
	defer func() { s.testMaps = sourcemap.LoadBelow(s.dir, ".", s.modules) }()
	for queue := slices.Clone(s.files); len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		if _, known := s.modules[name]; known {
			continue
		}
		if s.modules[name], err = readModule(root.FS(), name); err != nil {
			return err
		}
		imports, err := findImports(ctx, name, s.modules[name])
		if err != nil {
			return err
		}
		queue = append(queue, imports...)
	}
	return nil
}

func (s *Suite) findTestFiles(root fs.FS) error {
	err := fs.WalkDir(root, testFolder, func(name string, d fs.DirEntry, err error) error {
		isTest := err == nil && !d.IsDir() && strings.HasSuffix(name, testSuffix)
		if isTest && !foreign.IsHarmless(d.Name()) {
			s.files = append(s.files, name)
		}
		return err
	})
	if len(s.files) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		return fmt.Errorf("%s has no file *%s: write one, as `concordat app new` does",
			filepath.Join(s.dir, testFolder), testSuffix)
	}
	return err
}

func readModule(root fs.FS, name string) (string, error) {
	if info, err := fs.Stat(root, name); err != nil || !info.Mode().IsRegular() {
		return "", fmt.Errorf(`a test needs %q, which is no file in the app's folder: tests do not run in Node.js, so import "concordat:test", and bundle packages`, name)
	}
	f, err := root.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := textfile.ReadAllBounded(f, name, bundle.MaxTotalBytes)
	return string(text), err
}

var compileLimits = runtime.Limits{HeapBytes: 1 << 30, StackBytes: 1 << 20, Time: time.Minute}

// findImports compiles a module alone. The engine would not say why an imported one fails.
func findImports(ctx context.Context, name, source string) (imports []string, err error) {
	i, err := runtime.New()
	if err != nil {
		return nil, err
	}
	defer i.Close()
	i.SetModules(func(imported string) ([]byte, bool) {
		imports = append(imports, strings.TrimPrefix(imported, "/"))
		return nil, true
	}, nil)
	err = i.Run(ctx, compileLimits, func() error {
		if !i.CompileModule("/"+name, []byte(source)).IsException() {
			return nil
		}
		exception := i.Exception()
		reason, _ := i.Text(exception)
		place, _ := i.Text(i.GetText(exception, "stack"))
		return fmt.Errorf("%s does not compile: %s %s", name, reason, strings.TrimSpace(place))
	})
	return imports, err
}
