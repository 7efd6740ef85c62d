package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
)

// This file decides which variables of a frame become Go's. C reaches an object only by an address
// that was derived from the object's own. So a variable can leave the frame if each address that
// may belong to its object is dereferenced on the spot. The others keep their offsets.

// span is a part of a frame.
type span struct{ offset, size int }

func (s span) end() int { return s.offset + s.size }

func (s span) overlaps(o span) bool { return s.offset < o.end() && o.offset < s.end() }

// variable is a JSValue, or a union of a float and its bits.
type variable struct {
	span
	pinned bool // it must stay in the frame
}

// access is *(*kind)(address of a variable).
type access struct {
	*variable
	kind string
}

const valueBytes, wordBytes = 16, 8

var (
	vaList       = newPattern("libc.VaList")
	dereferences = []pattern{
		newPattern("*(*A)(unsafe.Pointer(B))"), newPattern("*(*A)(unsafe.Add(nil, B))"),
	}
	// The translator declares a variable of a frame as `var _ /* name at bp+8 */ Type`. It does not
	// declare parameters, those of inlined functions, and temporary objects.
	offsetComment = regexp.MustCompile(`^ /\* \w+ at bp\+(\d+) \*/ $`)
)

// promoteVariables sets variables, accesses and inMemory.
func (f *frame) promoteVariables(src *source, body *ast.BlockStmt) error {
	declared, err := f.readDeclarations(src, body)
	if err != nil {
		return err
	}
	f.findVariables(body, declared)
	reached, err := f.findAddresses(body, declared)
	f.inMemory = f.hasAlloca || len(reached) > 0
	for _, v := range f.variables {
		v.pinned = slices.ContainsFunc(reached, v.overlaps) || slices.ContainsFunc(f.variables,
			func(other *variable) bool { return other != v && other.overlaps(v.span) })
		f.inMemory = f.inMemory || v.pinned
	}
	for n, a := range f.accesses {
		if a.pinned {
			delete(f.accesses, n)
		}
	}
	return err
}

// readDeclarations returns the declared objects of the frame.
func (f *frame) readDeclarations(src *source, body *ast.BlockStmt) (declared []span, err error) {
	for _, s := range body.List {
		d, ok := s.(*ast.DeclStmt)
		if !ok {
			continue
		}
		spec, ok := d.Decl.(*ast.GenDecl).Specs[0].(*ast.ValueSpec)
		if !ok || !isName(spec.Names[0], "_") || spec.Type == nil {
			continue
		}
		m := offsetComment.FindStringSubmatch(src.between(spec.Names[0].End(), spec.Type.Pos()))
		if m == nil {
			return nil, fmt.Errorf("%q has no offset", src.of(d))
		}
		var object span
		object.offset, _ = strconv.Atoi(m[1])
		if object.size, err = src.sizeOf(spec.Type); err != nil {
			return nil, err
		}
		if object.end() > f.size || slices.ContainsFunc(declared, object.overlaps) {
			return nil, fmt.Errorf("%q overlaps another variable, or the frame's end", src.of(d))
		}
		declared = append(declared, object)
	}
	return declared, nil
}

// dereference reads *(*kind)(bp + offset).
func (f *frame) dereference(n ast.Node) (kind string, offset int, ok bool) {
	for _, p := range dereferences {
		if m, ok := p.match(n); ok {
			offset, ok = f.offsetOf(m[1])
			return label(m[0]), offset, ok
		}
	}
	return "", 0, false
}

// findVariables collects each JSValue that is accessed and is no part of a larger declared object,
// and likewise each word.
func (f *frame) findVariables(body *ast.BlockStmt, declared []span) {
	ast.Inspect(body, func(n ast.Node) bool {
		kind, offset, ok := f.dereference(n)
		if !ok {
			return true
		}
		value, word := span{offset, valueBytes}, span{offset, wordBytes}
		_, isWord := words[kind]
		if kind == "TJSValue" && value.end() <= f.size &&
			(slices.Contains(declared, value) || !slices.ContainsFunc(declared, value.overlaps)) {
			f.addVariable(value)
		} else if isWord && slices.Contains(declared, word) ||
			kind == "TJSValueUnion" && !slices.ContainsFunc(declared, word.overlaps) {
			f.addVariable(word)
		}
		return true
	})
}

