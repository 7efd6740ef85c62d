// Package confine is the second pass of the command rewrite. After it the engine's pointers are
// offsets into a region, its function pointers are numbers in tables of one signature each, and
// each of its recursions has a bound. It refuses every use of a pointer that it does not know.
package confine

import (
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"
)

// State is the expression by which the engine's functions reach their region.Region.
const State = "(*region.Region)(unsafe.Pointer(tls))"

// Options describe the engine to be made.
type Options struct {
	// Masked chooses region.Masked, and not region.Wide.
	Masked bool
	// Entries are the functions that the host calls.
	Entries []string
	// IsArithmetic reports whether a function of libc takes and gives only numbers.
	IsArithmetic func(name string) bool
}

// pass has what is known of the whole engine.
type pass struct {
	Options
	*program
	layout
	// checked has the functions that count down to a check of the stack.
	checked map[string]bool
	// inFunction is false in what initialises the package, before there is a region.
	inFunction bool
	errs       []error
}

// Package returns the confined files of a package, in the same order.
func Package(texts []string, o Options) ([]string, error) {
	program, err := load(texts)
	if err != nil {
		return nil, err
	}
	p := &pass{Options: o, program: program}
	for _, name := range o.Entries {
		if p.function(name) == nil {
			return nil, fmt.Errorf("the engine has no function %s", name)
		}
		p.reach(name)
	}
	p.reach(textsVariable)
	if err := p.firstTypeError(); err != nil {
		return nil, err
	}
	p.layOut()
	p.checked = breakCycles(p.callGraph(),
		func(name string) int { return len(p.of(p.decls[name])) })
	var confined []string
	for _, file := range p.files {
		var out strings.Builder
		out.WriteString(p.between(file.FileStart, file.Name.End()))
		for _, d := range file.Decls {
			if text := p.declaration(d); text != "" {
				out.WriteString("\n" + text + "\n")
			}
		}
		confined = append(confined, out.String())
	}
	confined[0] += p.installation()
	return confined, errors.Join(p.errs...)
}

// refuse makes the pass fail.
func (p *pass) refuse(n ast.Node, why string) string {
	p.errs = append(p.errs, fmt.Errorf("%.80q cannot be confined: %s", p.of(n), why))
	return "_"
}

// declaration returns the new text of a declaration, or "" if it is dropped.
func (p *pass) declaration(d ast.Decl) string {
	name := p.declaredName(d)
	if name == "" || name == "_" {
		return p.of(d)
	} else if !p.live[name] {
		return ""
	}
	f, isFunction := d.(*ast.FuncDecl)
	p.inFunction = isFunction && f.Name.Name != "init"
	switch {
	case !isFunction:
		return p.splice(d)
	case !p.inFunction:
		return "func init() " + p.text(f.Body)
	}
	body, entry := p.text(f.Body), ""
	if p.checked[name] {
		entry = countDown
	}
	if strings.Contains(body, fixedBase) {
		entry += fixedBase + " := " + State + ".Mem; "
	}
	signature := p.between(f.Name.End(), f.Body.Pos())
	return p.entryPoint(f, signature) + "func " + p.innerName(name) + signature + "{" + entry + body[1:]
}

// text returns the new text of a node.
func (p *pass) text(n ast.Node) string {
	if text, ok := p.functionPointerText(n); ok {
		return text
	}
	if text, ok := p.accessText(n); ok {
		return text
	}
	if !p.inFunction {
		return p.splice(n)
	}
	if text, ok := p.simplifiedText(n); ok {
		return text
	}
	switch n := n.(type) {
	case *ast.Ident:
		if name := p.globalName(n); name != "" {
			return p.innerName(name)
		}
	case *ast.SelectorExpr:
		switch from, name := p.of(n.X), n.Sel.Name; {
		case from == "unsafe":
			return p.refuse(n, "this use of unsafe is unknown")
		case from == "libc" && !numberFunction.MatchString(name) && !p.IsArithmetic(name):
			return p.refuse(n, "libc would take offsets for addresses")
		}
	}
	return p.splice(n)
}

// splice returns the text of n, with the new text of each child.
func (p *pass) splice(n ast.Node) string {
	var out strings.Builder
	at := n.Pos()
	ast.Inspect(n, func(child ast.Node) bool {
		if child != n && child != nil {
			out.WriteString(p.between(at, child.Pos()))
			out.WriteString(p.text(child))
			at = child.End()
		}
		return child == n
	})
	out.WriteString(p.between(at, n.End()))
	return out.String()
}

// argumentsOf returns the arguments if n is a call of the named function, and otherwise nil.
func (p *pass) argumentsOf(n ast.Node, function string) []ast.Expr {
	if call, ok := n.(*ast.CallExpr); ok && p.of(call.Fun) == function {
		return call.Args
	}
	return nil
}

// conversion reads T(x).
func (p *pass) conversion(n ast.Node) (to types.Type, x ast.Expr) {
	if call, ok := n.(*ast.CallExpr); ok && p.info.Types[call.Fun].IsType() {
		return p.info.TypeOf(call.Fun), call.Args[0]
	}
	return nil, nil
}

// reinterpretation reads T(unsafe.Pointer(&x)).
func (p *pass) reinterpretation(n ast.Node) (to types.Type, x ast.Expr) {
	to, pointer := p.conversion(n)
	if inner := p.argumentsOf(pointer, "unsafe.Pointer"); inner != nil {
		if address, ok := ast.Unparen(inner[0]).(*ast.UnaryExpr); ok && address.Op == token.AND {
			return to, address.X
		}
	}
	return nil, nil
}
