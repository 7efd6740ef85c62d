package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"reflect"
	"strings"
)

// source is a parsed file.
type source struct {
	text  string
	files *token.FileSet // has only this one, so a position is an offset plus 1
	file  *ast.File
	types *types.Package
}

func parse(text string) (*source, error) {
	s := &source{text: text, files: token.NewFileSet()}
	var err error
	if s.file, err = parser.ParseFile(s.files, "", text, parser.SkipObjectResolution); err != nil {
		return nil, err
	}
	// Only the declarations of types and constants are checked. Those that need an import fail,
	// and then so does sizeOf.
	declarations := &ast.File{Name: s.file.Name}
	for _, d := range s.file.Decls {
		if d, ok := d.(*ast.GenDecl); ok && (d.Tok == token.TYPE || d.Tok == token.CONST) {
			declarations.Decls = append(declarations.Decls, d)
		}
	}
	config := types.Config{Error: func(error) {}}
	s.types, _ = config.Check("", s.files, []*ast.File{declarations}, nil)
	return s, nil
}

// sizeOf returns the bytes of a type on amd64.
func (s *source) sizeOf(kind ast.Expr) (int, error) {
	t, err := types.Eval(s.files, s.types, token.NoPos, s.of(kind))
	if err != nil || !isValid(t.Type) {
		return 0, fmt.Errorf("the size of %q is not known", s.of(kind))
	}
	return int(types.SizesFor("gc", "amd64").Sizeof(t.Type)), nil
}

func isValid(t types.Type) bool {
	switch t := t.Underlying().(type) {
	case *types.Basic:
		return t.Kind() != types.Invalid
	case *types.Array:
		return t.Len() >= 0 && isValid(t.Elem())
	case *types.Struct:
		for field := range t.Fields() {
			if !isValid(field.Type()) {
				return false
			}
		}
		return true
	}
	return false
}

func (s *source) between(from, to token.Pos) string { return s.text[from-1 : to-1] }

func (s *source) of(n ast.Node) string { return s.between(n.Pos(), n.End()) }

// splice returns the text of n, with that of each child replaced.
func (s *source) splice(n ast.Node, replace func(ast.Node) string) string {
	parts := children(n)
	if len(parts) == 0 {
		return s.of(n)
	}
	var out strings.Builder
	at := n.Pos()
	for _, child := range parts {
		out.WriteString(s.between(at, child.Pos()))
		out.WriteString(replace(child))
		at = child.End()
	}
	out.WriteString(s.between(at, n.End()))
	return out.String()
}

func children(n ast.Node) (list []ast.Node) {
	ast.Inspect(n, func(child ast.Node) bool {
		if child != n && child != nil {
			list = append(list, child)
		}
		return child == n
	})
	return list
}

// pattern is an expression in which A, B and C stand for any expression.
type pattern struct{ tree ast.Expr }

func newPattern(text string) pattern {
	tree, err := parser.ParseExpr(text)
	if err != nil {
		panic(err)
	}
	return pattern{tree}
}

// match returns what A, B and C stand for in n.
func (p pattern) match(n ast.Node) (found [3]ast.Expr, ok bool) {
	ok = matchTree(p.tree, n, &found)
	return found, ok
}

func matchTree(want, n ast.Node, found *[3]ast.Expr) bool {
	if id, ok := want.(*ast.Ident); ok && len(id.Name) == 1 && id.Name >= "A" && id.Name <= "C" {
		found[id.Name[0]-'A'], ok = n.(ast.Expr)
		return ok
	}
	if reflect.TypeOf(want) != reflect.TypeOf(n) || label(want) != label(n) {
		return false
	}
	wanted, parts := children(want), children(n)
	if len(wanted) != len(parts) {
		return false
	}
	for k := range wanted {
		if !matchTree(wanted[k], parts[k], found) {
			return false
		}
	}
	return true
}

// label returns what a node of a pattern has beside its type and its children.
func label(n ast.Node) string {
	switch n := n.(type) {
	case *ast.Ident:
		return n.Name
	case *ast.BasicLit:
		return n.Value
	case *ast.UnaryExpr:
		return n.Op.String()
	case *ast.BinaryExpr:
		return n.Op.String()
	}
	return ""
}

func isName(n ast.Node, name string) bool {
	id, ok := n.(*ast.Ident)
	return ok && id.Name == name
}
