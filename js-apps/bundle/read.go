package bundle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
)

// Limits of a bundle. The largest known applications (two hundred modules of an npm tree, 1.6 MB)
// stay far below them.
const (
	MaxMetadataBytes = 4 << 20
	MaxTotalBytes    = 16 << 20 // of all modules, without source maps
	MaxModules       = 4096
	MaxDepth         = 32 // folders below src
	// maxTextBytes bounds a bundle.json, in which sources are escaped, and all modules with their
	// source maps.
	maxTextBytes = 4 * MaxTotalBytes
)

const (
	metadataFile = "app.json"
	sourceFolder = "src"
)

// Build reads and checks the application at path: a folder with app.json and src, a folder with
// such a dist folder (the output of a TypeScript build, whose sources may be in src), or a
// bundle.json file. A watch loop calls it on every change.
func Build(path string) (*Bundle, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		b, err := Parse(f)
		return b, withFileName(path, err)
	}
	dir, err := findAppDir(path)
	if err != nil {
		return nil, err
	}
	b, err := Read(os.DirFS(dir))
	if err != nil && !hasModules(dir) && fileExists(path, "package.json") {
		err = fmt.Errorf("%w: it is not built yet: run npm run build first", err)
	}
	return b, withFileName(dir, err)
}

// findAppDir returns the folder with the modules of an application: its own folder, or dist below
// it, to which compilers write. If src has only TypeScript, it is dist, if that has an application.
func findAppDir(path string) (string, error) {
	dist := filepath.Join(path, "dist")
	here, there := fileExists(path, metadataFile), fileExists(dist, metadataFile)
	switch {
	case there && (!here || !hasModules(path)):
		return dist, nil
	case here:
		return path, nil
	}
	return "", fmt.Errorf("%s: no %s here or in dist: is this an application folder?",
		path, metadataFile)
}

// fileExists reports whether a folder has a file of that name.
func fileExists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

// hasModules reports whether any file below the source folder is a module.
func hasModules(dir string) (found bool) {
	_ = fs.WalkDir(os.DirFS(dir), sourceFolder, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return fs.SkipAll // reading it later gives the reason
		case name != sourceFolder && isIgnoredFile(d.Name()):
			if d.IsDir() {
				return fs.SkipDir
			}
		case !d.IsDir():
			found = true
			return fs.SkipAll
		}
		return nil
	})
	return found
}