func (f *frame) addVariable(s span) {
	if v := f.variableAt(s.offset); v != nil {
		v.size = max(v.size, s.size)
	} else {
		f.variables = append(f.variables, &variable{span: s})
	}
}

func (f *frame) variableAt(offset int) *variable {
	for _, v := range f.variables {
		if v.offset == offset {
			return v
		}
	}
	return nil
}

// accessAt reports whether n reads or writes a whole variable, or the first word of a JSValue.
func (f *frame) accessAt(n ast.Node) (access, bool) {
	kind, offset, ok := f.dereference(n)
	a := access{f.variableAt(offset), kind}
	_, isWord := words[kind]
	return a, ok && a.variable != nil && (isWord || kind == "TJSValue" && a.size == valueBytes)
}

// findAddresses records the accesses, and returns all that any other address may reach.
func (f *frame) findAddresses(body *ast.BlockStmt, declared []span) (reached []span, err error) {
	f.accesses = map[ast.Node]access{}
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		if a, ok := f.accessAt(n); ok {
			f.accesses[n] = a
			return false
		}
		if offset, ok := f.offsetOf(n); ok {
			reached = append(reached, f.objectAt(offset, declared))
			return false
		}
		for _, place := range f.placesOf(n) {
			if a, ok := f.accessAt(enclosingValue(place)); ok {
				reached = append(reached, f.objectAt(a.offset, declared))
			}
		}
		if sum, ok := n.(*ast.BinaryExpr); ok && sum.Op == token.ADD && isName(sum.Y, f.base) {
			err = errors.New("an address does not begin with its frame")
		}
		if arguments, values, ok := f.variadicArguments(n); ok {
			reached = append(reached, arguments)
			for _, value := range values {
				ast.Inspect(value, visit)
			}
			return false
		}
		return true
	}
	for _, s := range body.List {
		if !slices.Contains(f.prologue, s) {
			ast.Inspect(s, visit)
		}
	}
	// The next frame follows without a gap.
	if slices.ContainsFunc(reached, func(s span) bool { return s.end() > f.size }) {
		err = errors.New("an address is outside its frame")
	}
	return reached, err
}

// objectAt returns the most that an object with this address can be. One that is not declared may
// go on until the next that is. `bp + 8` may also be a field of an object at 0.
func (f *frame) objectAt(offset int, declared []span) span {
	from, to := 0, max(f.size, offset+1)
	for _, object := range declared {
		switch {
		case object.overlaps(span{offset, 1}):
			return object
		case object.offset <= offset:
			from = offset
		default:
			to = min(to, object.offset)
		}
	}
	return span{from, to - from}
}

// variadicArguments reads libc.VaList(bp + offset, values...), which writes a word for each value.
func (f *frame) variadicArguments(n ast.Node) (arguments span, values []ast.Expr, ok bool) {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return span{}, nil, false
	}
	if _, ok := vaList.match(call.Fun); !ok {
		return span{}, nil, false
	}
	offset, ok := f.offsetOf(call.Args[0])
	return span{offset, wordBytes * max(len(call.Args)-1, 1)}, call.Args[1:], ok
}

// placesOf returns the operands whose address n takes, or that it changes otherwise than by a
// single `=` of at least a word.
func (f *frame) placesOf(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.UnaryExpr:
		if n.Op == token.AND {
			return []ast.Expr{n.X}
		}
	case *ast.SliceExpr:
		return []ast.Expr{n.X}
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.AssignStmt:
		kind, _, _ := f.dereference(ast.Unparen(n.Lhs[0]))
		word, ok := words[kind]
		if n.Tok != token.ASSIGN || len(n.Lhs) > 1 || ok && word.bits == "" {
			return n.Lhs
		}
	}
	return nil
}

// enclosingValue returns x for x.field and x[k].
func enclosingValue(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.ParenExpr:
		return enclosingValue(e.X)
	case *ast.SelectorExpr:
		return enclosingValue(e.X)
	case *ast.IndexExpr:
		return enclosingValue(e.X)
	}
	return e
}
