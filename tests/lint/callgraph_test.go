package lint

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
)

// callGraph says what each function of a program may do, and what is done while each mutex is held.
//
// It errs towards too many calls. A variable, a field or a result stands for every function that
// was ever put there, a list or a map for its elements, and a method of one of the program's
// interfaces for that method of every type that fits. It does not look into other modules or the
// standard library: a function that is passed to them counts as called.
type callGraph struct {
	fset  *token.FileSet
	info  *types.Info
	own   map[*types.Package]bool
	named []*types.Named // the program's types, without interfaces

	vertices map[any]*vertex // by *types.Func, *ast.FuncLit, or the *types.Var of a mutex
	byName   map[string]*vertex
	holds    map[*types.Var][]*vertex // the functions that a variable may have
	grown    bool
	// buffered are the local variables that got a new channel with a buffer, as for one reply.
	buffered map[types.Object]bool
}

// vertex is a function, a mutex, or an operation that blocks.
type vertex struct {
	name      string
	signature *types.Signature
	foreign   *types.Func // of another module or the standard library
	blocks    bool
	next      []*vertex
}

func (v *vertex) link(to *vertex) {
	if !slices.Contains(v.next, to) {
		v.next = append(v.next, to)
	}
}

type importFunc func(path string) (*types.Package, error)

func (f importFunc) Import(path string) (*types.Package, error) { return f(path) }

// loadCallGraph analyses a package of this module with all that it imports.
func loadCallGraph(t *testing.T, pattern string) *callGraph {
	g := &callGraph{
		fset: token.NewFileSet(), own: map[*types.Package]bool{}, vertices: map[any]*vertex{},
		byName: map[string]*vertex{}, holds: map[*types.Var][]*vertex{},
		buffered: map[types.Object]bool{},
		info: &types.Info{
			Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{},
			Uses:       map[*ast.Ident]types.Object{},
			Selections: map[*ast.SelectorExpr]*types.Selection{},
		},
	}
	files := g.typeCheck(t, pattern)
	for g.grown = true; g.grown; {
		g.grown = false
		for _, f := range files {
			g.followValues(f, nil)
		}
	}
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			if v, body := g.declared(n); body != nil {
				(&bodyWalk{callGraph: g, function: v}).block(body.List)
			}
			return true
		})
	}
	return g
}

func (g *callGraph) typeCheck(t *testing.T, pattern string) (all []*ast.File) {
	cmd := engine.Go(t, fixture.Root(t), "list", "-export", "-deps",
		"-json=ImportPath,Dir,GoFiles,Export", pattern)
	listed := json.NewDecoder(bytes.NewReader(fixture.Must(cmd.Output())(t, "go list")))
	exported, checked := map[string]string{}, map[string]*types.Package{}
	foreign := importer.ForCompiler(g.fset, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exported[path])
	})
	config := types.Config{Importer: importFunc(func(path string) (*types.Package, error) {
		if p := checked[path]; p != nil {
			return p, nil
		}
		return foreign.Import(path)
	})}
	for listed.More() { // each package comes after its imports
		var p struct {
			pkg
			Export string
		}
		fixture.Check(t, listed.Decode(&p))
		if exported[p.ImportPath] = p.Export; !strings.HasPrefix(p.ImportPath, module) {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			files = append(files, fixture.Must(parser.ParseFile(g.fset, filepath.Join(p.Dir, name),
				nil, parser.SkipObjectResolution))(t))
		}
		checked[p.ImportPath] = fixture.Must(config.Check(p.ImportPath, g.fset, files, g.info))(t)
		g.addPackage(checked[p.ImportPath])
		all = append(all, files...)
	}
	return all
}

func (g *callGraph) addPackage(p *types.Package) {
	g.own[p] = true
	for _, name := range p.Scope().Names() {
		if o, ok := p.Scope().Lookup(name).(*types.TypeName); ok && !types.IsInterface(o.Type()) {
			if named, ok := o.Type().(*types.Named); ok {
				g.named = append(g.named, named)
			}
		}
	}
}

