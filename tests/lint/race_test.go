package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// tests/run/race finds its packages by their text. This test finds them by their syntax.
func TestPackagesWithGoroutinesRunUnderTheRaceDetector(t *testing.T) {
	raced, seen := outputLines(t, "bash", "tests/run/race", "list"), 0
	for _, p := range packages(t) {
		if !slices.ContainsFunc(p.GoFiles, func(name string) bool {
			return startsGoroutines(t, filepath.Join(p.Dir, name))
		}) {
			continue
		}
		seen++
		dir := strings.TrimPrefix(p.ImportPath, module)
		helper := in(dir, "tests") && len(fixture.Find(t, p.Dir, "*_test.go")) == 0
		if !helper && !slices.Contains(raced, dir) {
			t.Errorf("%s starts goroutines, and no test of it runs under the race detector", dir)
		}
	}
	if seen == 0 {
		t.Error("no package starts goroutines")
	}
}

// A test that is renamed would leave the race stages, and go test would not object.
func TestEachPatternOfTheRaceStagesSelectsATest(t *testing.T) {
	for _, line := range outputLines(t, "bash", "tests/run/race", "selected") {
		dir, patterns, _ := strings.Cut(line, " ")
		names := listTestNames(t, filepath.Join(fixture.Root(t), dir))
		for pattern := range strings.SplitSeq(patterns, "|") {
			if !slices.ContainsFunc(names, regexp.MustCompile(pattern).MatchString) {
				t.Errorf("no test of %s matches %s: correct tests/run/race", dir, pattern)
			}
		}
	}
}

func listTestNames(t *testing.T, dir string) (names []string) {
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	for _, path := range fixture.Find(t, dir, "*_test.go") {
		for _, match := range declaration.FindAllSubmatch(fixture.File(t, path), -1) {
			names = append(names, string(match[1]))
		}
	}
	return names
}

func startsGoroutines(t *testing.T, path string) bool {
	file := fixture.Must(parser.ParseFile(token.NewFileSet(), path, nil, 0))(t)
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.GoStmt:
			return true
		case *ast.CallExpr:
			f, ok := n.Fun.(*ast.SelectorExpr)
			if ok && (f.Sel.Name == "Go" || f.Sel.Name == "AfterFunc") {
				return true
			}
		}
	}
	return false
}
