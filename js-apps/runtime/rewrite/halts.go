package main

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// The rewritten engine can be halted wherever it is: see cstack.Halt. Work that takes long either
// repeats a backward branch, or is done by one of libc's functions for memory and strings. Each of
// these tests the request first.

// haltWith is followed by the name of a cause, and a parenthesis.
const haltWith = stack + ".Halted = true; panic(cstack."

// testRequest loads the flag atomically, or the compiler could load it once for a whole loop.
const testRequest = "if own_atomic.LoadUint32(&" + stack + ".HaltRequested) != 0 { " +
	haltWith + "Overdue) }; "

// haltAdditions is appended to the engine.
const haltAdditions = `
func init() { cstack.Rewritten = true }

func own_unlessHalted(tls *libc.TLS) *libc.TLS { ` + testRequest + `return tls }

func own_abort(tls *libc.TLS) { ` + haltWith + `Aborted) }
`

// dispatchLabel precedes the interpreter's loop over instructions. That loop needs no test: a
// script's own branches and calls check the time, and code without them ends.
const dispatchLabel = "restart"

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

// findDispatchLoop returns the interpreter's loop over instructions, and nil in other functions.
func findDispatchLoop(decl *ast.FuncDecl, labels map[string]*ast.LabeledStmt) ast.Stmt {
	if decl.Name.Name != interpreter {
		return nil
	}
	list := decl.Body.List
	k := slices.Index(list, ast.Stmt(labels[dispatchLabel]))
	if k < 0 || k+1 == len(list) {
		return nil
	}
	return list[k+1]
}

// takesLock reports whether a function takes one of the engine's locks, which all isolates share. A
// panic would leave it locked. The only such loops that a script reaches are over the waiters of
// Atomics, and no script may wait.
func takesLock(src *source, decl *ast.FuncDecl) bool {
	return strings.Contains(src.of(decl.Body), "libc.Xpthread_mutex_lock(")
}

// haltingText returns n with a test of the request, if it needs one.
func (f *function) haltingText(n ast.Node) (string, bool) {
	if f.takesLock {
		return "", false
	}
	switch n := n.(type) {
	case *ast.ForStmt:
		if n == f.dispatchLoop || f.isTestedOnEntry() {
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
	case *ast.CallExpr:
		return f.libcCallText(n)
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

// libcCallText rewrites the calls of libc that can take long, or end the process.
func (f *function) libcCallText(call *ast.CallExpr) (string, bool) {
	callee, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !isName(callee.X, "libc") {
		return "", false
	}
	name := callee.Sel.Name
	if name == "Xabort" {
		return "own_abort(tls)", true
	}
	if !strings.HasPrefix(name, "Xmem") && !strings.HasPrefix(name, "Xstr") {
		return "", false
	}
	return f.src.splice(call, func(part ast.Node) string {
		if part == call.Args[0] {
			return "own_unlessHalted(tls)"
		}
		return f.text(part)
	}), true
}
