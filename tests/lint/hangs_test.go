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

func TestEveryTestPackageHasTheWatchdog(t *testing.T) {
	const watchdog = module + "tests/fixture/watchdog"
	seen := false
	format := "{{.ImportPath}} {{join .Deps ` `}}"
	listed := outputLines(t, "go", "list", "-tags=integration", "-test", "-f", format, "./...")
	for _, line := range listed {
		packages := strings.Fields(line)
		tested, isTest := strings.CutSuffix(packages[0], ".test")
		seen = seen || isTest
		if isTest && !slices.Contains(packages, watchdog) {
			t.Errorf("the tests of %s could hang: import %s", tested, watchdog)
		}
	}
	if !seen {
		t.Error("go list names no tests")
	}
}

// The watchdog ends every other endless loop. It takes new subtests for progress. A round that is a
// subtest or a bubble also ends by a skip, before it can set the condition that ends the loop.
func TestLoopsAroundSubtestsHaveABound(t *testing.T) {
	for name, text := range repositoryFiles(t, "*_test.go") {
		for _, line := range unboundedLoops(t, text) {
			t.Errorf("%s:%d: this loop may never end: range over fixture.Rounds", name, line)
		}
	}
}

func TestAnUnboundedLoopIsFound(t *testing.T) {
	fixture.SlicesEqual(t, unboundedLoops(t, `package p
		func TestX(t *testing.T) {
			for at, reached := 0, true; reached; at++ { synctest.Test(t, f) }
			for at := 1; ; at++ { for range 3 { t.Run("", f) } }
			for !done() { t.Run("", f) }
			for at := 0; at < 9 && !done(); at++ { t.Run("", f) }
			for range fixture.Rounds(t) { t.Run("", f) }
			for !done() { step() }
		}`), []int{3, 4, 5})
}

var subtestCall = regexp.MustCompile(`^(t\.Run|synctest\.Test)$`)

// unboundedLoops returns the lines of loops that start subtests, and compare nothing with a limit.
func unboundedLoops(t *testing.T, source string) (lines []int) {
	fset := token.NewFileSet()
	for n := range ast.Preorder(fixture.Must(parser.ParseFile(fset, "", source, 0))(t)) {
		loop, ok := n.(*ast.ForStmt)
		if !ok || loop.Cond != nil && strings.ContainsAny(types.ExprString(loop.Cond), "<>") {
			continue
		}
		if slices.ContainsFunc(slices.Collect(ast.Preorder(loop.Body)), startsSubtest) {
			lines = append(lines, fset.Position(loop.Pos()).Line)
		}
	}
	return lines
}

func startsSubtest(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	return ok && subtestCall.MatchString(types.ExprString(call.Fun))
}
