package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// mayReadWhole are the files and folders that read nothing of a user's choice.
var mayReadWhole = []string{
	"tests",
	"node/deploy",              // builds images of our own programs
	"node/attest/snp/chain.go", // embedded files
	// files of the kernel
	"node/attest/device/tsm.go", "node/attest/platform/cvm.go", "node/attest/platform/platform.go",
	"node/host/budget/limit.go", "node/host/oslimits/read.go", "node/host/run/swap.go",
}

// A wrong name, as that of a disk image, must be an error and not the end of the memory.
func TestEveryReadHasABound(t *testing.T) {
	for name, text := range repositoryFiles(t, "*.go") {
		if inAny(name, mayReadWhole) || strings.HasSuffix(name, "_test.go") ||
			!strings.Contains(text, ".Read") {
			continue
		}
		for _, line := range unboundedReads(t, text) {
			t.Errorf("%s:%d: this read has no bound: use textfile.ReadBounded or "+
				"textfile.ReadAllBounded", name, line)
		}
	}
}

func TestAnUnboundedReadIsFound(t *testing.T) {
	fixture.SlicesEqual(t, unboundedReads(t, `package p
		func f() {
			os.ReadFile(name)
			io.ReadAll(io.LimitReader(r, 9))
			io.ReadAll(r)
			read := root.ReadFile
			b.ReadFrom(r)
			io.ReadAll(http.MaxBytesReader(w, r, 9))
		}`), []int{3, 5, 6, 7})
}

var boundedReader = regexp.MustCompile(`^(io\.(Limit|NewSection)|http\.MaxBytes)Reader\(`)

// unboundedReads returns the lines that read a file or a stream to its end.
func unboundedReads(t *testing.T, source string) (lines []int) {
	fset := token.NewFileSet()
	ast.Inspect(fixture.Must(parser.ParseFile(fset, "", source, 0))(t), func(n ast.Node) bool {
		unbounded := false
		switch n := n.(type) {
		case *ast.SelectorExpr:
			unbounded = n.Sel.Name == "ReadFile"
		case *ast.CallExpr:
			f := types.ExprString(n.Fun)
			unbounded = (f == "io.ReadAll" || strings.HasSuffix(f, ".ReadFrom")) &&
				len(n.Args) == 1 && !boundedReader.MatchString(types.ExprString(n.Args[0]))
		}
		if unbounded {
			lines = append(lines, fset.Position(n.Pos()).Line)
		}
		return true
	})
	return lines
}