func (g *callGraph) place(pos token.Pos) string {
	p := g.fset.Position(pos)
	return fmt.Sprintf("%s/%s:%d", filepath.Base(filepath.Dir(p.Filename)),
		filepath.Base(p.Filename), p.Line)
}

func (g *callGraph) add(key any, v *vertex) *vertex {
	g.vertices[key], g.byName[v.name] = v, v
	return v
}

// function returns the vertex of a function or a method. Its name is as in "kv.Store.Apply".
func (g *callGraph) function(f *types.Func) *vertex {
	if f = f.Origin(); g.vertices[f] != nil {
		return g.vertices[f]
	}
	name := f.Name()
	if r := f.Signature().Recv(); r != nil {
		receiver := types.TypeString(r.Type(), (*types.Package).Name)
		name = strings.TrimPrefix(receiver, "*") + "." + name
	} else {
		name = f.Pkg().Name() + "." + name
	}
	v := g.add(f, &vertex{name: name, signature: f.Signature()})
	if !g.own[f.Pkg()] {
		v.foreign = f
	} else if r := f.Signature().Recv(); r != nil && types.IsInterface(r.Type()) {
		v.next = g.implementations(r.Type().Underlying().(*types.Interface), f)
	}
	return v
}

// implementations returns a method of all types that fit an interface.
func (g *callGraph) implementations(of *types.Interface, method *types.Func) (list []*vertex) {
	for _, named := range g.named {
		pointer := types.NewPointer(named)
		o, _, _ := types.LookupFieldOrMethod(pointer, false, method.Pkg(), method.Name())
		if f, ok := o.(*types.Func); ok && f != method &&
			(named.TypeParams() != nil || types.Implements(pointer, of)) {
			list = append(list, g.function(f))
		}
	}
	return list
}

// declared returns the function that n declares, if it does.
func (g *callGraph) declared(n ast.Node) (*vertex, *ast.BlockStmt) {
	switch n := n.(type) {
	case *ast.FuncDecl:
		return g.function(g.info.Defs[n.Name].(*types.Func)), n.Body
	case *ast.FuncLit:
		if g.vertices[n] == nil {
			g.add(n, &vertex{
				name: "func at " + g.place(n.Pos()), signature: g.info.TypeOf(n).(*types.Signature),
			})
		}
		return g.vertices[n], n.Body
	}
	return nil, nil
}

// object returns the variable or the function that an expression names, or is an element of.
func (g *callGraph) object(e ast.Expr) types.Object {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		o := g.info.ObjectOf(e)
		if v, ok := o.(*types.Var); ok {
			return v.Origin()
		}
		return o
	case *ast.SelectorExpr:
		return g.object(e.Sel)
	case *ast.IndexExpr:
		return g.object(e.X)
	case *ast.IndexListExpr:
		return g.object(e.X)
	case *ast.SliceExpr:
		return g.object(e.X)
	case *ast.StarExpr:
		return g.object(e.X)
	case *ast.UnaryExpr:
		return g.object(e.X)
	}
	return nil
}

// hasFunctions reports whether a type is a function, or a container of functions.
func hasFunctions(t types.Type) bool {
	for range 4 { // a type may contain itself
		if t == nil {
			break
		}
		switch u := t.Underlying().(type) {
		case *types.Signature:
			return true
		case interface{ Elem() types.Type }:
			t = u.Elem()
		default:
			return false
		}
	}
	return false
}

// values returns the functions that an expression may have. Of a call it takes one result.
func (g *callGraph) values(e ast.Expr, result int) (list []*vertex) {
	switch e := ast.Unparen(e).(type) {
	case *ast.FuncLit:
		v, _ := g.declared(e)
		return []*vertex{v}
	case *ast.KeyValueExpr:
		return g.values(e.Value, 0)
	case *ast.CompositeLit:
		for _, element := range e.Elts {
			list = append(list, g.values(element, 0)...)
		}
		return list
	case *ast.CallExpr:
		callees := g.callees(e)
		for _, f := range callees {
			if results := f.signature.Results(); result < results.Len() {
				list = append(list, g.holds[results.At(result)]...)
			}
		}
		if len(callees) == 0 || callees[0].foreign != nil { // a conversion, append, slices.Clone
			list = append(list, g.functionArguments(e)...)
		}
		return list
	}
	switch o := g.object(e).(type) {
	case *types.Func:
		return []*vertex{g.function(o)}
	case *types.Var:
		return g.holds[o]
	}
	return nil
}

