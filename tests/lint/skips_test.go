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

// maySkip are the files and folders whose skips are right without a flag.
var maySkip = []string{
	"tests/fixture/skip.go",
	"node/deploy", // tests/run/deploy fails if one of them skips
	"js-apps/runtime/memimage/watch_linux_test.go", // a test of code that older kernels never run
}

// A test skips itself only because of a flag. What lacks a tool calls fixture.Missing.
func TestNoTestSkipsSilently(t *testing.T) {
	for name, text := range repositoryFiles(t, "*.go") {
		if !inAny(name, maySkip) && strings.Contains(text, ".Skip") {
			for _, line := range silentSkips(t, text) {
				t.Errorf("%s:%d: no flag asks for this skip: use fixture.Missing", name, line)
			}
		}
	}
}

func TestASilentSkipIsFound(t *testing.T) {
	fixture.SlicesEqual(t, silentSkips(t, `package p
		func TestX(t *testing.T) {
			if err != nil { t.Skip(err) }
			if testing.Short() { t.Skip() }
			if *folder == "" { t.Skipf("") }
			if !*long || err != nil { t.SkipNow() }
			t.Skip()
		}
		func FuzzX(f *testing.F) { t.Skip() }`), []int{3, 4, 6, 7})
}

var (
	skipCall      = regexp.MustCompile(`^(t|b|tb)\.Skip(f|Now)?$`)
	flagCondition = regexp.MustCompile(`^!?\*\w+( [=!<>]+ \S+)?$`)
)

// silentSkips returns the lines of skips that no flag guards. A fuzz target may skip an input.
func silentSkips(t *testing.T, source string) (lines []int) {
	fset := token.NewFileSet()
	file := fixture.Must(parser.ParseFile(fset, "", source, 0))(t)
	ast.PreorderStack(file, nil, func(n ast.Node, parents []ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if ok && skipCall.MatchString(types.ExprString(call.Fun)) &&
			!slices.ContainsFunc(parents, allowsSkip) {
			lines = append(lines, fset.Position(n.Pos()).Line)
		}
		return true
	})
	return lines
}

func allowsSkip(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncDecl:
		return strings.HasPrefix(n.Name.Name, "Fuzz")
	case *ast.IfStmt:
		return flagCondition.MatchString(types.ExprString(n.Cond))
	}
	return false
}
