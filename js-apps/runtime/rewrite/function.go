package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"slices"
	"strings"

	"concordat/js-apps/runtime/rewrite/confine"
)

const (
	// maxFrame is region.MaxFrame. The output asserts it.
	maxFrame = 4608
	// ownPrefix begins the names that the rewrite adds.
	ownPrefix = "own_"
	state     = confine.State
)

// words has the types as which the first word of a JSValue is accessed: an expression for the value
// of the variable's union, and one for the bits of a value that is assigned.
var words = map[string]struct{ read, bits string }{
	"Tuint64_t":     {"%s.Fuint641", "uint64(%s)"},
	"uint64":        {"%s.Fuint641", "uint64(%s)"},
	"uintptr":       {"uintptr(%s.Fuint641)", "uint64(uintptr(%s))"},
	"float64":       {"math.Float64frombits(%s.Fuint641)", "math.Float64bits(%s)"},
	"TJSValueUnion": {"%s", "(%s).Fuint641"},
	"Tint32_t":      {"int32(%s.Fuint641)", ""}, // to write half a word pins the variable
}

// function rewrites one function.
type function struct {
	src    *source
	decl   *ast.FuncDecl
	frame  *frame // nil for none
	labels map[string]*ast.LabeledStmt
	hashes int // that were replaced
	err    error
}

// rewriteBody returns the new body of a function.
func rewriteBody(src *source, decl *ast.FuncDecl) (string, error) {
	frame, err := readFrame(src, decl.Body)
	if err != nil {
		return "", err
	}
	f := &function{src: src, decl: decl, frame: frame, labels: readLabels(decl.Body)}
	body := f.text(decl.Body)
	entry, exit := "", ""
	if f.isTestedOnEntry() {
		entry = testLimbs
	}
	if frame != nil {
		entry += f.enter()
		if decl.Type.Results == nil {
			exit = "; " + f.leave()
		}
	}
	return "{" + entry + body[1:len(body)-1] + exit + "}", errors.Join(f.err, f.checkHashes())
}

// enter returns the code that begins a frame. A frame counts even if it needs no memory any more:
// so the limit of the stack is reached at the same call as in the plain engine.
func (f *function) enter() string {
	code := ""
	if f.frame.size > 0 {
		code = state + ".Frames++; "
	}
	if f.frame.inMemory {
		code += fmt.Sprintf("%[1]s := %[2]s.Top; if %[1]s-%[2]s.Base >= %[2]s.Room "+
			"{ %[1]s = %[2]s.Seek(0) }; %[2]s.Top = %[1]s + %[3]d; ",
			f.frame.base, state, (f.frame.size+15)&^15)
	}
	for _, v := range f.frame.variables {
		if !v.pinned {
			code += fmt.Sprintf("var %s TJSValue; _ = %[1]s; ", v.name())
		}
	}
	return code
}

// leave returns the code that ends a frame. A panic skips it, but also ends the isolate.
func (f *function) leave() string {
	var code []string
	if f.frame.size > 0 {
		code = append(code, state+".Frames--")
	}
	if f.frame.inMemory {
		code = append(code, state+".Top = "+f.frame.base)
	}
	return strings.Join(code, "; ")
}

func (v *variable) name() string { return fmt.Sprint(ownPrefix, v.offset) }

// text returns the new text of a node.
func (f *function) text(n ast.Node) string {
	if f.frame != nil {
		if text, ok := f.frameText(n); ok {
			return text
		}
	}
	f.refuseUnknown(n)
	if text, ok := f.haltingText(n); ok {
		return text
	}
	if text, ok := f.keyedText(n); ok {
		return text
	}
	if text, ok := f.sortText(n); ok {
		return text
	}
	if text, ok := f.shortcut(n); ok {
		return text
	}
	if text, ok := f.libraryText(n); ok {
		return text
	}
	return f.src.splice(n, f.text)
}

// frameText rewrites what concerns the frame.
func (f *function) frameText(n ast.Node) (string, bool) {
	if s, ok := n.(ast.Stmt); ok && slices.Contains(f.frame.prologue, s) {
		return "", true
	}
	switch n := n.(type) {
	case *ast.StarExpr:
		if a, ok := f.frame.accesses[n]; ok && a.kind == "TJSValue" {
			return a.name(), true
		} else if ok {
			return fmt.Sprintf(words[a.kind].read, a.name()+".Fu"), true
		}
	case *ast.AssignStmt:
		if a, ok := f.frame.accesses[n.Lhs[0]]; ok && a.kind != "TJSValue" {
			bits := fmt.Sprintf(words[a.kind].bits, f.text(n.Rhs[0]))
			return a.name() + ".Fu.Fuint641 = " + bits, true
		}
	case *ast.CallExpr:
		if libcName(n.Fun) == "X__builtin_alloca" && f.frame.hasAlloca {
			return state + ".Alloca(" + f.text(n.Args[1]) + ")", true
		}
	case *ast.ReturnStmt:
		return f.returnText(n), true
	}
	return "", false
}

// returnText evaluates the result while the frame still exists.
func (f *function) returnText(n *ast.ReturnStmt) string {
	if len(n.Results) == 0 {
		return "{ " + f.leave() + "; return }"
	}
	results := f.decl.Type.Results
	if results.NumFields() != 1 || len(results.List[0].Names) != 1 {
		f.err = errors.New("it has not one result with a name")
		return ""
	}
	return fmt.Sprintf("{ %s = %s; %s; return }",
		results.List[0].Names[0].Name, f.text(n.Results[0]), f.leave())
}

// refuseUnknown fails for whatever could use a frame in a way that the rewrite does not know.
func (f *function) refuseUnknown(n ast.Node) {
	unknown := false
	switch n := n.(type) {
	case *ast.DeferStmt, *ast.GoStmt, *ast.FuncLit, *ast.RangeStmt:
		unknown = true
	case *ast.AssignStmt:
		unknown = n.Tok == token.DEFINE && slices.ContainsFunc(n.Lhs, f.hides)
	case *ast.ValueSpec:
		unknown = slices.ContainsFunc(n.Names, func(name *ast.Ident) bool { return f.hides(name) })
	case *ast.Ident:
		unknown = strings.HasPrefix(n.Name, ownPrefix) ||
			slices.Contains([]string{"region", "clib", "recover"}, n.Name)
	case *ast.SelectorExpr:
		name := strings.ToLower(n.Sel.Name)
		unknown = isName(n.X, "tls") || isName(n.X, "libc") &&
			(strings.HasSuffix(name, "alloca") || strings.HasSuffix(name, "jmp") || name == "newtls")
	}
	if unknown {
		f.err = fmt.Errorf("it has %.60q", f.src.of(n))
	}
}

// hides reports whether a new variable would hide one that the added code uses.
func (f *function) hides(name ast.Expr) bool {
	taken := []string{"tls", "libc", "math", "unsafe"}
	if f.frame != nil {
		taken = append(taken, f.frame.base)
		if results := f.decl.Type.Results; results != nil && results.List[0].Names != nil {
			taken = append(taken, results.List[0].Names[0].Name)
		}
	}
	return slices.Contains(taken, label(name))
}
