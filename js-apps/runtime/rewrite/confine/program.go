package confine

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
)

var sizes = types.SizesFor("gc", "amd64")

// program is the engine's package, with its types.
type program struct {
	positions  *token.FileSet
	source     string // of all files, so that a position is an index
	files      []*ast.File
	pkg        *types.Package
	info       *types.Info
	typeErrors []types.Error

	decls map[string]ast.Decl // of functions and variables
	inits map[string]ast.Decl // the functions that complete a variable, by its name
	live  map[string]bool     // what the entries reach
}

func load(texts []string) (*program, error) {
	p := &program{
		positions: token.NewFileSet(), source: "\n" + strings.Join(texts, "\n"),
		info: &types.Info{
			Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{},
		},
		decls: map[string]ast.Decl{}, inits: map[string]ast.Decl{}, live: map[string]bool{},
	}
	for _, text := range texts {
		file, err := parser.ParseFile(p.positions, "", text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		p.files = append(p.files, file)
		p.index(file)
	}
	imports, err := p.newImporter()
	if err != nil {
		return nil, err
	}
	config := types.Config{Sizes: sizes, Importer: imports, Error: func(err error) {
		p.typeErrors = append(p.typeErrors, err.(types.Error))
	}}
	p.pkg, _ = config.Check("engine", p.positions, p.files, p.info) // see firstTypeError
	return p, nil
}

// newImporter has the Go command compile the imported packages, as the build will.
func (p *program) newImporter() (types.Importer, error) {
	cmd := exec.Command("go", "list", "-trimpath", "-export", "-f", "{{.ImportPath}} {{.Export}}")
	for _, file := range p.files {
		for _, spec := range file.Imports {
			cmd.Args = append(cmd.Args, strings.Trim(spec.Path.Value, `"`))
		}
	}
	cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	return importer.ForCompiler(p.positions, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	}), nil
}

// firstTypeError ignores errors in dropped functions, which use what the first pass lacks.
func (p *program) firstTypeError() error {
	isDropped := func(at token.Pos) bool {
		for name, d := range p.decls {
			if d.Pos() <= at && at < d.End() {
				return !p.live[name]
			}
		}
		return false
	}
	for _, err := range p.typeErrors {
		if !isDropped(err.Pos) {
			return err
		}
	}
	return nil
}

func (p *program) between(from, to token.Pos) string { return p.source[from:to] }

func (p *program) of(n ast.Node) string { return p.between(n.Pos(), n.End()) }

func (p *program) typeText(t types.Type) string {
	return types.TypeString(t, func(other *types.Package) string {
		if other == p.pkg {
			return ""
		}
		return other.Name()
	})
}

// declaredName returns the name of a function, or of the variable that a declaration makes or
// completes. It is "" for types, constants and imports.
func (p *program) declaredName(d ast.Decl) string {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Name.Name == "init" {
			if rest, ok := strings.CutPrefix(p.of(d.Body.List[0]), "p := unsafe.Pointer(&"); ok {
				return strings.TrimSuffix(rest, ")")
			}
		}
		return d.Name.Name
	case *ast.GenDecl:
		if d.Tok == token.VAR {
			return d.Specs[0].(*ast.ValueSpec).Names[0].Name
		}
	}
	return ""
}

func (p *program) index(file *ast.File) {
	for _, d := range file.Decls {
		name := p.declaredName(d)
		if f, ok := d.(*ast.FuncDecl); ok && f.Name.Name == "init" {
			p.inits[name] = d
		} else if name != "" && name != textsPointer && name != pointerMaker {
			p.decls[name] = d
		}
	}
}

// function returns the function with a name, or nil.
func (p *program) function(name string) *ast.FuncDecl {
	f, _ := p.decls[name].(*ast.FuncDecl)
	return f
}

// globalName returns the name of the package's function or variable that n is, or "".
func (p *program) globalName(n ast.Node) string {
	if id, ok := n.(*ast.Ident); ok && p.decls[id.Name] != nil {
		if object := p.info.Uses[id]; object != nil && object.Parent() == p.pkg.Scope() {
			return id.Name
		}
	}
	return ""
}

// reach marks a function or variable as live, with all that it uses.
func (p *program) reach(name string) {
	if name != "" && !p.live[name] {
		p.live[name] = true
		p.forEachNode(name, func(n ast.Node) { p.reach(p.globalName(n)) })
	}
}

func (p *program) liveNames() []string { return slices.Sorted(maps.Keys(p.live)) }

// forEachNode visits all that defines a function or variable.
func (p *program) forEachNode(name string, visit func(ast.Node)) {
	for _, d := range []ast.Decl{p.decls[name], p.inits[name]} {
		if d != nil {
			for n := range ast.Preorder(d) {
				visit(n)
			}
		}
	}
}
