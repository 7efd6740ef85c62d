package main

import (
	"fmt"
	"go/ast"
)

// Shortcuts are cheaper forms of the translator's idioms, and functions that Go's compiler does not
// inline into one as large as the interpreter.

const interpreter = "_JS_CallInternal"

// expanded has the SHA-256 of the functions that this file repeats by hand.
var expanded = map[string]string{
	"_set_value":          "396169f05a7d49eae31536585886bdbd71b54836e86bac57d10c4c5b9e7eb01f",
	"_lre_poll_timeout":   "9ded21d858eb505c720c9a27d8c505604b825b31597eb2af78093898905e0226",
	"_js_poll_interrupts": "b90515b2b6335bdab3380ffd813bbc3bba178facb24d0f202c21090efdb601e2",
}

// additions is appended to the engine.
const additions = `
const _ = uint(region.MaxFrame - %d)

func own_fmod(tls *libc.TLS, x, y float64) float64 {
	if x >= 1 && x < 1<<62 && y >= 1 && y < 1<<62 {
		if a, b := int64(x), int64(y); float64(a) == x && float64(b) == y {
			return float64(a %% b)
		}
	}
	return libc.Xfmod(` + state + `.Libc, x, y)
}
`

// setValue is _set_value. Its frame counts while it calls.
const setValue = "{ own_at, own_new := %[2]s, %[3]s; " +
	"own_old := *(*TJSValue)(unsafe.Add(nil, own_at)); " +
	"*(*TJSValue)(unsafe.Add(nil, own_at)) = own_new; " +
	"if uint32(own_old.Ftag) >= libc.Uint32FromInt32(EJS_TAG_FIRST) { " +
	"own_count := (*int32)(unsafe.Add(nil, uintptr(own_old.Fu.Fuint641)-4)); *own_count--; " +
	"if *own_count <= 0 { " + state + ".Frames++; x__JS_FreeValue(tls, %[1]s, own_old); " +
	state + ".Frames-- } } }"

// pollInterrupts is the head of `if _js_poll_interrupts(tls, ctx) != 0`.
const pollInterrupts = "*(*int32)(unsafe.Add(nil, %[1]s+424))--; " +
	"*(*int32)(unsafe.Add(nil, %[1]s+424)) <= 0 && ___js_poll_interrupts(tls, %[1]s) != 0"

// keepInMemory precedes the interpreter's loop. Go's compiler would hold these variables in
// registers at the head of the loop, and so load them again after most instructions. It leaves a
// variable whose address is taken on the stack.
const keepInMemory = "_, _, _, _, _, _ = &caller_ctx, &this_obj1, &new_target, &argc, &argv, &rt; " +
	"_, _, _, _, _ = &local_buf, &stack_buf, &arg_buf, &var_buf, &var_refs; " +
	"_, _, _, _, _, _ = &ctx10, &b1, &sf, &bp, &p2, &v5; "

// pollRegexp is the head of `if _lre_poll_timeout(tls, s) != 0`. That function counts once more,
// and then fills the counter anew.
const pollRegexp = "*(*int32)(unsafe.Add(nil, s+28))--; " +
	"*(*int32)(unsafe.Add(nil, s+28)) <= 0 && _lre_poll_timeout(tls, s) != 0"

var (
	unionLiteral   = newPattern("*(*TJSValueUnion)(unsafe.Pointer(&struct{ f A }{f: B}))")
	expectation    = newPattern("libc.BoolInt64(!!(A)) != 0")
	fmodCall       = newPattern("libc.Xfmod(tls, A, B)")
	setValueCall   = newPattern("_set_value(tls, A, B, C)")
	regexpPollCall = newPattern("_lre_poll_timeout(tls, s) != 0")
	pollCall       = newPattern("_js_poll_interrupts(tls, A) != 0")
)

// shortcut returns a cheaper form of n, if there is one.
func (f *function) shortcut(n ast.Node) (string, bool) {
	switch n := n.(type) {
	case *ast.StarExpr:
		// The union need not pass through memory.
		if m, ok := unionLiteral.match(n); ok {
			if bits := words[label(m[0])].bits; bits != "" {
				return "(TJSValueUnion{Fuint641: " + fmt.Sprintf(bits, f.text(m[1])) + "})", true
			}
		}
	case *ast.CallExpr:
		if m, ok := fmodCall.match(n); ok {
			return "own_fmod(tls, " + f.text(m[0]) + ", " + f.text(m[1]) + ")", true
		}
	case *ast.AssignStmt:
		if onlyMentionsVariables(n) { // dead code does not count against the inlining of a function
			return "if false { " + f.src.splice(n, f.text) + " }", true
		}
	case *ast.LabeledStmt:
		if f.decl.Name.Name == interpreter && n.Label.Name == "restart" {
			return keepInMemory + f.src.splice(n, f.text), true
		}
	case *ast.ExprStmt:
		if m, ok := setValueCall.match(n.X); ok && f.expands(m[0]) {
			return fmt.Sprintf(setValue, label(m[0]), f.text(m[1]), f.text(m[2])), true
		}
	case *ast.IfStmt:
		return f.src.splice(n, func(part ast.Node) string {
			if part != n.Cond {
				return f.text(part)
			}
			if m, ok := pollCall.match(withoutExpectation(n.Cond)); ok && n.Init == nil &&
				f.expands(m[0]) {
				return fmt.Sprintf(pollInterrupts, label(m[0]))
			}
			if _, ok := regexpPollCall.match(n.Cond); ok && n.Init == nil {
				return pollRegexp
			}
			return f.condition(n.Cond)
		}), true
	}
	return "", false
}

// onlyMentionsVariables reports `_, _ = a, b`, by which the translator avoids unused variables.
func onlyMentionsVariables(s *ast.AssignStmt) bool {
	for k, value := range s.Rhs {
		if _, isVariable := value.(*ast.Ident); !isVariable || !isName(s.Lhs[k], "_") {
			return false
		}
	}
	return true
}

// expands reports whether a call with this context is expanded in place.
func (f *function) expands(context ast.Expr) bool {
	_, isVariable := context.(*ast.Ident)
	return isVariable && f.decl.Name.Name == interpreter
}

// withoutExpectation removes what is left of C's likely and unlikely.
func withoutExpectation(e ast.Expr) ast.Expr {
	if m, ok := expectation.match(e); ok {
		return m[0]
	}
	return e
}

// condition returns the new text of a condition, which branches without making a number first.
func (f *function) condition(n ast.Node) string {
	if m, ok := expectation.match(n); ok {
		return "(" + f.condition(m[0]) + ")"
	}
	_, isParen := n.(*ast.ParenExpr)
	if op := label(n); isParen || op == "!" || op == "&&" || op == "||" {
		return f.src.splice(n, f.condition)
	}
	return f.text(n)
}