func (g *callGraph) functionArguments(call *ast.CallExpr) (list []*vertex) {
	for _, arg := range call.Args {
		if hasFunctions(g.info.TypeOf(arg)) {
			list = append(list, g.values(arg, 0)...)
		}
	}
	return list
}

// callees returns what a call may call, and for a method of an interface its implementations too.
func (g *callGraph) callees(call *ast.CallExpr) (list []*vertex) {
	for _, f := range g.values(call.Fun, 0) {
		list = append(list, f)
		if r := f.signature.Recv(); r != nil && types.IsInterface(r.Type()) {
			list = append(list, f.next...)
		}
	}
	return list
}

func (g *callGraph) assign(to types.Object, from ast.Expr, result int) {
	v, ok := to.(*types.Var)
	if !ok || !hasFunctions(v.Type()) {
		return
	}
	v = v.Origin()
	for _, f := range g.values(from, result) {
		if !slices.Contains(g.holds[v], f) {
			g.holds[v], g.grown = append(g.holds[v], f), true
		}
	}
}

// assignNth assigns to the i-th of some variables, from a list of values or from one call.
func (g *callGraph) assignNth(to types.Object, from []ast.Expr, i int) {
	if len(from) == 1 {
		g.assign(to, from[0], i)
	} else if i < len(from) {
		g.assign(to, from[i], 0)
	}
}

// followValues carries functions one step further, through all assignments of any form.
func (g *callGraph) followValues(root ast.Node, within *types.Signature) {
	ast.Inspect(root, func(n ast.Node) bool {
		if f, body := g.declared(n); body != nil {
			g.followValues(body, f.signature)
			return false
		}
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, to := range n.Lhs {
				g.assignNth(g.object(to), n.Rhs, i)
				if n.Tok == token.DEFINE && i < len(n.Rhs) && makesBuffer(n.Rhs[i]) {
					g.buffered[g.object(to)] = true
				}
			}
		case *ast.ValueSpec:
			for i, to := range n.Names {
				g.assignNth(g.object(to), n.Values, i)
			}
		case *ast.ReturnStmt:
			for i := range within.Results().Len() {
				g.assignNth(within.Results().At(i), n.Results, i)
			}
		case *ast.RangeStmt:
			g.assign(g.object(n.Value), n.X, 0)
		case *ast.SendStmt:
			g.assign(g.object(n.Chan), n.Value, 0)
		case *ast.CompositeLit:
			g.assignFields(n)
		case *ast.CallExpr:
			g.assignParameters(n)
		}
		return true
	})
}

func makesBuffer(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	return ok && types.ExprString(call.Fun) == "make" && len(call.Args) == 2
}

func (g *callGraph) assignFields(literal *ast.CompositeLit) {
	t := g.info.TypeOf(literal).Underlying()
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem().Underlying()
	}
	fields, ok := t.(*types.Struct)
	for i := 0; ok && i < len(literal.Elts); i++ {
		if pair, ok := literal.Elts[i].(*ast.KeyValueExpr); ok {
			g.assign(g.object(pair.Key), pair.Value, 0)
		} else {
			g.assign(fields.Field(i), literal.Elts[i], 0)
		}
	}
}

func (g *callGraph) assignParameters(call *ast.CallExpr) {
	for _, f := range g.callees(call) {
		parameters := f.signature.Params()
		for i := 0; i < len(call.Args) && parameters.Len() > 0 && f.foreign == nil; i++ {
			g.assign(parameters.At(min(i, parameters.Len()-1)), call.Args[i], 0)
		}
	}
}

// bodyWalk goes through the statements of one function in their order. A Lock or an Unlock counts
// for the rest of its block, and a deferred Unlock for nothing.
type bodyWalk struct {
	*callGraph
	function *vertex
	held     []*vertex
}

