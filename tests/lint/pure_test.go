package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"concordat/tests/fixture"
)

// pure lists packages that get time, randomness and bytes as arguments, so that a test or a
// simulation controls everything in them.
var pure = []string{
	"ledger", "ledger/cose", "ledger/base/jsondoc", "ledger/keys", "ledger/keys/internal/p384",
	"ledger/cosign", "ledger/txtime", "js-apps/jobs", "js-apps/erasure", "ledger/keyring",
	"ledger/answer", "ledger/proof", "ledger/disclosure",
	"ledger/merkle", "ledger/base/escape", "ledger/prefix", "ledger/receipt",
	"ledger/sealed", "ledger/secret", "ledger/base/sha", "ledger/share", "ledger/snapshot",
	"ledger/witness", "node/tools/follow/alert", "node/tools/follow/internal/sourceplan",
	"consensus/core", "consensus/wellness",
	"governance", "governance/auth", "governance/preview", "governance/snpfloor",
	"governance/tables", "governance/jwtkeys", "governance/certs",
	"governance/action", "governance/electorate", "governance/organisation", "governance/orgcert",
	"ledger/base/diff", "ledger/didx509", "ledger/scitt",
	"js-apps/onnx/protocol", "node/attest/dcap", "node/attest/snp",
	"js-apps/onnx", "js-apps/onnx/tensor", "js-apps/onnx/internal/file", "js-apps/onnx/internal/op",
	"js-apps/onnx/internal/array", "js-apps/onnx/internal/standard", "js-apps/onnx/internal/ml",
	"js-apps/onnx/internal/text",
}

// outside lists packages that reach anything else than their arguments.
var outside = []string{
	"os", "os/exec", "net", "net/http", "syscall", "math/rand", "math/rand/v2", "crypto/rand",
}

// clock lists the functions of package time that depend on when they are called.
var clock = []string{
	"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTicker", "NewTimer",
}

func TestPurePackagesTakeTimeAndChanceAsArguments(t *testing.T) {
	seen := 0
	for _, p := range packages(t) {
		if !slices.Contains(pure, p.ImportPath[len(module):]) {
			continue
		}
		seen++
		for _, imp := range p.Imports {
			if slices.Contains(outside, imp) {
				t.Errorf("%s imports %s but is pure", p.ImportPath, imp)
			}
		}
		for _, name := range p.GoFiles {
			for _, what := range impurities(t, filepath.Join(p.Dir, name), nil) {
				t.Errorf("%s/%s: %s but is pure", p.ImportPath, name, what)
			}
		}
	}
	if seen != len(pure) {
		t.Errorf("%d of the %d pure packages were found", seen, len(pure))
	}
}

// impurities returns the places where a file depends on more than its arguments. source may be nil,
// and the file is then read.
func impurities(t *testing.T, file string, source any) (found []string) {
	fset := token.NewFileSet()
	f := fixture.Must(parser.ParseFile(fset, file, source, 0))(t)
	note := func(n ast.Node, what string) {
		found = append(found, fmt.Sprintf("line %d %s", fset.Position(n.Pos()).Line, what))
	}
	clockName := importName(f, "time")
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			note(n, "starts a goroutine")
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && x.Name == clockName &&
				slices.Contains(clock, n.Sel.Name) {
				note(n, "uses time."+n.Sel.Name)
			}
		}
		return true
	})
	return found
}

func TestImpuritiesAreSeen(t *testing.T) {
	got := impurities(t, "x.go", `package x
import clock "time"
func f(at clock.Time) clock.Duration {
	go f(at)
	return clock.Since(at)
}
var now = clock.Now`)
	want := []string{"line 4 starts a goroutine", "line 5 uses time.Since", "line 7 uses time.Now"}
	fixture.SlicesEqual(t, got, want, "found")
}

// importName returns a file's name for a package, "" if it does not import it.
func importName(f *ast.File, pkg string) string {
	for _, imp := range f.Imports {
		if p, _ := strconv.Unquote(imp.Path.Value); p != pkg {
			continue
		}
		if imp.Name != nil {
			return imp.Name.Name
		}
		return path.Base(pkg)
	}
	return ""
}
