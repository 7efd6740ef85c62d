package main

import (
	"go/ast"
	"go/token"
	"slices"
)

// The rewritten engine can be halted wherever it is: see region.Halt. Work that takes long either
// repeats a backward branch, or is done by one of clib's functions for memory and strings. Each of
// these tests the request first.

// haltWith is followed by the name of a cause, and a parenthesis.
const haltWith = state + ".Halted = true; panic(region."

// testRequest loads the flag atomically, or the compiler could load it once for a whole loop.
const testRequest = "if own_atomic.LoadUint32(&" + state + ".HaltRequested) != 0 { " +
	haltWith + "Overdue) }; "

// abort is C's abort().
const abort = haltWith + "Aborted)"

// readLabels returns the labelled statements of a function.
func readLabels(body *ast.BlockStmt) map[string]*ast.LabeledStmt {
	labels := map[string]*ast.LabeledStmt{}
	ast.Inspect(body, func(n ast.Node) bool {
		if s, ok := n.(*ast.LabeledStmt); ok {
			labels[s.Label.Name] = s
		}
		return true
	})
	return labels
}

// haltingText returns n with a test of the request, if it needs one.
func (f *function) haltingText(n ast.Node) (string, bool) {
	switch n := n.(type) {
	case *ast.ForStmt:
		if f.isTestedOnEntry() {
			break
		}
		return f.src.splice(n, func(part ast.Node) string {
			if part == n.Body {
				return withTest(f.text(part), hasContinue(n.Body))
			}
			return f.text(part)
		}), true
	case *ast.BranchStmt:
		if n.Tok == token.GOTO && f.labels[n.Label.Name].Pos() < n.Pos() {
			return "{ " + testRequest + f.src.of(n) + " }", true
		}
	}
	return "", false
}

// withTest returns the body of a loop with a test at its end, which costs nothing if the loop ends
// in its first round. A continue would pass that by: then the test comes first.
func withTest(body string, continues bool) string {
	if continues {
		return "{" + testRequest + body[1:]
	}
	return body[:len(body)-1] + "; " + testRequest + "}"
}

func hasContinue(body *ast.BlockStmt) (found bool) {
	ast.Inspect(body, func(n ast.Node) bool {
		branch, ok := n.(*ast.BranchStmt)
		found = found || ok && branch.Tok == token.CONTINUE
		return !found
	})
	return found
}

// limbLoops each pass once over a big integer, which has at most a million bits. They test the
// request on entry, and not for each limb.
var limbLoops = []string{
	"_mp_add", "_mp_sub", "_mp_mul1", "_mp_div1", "_mp_add_mul1", "_mp_sub_mul1", "_mp_div1norm",
	"_mp_shl", "_mp_shr",
}

func (f *function) isTestedOnEntry() bool { return slices.Contains(limbLoops, f.decl.Name.Name) }

// testLimbs begins those functions. Only a damaged engine has so many limbs.
const testLimbs = testRequest + "if uint32(n) > 1<<20 { " + haltWith + "Damaged) }; "