func (w *bodyWalk) does(what *vertex) {
	w.function.link(what)
	for _, mutex := range w.held {
		mutex.link(what)
	}
}

func (w *bodyWalk) waitsAt(n ast.Node) {
	w.does(&vertex{name: "a channel at " + w.place(n.Pos()), blocks: true})
}

func (w *bodyWalk) block(list []ast.Stmt) {
	inner := &bodyWalk{w.callGraph, w.function, slices.Clone(w.held)}
	for _, s := range list {
		ast.Inspect(s, inner.visit)
	}
}

func (w *bodyWalk) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncLit, *ast.GoStmt:
		return false
	case *ast.BlockStmt:
		w.block(n.List)
		return false
	case *ast.CaseClause:
		for _, e := range n.List {
			ast.Inspect(e, w.visit)
		}
		w.block(n.Body)
		return false
	case *ast.CommClause:
		w.block(n.Body)
		return false
	case *ast.SelectStmt:
		if !slices.ContainsFunc(n.Body.List, func(s ast.Stmt) bool {
			return s.(*ast.CommClause).Comm == nil
		}) {
			w.waitsAt(n)
		}
	case *ast.SendStmt:
		if !w.buffered[w.object(n.Chan)] {
			w.waitsAt(n)
		}
	case *ast.UnaryExpr:
		if n.Op == token.ARROW {
			w.waitsAt(n)
		}
	case *ast.RangeStmt:
		w.visitRange(n)
	case *ast.DeferStmt:
		mutex, _ := w.mutexOf(n.Call)
		return mutex == nil
	case *ast.CallExpr:
		w.visitCall(n)
	}
	return true
}

func (w *bodyWalk) visitRange(n *ast.RangeStmt) {
	switch w.info.TypeOf(n.X).Underlying().(type) {
	case *types.Chan:
		w.waitsAt(n)
	case *types.Signature:
		for _, f := range w.values(n.X, 0) {
			w.does(f)
		}
	}
}

// startGoroutines are the foreign functions that call their argument on another goroutine.
var startGoroutines = []string{"sync.WaitGroup.Go", "time.AfterFunc", "context.AfterFunc"}

func (w *bodyWalk) visitCall(call *ast.CallExpr) {
	if mutex, locks := w.mutexOf(call); locks {
		w.does(mutex)
		w.held = append(w.held, mutex)
		return
	} else if mutex != nil {
		w.held = slices.DeleteFunc(w.held, func(v *vertex) bool { return v == mutex })
		return
	}
	if method, ok := call.Fun.(*ast.SelectorExpr); ok &&
		types.TypeString(w.info.TypeOf(method.X), nil) == "hash.Hash" {
		return // its Write is that of io.Writer
	}
	for _, f := range w.values(call.Fun, 0) {
		w.does(f)
		if f.foreign != nil && !slices.Contains(startGoroutines, f.name) {
			for _, passed := range w.functionArguments(call) {
				w.does(passed)
			}
		}
	}
}

// mutexOf returns the mutex that a call locks or unlocks, nil for other calls. All values of one
// field are one mutex.
func (w *bodyWalk) mutexOf(call *ast.CallExpr) (mutex *vertex, locks bool) {
	method, ok := call.Fun.(*ast.SelectorExpr)
	f, _ := w.object(call.Fun).(*types.Func)
	if !ok || f == nil || f.Pkg() == nil || f.Pkg().Path() != "sync" ||
		!strings.HasSuffix(strings.ToLower(f.Name()), "lock") {
		return nil, false
	}
	variable, t := w.object(method.X), w.info.TypeOf(method.X)
	path := w.info.Selections[method].Index()
	for _, embedded := range path[:len(path)-1] {
		if p, ok := t.Underlying().(*types.Pointer); ok {
			t = p.Elem()
		}
		field := t.Underlying().(*types.Struct).Field(embedded)
		variable, t = field.Origin(), field.Type()
	}
	if w.vertices[variable] == nil {
		w.add(variable, &vertex{name: "a holder of the mutex at " + w.place(variable.Pos())})
	}
	return w.vertices[variable], strings.HasSuffix(f.Name(), "Lock")
}