func withFileName(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

// Parse reads a bundle.json: {"metadata": …, "modules": [{"name", "module"}]}.
func Parse(r io.Reader) (*Bundle, error) {
	text, err := readBounded(r, maxTextBytes)
	if err != nil {
		return nil, err
	}
	if text, err = textfile.DecodeJSON(text); err != nil {
		return nil, err
	}
	var b Bundle
	if err := json.Unmarshal(text, &b); err != nil {
		return nil, withJSONPosition(text, err)
	}
	if b.Metadata == nil || b.Modules == nil {
		return nil, errors.New(`a bundle needs "metadata" and "modules"`)
	}
	return normalizeAndValidate(&b)
}

// Read turns an application folder into a bundle.
func Read(app fs.FS) (*Bundle, error) {
	b := &Bundle{}
	metadata, err := readFile(app, metadataFile, MaxMetadataBytes)
	if err != nil {
		return nil, err
	}
	if b.Metadata, err = textfile.DecodeJSON(metadata); err != nil {
		return nil, withFileName(metadataFile, err)
	}
	if b.Modules, err = ReadModules(app); err != nil {
		return nil, err
	}
	return normalizeAndValidate(b)
}

// New is Read for an app.json that is not in the folder. ReadModules returns the modules.
func New(metadata []byte, modules []Module) (*Bundle, error) {
	return normalizeAndValidate(&Bundle{Metadata: metadata, Modules: modules})
}

// normalizeAndValidate converts a bundle to its canonical form, validates it and compiles its
// modules.
func normalizeAndValidate(b *Bundle) (*Bundle, error) {
	var compact bytes.Buffer
	if err := json.Compact(&compact, b.Metadata); err != nil {
		return nil, withFileName(metadataFile, err)
	}
	b.Metadata = compact.Bytes()
	sortModules(b.Modules)
	if err := validateBundle(b); err != nil {
		return nil, err
	}
	b.Metadata = SpreadSettings(b.Metadata)
	if err := compileModules(b.WithoutSourceMaps().Modules); err != nil {
		return nil, err
	}
	return b, nil
}

// compileTimeout is long enough for a slow machine; a node has no more time either.
const compileTimeout = time.Minute

// compileModules finds syntax errors and missing imports: a node refuses to apply such a proposal,
// after the vote.
func compileModules(modules []Module) error {
	sources := make(map[string][]byte, len(modules))
	for _, m := range modules {
		sources["/"+strings.TrimPrefix(m.Name, "/")] = []byte(m.Module)
	}
	limits := api.DefaultLimits
	limits.Time = compileTimeout
	_, err := api.Compile(context.Background(), sources, limits)
	if errors.Is(err, runtime.ErrForeign) { // the bundle can still be read and compared
		return nil
	}
	return err
}

// ReadModules returns the modules of an application folder, and checks only their sizes.
func ReadModules(app fs.FS) ([]Module, error) {
	var modules []Module
	total, withMaps := 0, 0
	err := fs.WalkDir(app, sourceFolder, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name != sourceFolder && isIgnoredFile(d.Name()) {
				return fs.SkipDir
			}
			if strings.Count(name, "/") > MaxDepth {
				return fmt.Errorf("%s: folders nest deeper than %d", name, MaxDepth)
			}
			return nil
		}
		if isIgnoredFile(d.Name()) {
			return nil
		}
		if !d.Type().IsRegular() {
			return fmt.Errorf("%s is not a regular file", name)
		}
		text, err := readFile(app, name, maxTextBytes-withMaps)
		if errors.Is(err, errTooLong) {
			return fmt.Errorf("%s: with it the modules and source maps are over the limit of %d bytes together: build without inline maps, and leave out what no endpoint imports", name, maxTextBytes)
		}
		if err != nil {
			return err
		}
		if len(modules) == MaxModules {
			return fmt.Errorf("more than %d modules", MaxModules)
		}
		m := Module{Name: strings.TrimPrefix(name, sourceFolder+"/"), Module: string(text)}
		withMaps += len(m.Module)
		total += len(stripSourceMaps(m.Module))
		if total > MaxTotalBytes {
			return totalSizeError(name)
		}
		modules = append(modules, m)
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("no %s folder beside %s", sourceFolder, metadataFile)
	}
	return modules, err
}

// isIgnoredFile reports files in source folders that are not modules: hidden ones, editors'
// backups, TypeScript sources and source maps. Any other file may be a module, whatever its name.
func isIgnoredFile(name string) bool {
	switch path.Ext(name) {
	case ".ts", ".map", ".md":
		return true
	}
	return strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") || foreign.IsHarmless(name)
}

func readFile(app fs.FS, name string, limit int) ([]byte, error) {
	f, err := app.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := readBounded(f, limit)
	if err != nil {
		return nil, withFileName(name, err)
	}
	text, err = textfile.Decode(text)
	return text, withFileName(name, err)
}

func readBounded(r io.Reader, limit int) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(text) > limit {
		return nil, fmt.Errorf("%w of %d bytes", errTooLong, limit)
	}
	return text, nil
}

var errTooLong = errors.New("over the limit")

// withJSONPosition adds line and column to the error for a value of the wrong type.
func withJSONPosition(text []byte, err error) error {
	var kind *json.UnmarshalTypeError
	if !errors.As(err, &kind) {
		return err
	}
	return fmt.Errorf("%s: %w", textfile.Position(text, int(kind.Offset)-1), err)
}
