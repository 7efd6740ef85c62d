// Package lint has the rules for the code itself: which package may import which, which packages
// are pure, and how large things may grow. They are tests, so that a change that breaks one fails
// like any other.
package lint

import (
	"encoding/json"
	"errors"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const module = "concordat/"

var update = flag.Bool("update", false, "write the listings in testdata again")

// pkg is a package in the output of `go list -json`, with the fields that the rules need.
type pkg struct {
	ImportPath string
	Dir        string
	GoFiles    []string
	Imports    []string
	Deps       []string
}

func packages(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Dir,GoFiles,Imports,Deps", "./...")
	cmd.Dir = fixture.Root(t)
	out := fixture.Must(cmd.Output())(t, "go list")
	var all []pkg
	for d := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		err := d.Decode(&p)
		if errors.Is(err, io.EOF) {
			return all
		}
		fixture.Check(t, err)
		all = append(all, p)
	}
}

// in reports whether path is the package or a folder above it.
func in(path, prefix string) bool {
	path = strings.TrimPrefix(path, module)
	return path == prefix || strings.HasPrefix(path, prefix+"/")
}

func inAny(path string, prefixes []string) bool {
	for _, p := range prefixes {
		if in(path, p) {
			return true
		}
	}
	return false
}

// Limits for sizes. Larger things usually hide something.
const (
	maxFuncLines = 70
	maxFileLines = 800
)

func TestNothingGrowsTooLarge(t *testing.T) {
	for _, p := range packages(t) {
		for _, name := range p.GoFiles {
			checkFile(t, filepath.Join(p.Dir, name), p.ImportPath+"/"+name)
		}
	}
}

func checkFile(t *testing.T, path, label string) {
	fset := token.NewFileSet()
	f := fixture.Must(parser.ParseFile(fset, path, nil, parser.ParseComments))(t)
	if ast.IsGenerated(f) {
		return
	}
	if n := fset.Position(f.End()).Line; n > maxFileLines {
		t.Errorf("%s has %d lines, more than %d", label, n, maxFileLines)
	}
	for _, d := range f.Decls {
		fn, ok := d.(*ast.FuncDecl)
		if !ok || fn.Body == nil {
			continue
		}
		if n := fset.Position(fn.End()).Line - fset.Position(fn.Pos()).Line; n > maxFuncLines {
			t.Errorf("%s: %s has %d lines, more than %d", label, fn.Name.Name, n, maxFuncLines)
		}
	}
}

func TestEveryPackageSaysWhatItIs(t *testing.T) {
	for _, p := range packages(t) {
		if len(p.GoFiles) == 0 {
			continue
		}
		if !hasPackageComment(t, p) {
			t.Errorf("%s has no package comment", p.ImportPath)
		}
	}
}

func hasPackageComment(t *testing.T, p pkg) bool {
	for _, name := range p.GoFiles {
		f := fixture.Must(parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil,
			parser.PackageClauseOnly|parser.ParseComments))(t)
		if f.Doc != nil && strings.TrimSpace(f.Doc.Text()) != "" {
			return true
		}
	}
	return false
}
