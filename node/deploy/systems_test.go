package deploy

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestOtherSystems checks the types of the tools and of all that they import, for macOS and
// Windows. One kind of processor is enough for each, since Linux has both. Nothing would run the
// programs, and compiling them takes minutes.
func TestOtherSystems(t *testing.T) {
	for system, arch := range map[string]string{"darwin": "arm64", "windows": "amd64"} {
		t.Run(system, func(t *testing.T) {
			t.Parallel()
			c := &cluster{
				dir: "../..", env: append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0"),
			}
			list := json.NewDecoder(strings.NewReader(
				c.mustRun(t, "", "go", "list", "-deps", "-json", "./node/tools/cli")))
			checked := map[string]*types.Package{"unsafe": types.Unsafe}
			for list.More() { // each package comes after those that it imports
				p := listedPackage{checked: checked}
				if err := list.Decode(&p); err != nil {
					t.Fatal(err)
				}
				if checked[p.ImportPath] == nil {
					checked[p.ImportPath] = p.check(t, arch)
				}
			}
			if checked["concordat/node/tools/cli"] == nil {
				t.Error("the tools were not listed")
			}
		})
	}
}

// listedPackage is a package as go list describes it.
type listedPackage struct {
	ImportPath, Dir string
	Standard        bool
	GoFiles         []string
	ImportMap       map[string]string
	checked         map[string]*types.Package
}

// Import implements types.Importer.
func (p listedPackage) Import(path string) (*types.Package, error) {
	if mapped, ok := p.ImportMap[path]; ok {
		path = mapped
	}
	return p.checked[path], nil
}

func (p listedPackage) check(t *testing.T, arch string) *types.Package {
	t.Helper()
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil,
			parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	config := types.Config{Importer: p, Sizes: types.SizesFor("gc", arch), IgnoreFuncBodies: p.Standard}
	checked, err := config.Check(p.ImportPath, positions, files, nil)
	if err != nil {
		t.Fatal(err)
	}
	return checked
}
