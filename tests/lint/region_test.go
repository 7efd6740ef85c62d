package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// A script may have damaged its engine, so the host reaches that memory only through package
// region. Package image passes whole mappings to the kernel, and reads nothing in them.
func TestOnlyPackageRegionReachesAnEnginesMemory(t *testing.T) {
	seen := false
	for name, text := range repositoryFiles(t, "*.go") {
		if !inAny(name, []string{"js-apps/runtime", "js-apps/api"}) || strings.HasSuffix(name, "_test.go") ||
			inAny(name, []string{"js-apps/runtime/region", "js-apps/runtime/memimage"}) {
			continue
		}
		seen = seen || strings.Contains(text, "ptrAt[")
		for _, line := range rawAccesses(t, text) {
			t.Errorf("%s:%d: this imports unsafe, or keeps a pointer into a region, which can move: "+
				"use ptrAt on the spot, or Region.View", name, line)
		}
	}
	fixture.Equal(t, seen, true, "this test knows how the host reads a region")
}

func TestARawAccessIsFound(t *testing.T) {
	fixture.SlicesEqual(t, rawAccesses(t, `package p
		import _ "unsafe"
		import "unsafe"
		func f() {
			a, b := *ptrAt[T](i, p), ptrAt[T](i, p).Field
			c := ptrAt[T](i, p)
			g(&region.At[T](r, p).Field)
			copy(sliceAt[T](i, p, n), sliceAt[T](i, q, n))
			for range sliceAt[T](i, p, n) {}
			use(i.region.Bytes(p, n))
			*ptrAt[T](i, p) = lib.XJS_NewObject(i.tls, i.ctx)
		}`), []int{3, 6, 7, 9, 10, 11})
}

var (
	regionAccessor = regexp.MustCompile(`^((ptrAt|sliceAt|region\.At|region\.Slice)\[|\w+\.region\.(Bytes|Text)$)`)
	// immediateUsers keep nothing of their arguments, and do not call the engine.
	immediateUsers = []string{"copy", "clear", "append", "string", "appendLatin1", "utf8Size", "appendUTF16"}
)

// rawAccesses returns the lines that break the rule. A blank import is for go:linkname.
func rawAccesses(t *testing.T, source string) (lines []int) {
	fset := token.NewFileSet()
	file := fixture.Must(parser.ParseFile(fset, "", source, 0))(t)
	ast.PreorderStack(file, nil, func(n ast.Node, outer []ast.Node) bool {
		isRaw := false
		switch n := n.(type) {
		case *ast.FuncDecl:
			return n.Name.Name != "ptrAt" && n.Name.Name != "sliceAt"
		case *ast.ImportSpec:
			isRaw = n.Path.Value == `"unsafe"` && n.Name.String() != "_"
		case *ast.CallExpr:
			isRaw = regionAccessor.MatchString(types.ExprString(n.Fun)) &&
				!isUsedOnTheSpot(n, outer)
		}
		if isRaw {
			lines = append(lines, fset.Position(n.Pos()).Line)
		}
		return true
	})
	return lines
}

func isUsedOnTheSpot(access ast.Node, outer []ast.Node) (dereferenced bool) {
	for _, n := range slices.Backward(outer) {
		switch n := n.(type) {
		case *ast.StarExpr, *ast.SelectorExpr, *ast.IndexExpr:
			dereferenced = true
		case *ast.UnaryExpr:
			return dereferenced && n.Op != token.AND
		case *ast.CallExpr:
			return dereferenced || slices.Contains(immediateUsers, types.ExprString(n.Fun))
		case *ast.AssignStmt: // Go finds the place before it calls what is on the right
			return dereferenced &&
				(access.Pos() > n.TokPos || !strings.Contains(types.ExprString(n.Rhs[0]), "lib.X"))
		default:
			return dereferenced
		}
	}
	return false
}
